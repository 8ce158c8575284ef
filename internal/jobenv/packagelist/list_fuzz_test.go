package packagelist

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// FuzzParse checks that a list survives Format, and contains nothing that an installer could read
// as an option, a URL or a path outside the upload.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		header + "install numpy==2.1.0\nconstrain six\neditable lab \"libs/a b\"\nlater x\n", "install -e", "editable a \"../b\"", "install a==\r\n", "install a==1==2",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		list, err := Parse(text)
		if err != nil {
			return
		}
		for _, p := range list {
			if strings.HasPrefix(p.Pin(), "-") || strings.ContainsAny(p.Pin(), " \t\r/:@;#") || (p.Role == Editable && !filepath.IsLocal(p.Path)) {
				t.Fatalf("%q has the package %+v", text, p)
			}
		}
		if again, err := Parse(list.Format()); err != nil || !slices.Equal(again, list) {
			t.Fatalf("%+v is read back as %+v, %v", list, again, err)
		}
	})
}
