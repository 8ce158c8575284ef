package pipformat

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestConfigurationFilesAreReadAsPipReadsThem(t *testing.T) {
	for text, want := range map[string][]Setting{
		"": nil,
		"[global]\r\nIndex_URL: http://a\r\n[list] # why\nformat=json": {{"global", "Index_URL", "http://a"}, {"list", "format", "json"}},
		"[a]\nlinks =\n  http://b\n# no\n\n  ; no\n\t/c=d\nx = 1":      {{"a", "links", "\nhttp://b\n/c=d"}, {"a", "x", "1"}},
		"[a]\n  x = 1\n  y = 2\n[b]\n    z = 3":                        {{"a", "x", "1"}, {"a", "y", "2"}, {"b", "z", "3"}},
		"[a]\nx = C:\\dir\\\ny = 1 # kept":                             {{"a", "x", `C:\dir\`}, {"a", "y", "1 # kept"}},
		"  stray\n= 1\nx = 2":                                          {{"", "x", "2"}},
	} {
		if got := ParseConfig(text); !slices.Equal(got, want) {
			t.Errorf("%q has the settings %q, want %q", text, got, want)
		}
	}
	for _, key := range []string{"Index_URL", "--index-url"} {
		if got := (Setting{Key: key}).Option(); got != "index-url" {
			t.Errorf("the option of %q is %q, want index-url", key, got)
		}
	}
}

func TestMetadataComesOnlyFromTheHeaders(t *testing.T) {
	for text, want := range map[string]Metadata{
		"": {},
		"Metadata-Version: 2.1\r\nname: A_b\r\nVERSION: v1.0+cu128\r\n":  {Name: "A_b", Version: "1.0+cu128"},
		"Name: a\nRequires-Dist: b>=1\nRequires-Dist: c @ https://h/c\n": {Name: "a", Requires: []string{"b>=1", "c @ https://h/c"}},
		"Name: a\r\n\r\nVersion: 2\r\nRequires-Dist: b\r\n":              {Name: "a"},
		"License: text\n  \n  Version: 2\nName: a\nVersion: 1\n":         {Name: "a", Version: "1"},
		"Name: a\nVersion: 1\nLicense: text\nName: b\nVersion: 2\n":      {Name: "a", Version: "1"},
	} {
		if got, err := ReadMetadata(strings.NewReader(text), nil); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q has the metadata %+v, %v; want %+v", text, got, err, want)
		}
	}
}
