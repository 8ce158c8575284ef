package volumeentry

import (
	"path"
	"reflect"
	"strings"
	"testing"

	"rcd/model"
)

// FuzzEntry checks that an entry is either a declaration or a location, and that rc writes it back
// as the same volume.
func FuzzEntry(f *testing.F) {
	for _, text := range []string{
		"data:ro", "./out/:outputs", "a:b:rw", "data=box,far:/sets/x:ro", "out=~/runs/{user}:outputs", "../x=box:./outputs", "data=", "=x", "a=b=c",
		"data=./~", "data=box:~/~/x",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		declared, isDeclaration := ParseDeclaration(text)
		v, err := Parse(text)
		switch {
		case isDeclaration && err == nil:
			t.Fatalf("%q is both %+v and %+v", text, declared, v)
		case isDeclaration:
			if again, ok := ParseDeclaration(Text(declared)); !ok || !reflect.DeepEqual(again, declared) || declared.Validate() == nil {
				t.Fatalf("%q is %+v, which must be invalid without a location, and is read back as %+v", text, declared, again)
			}
		case err == nil:
			if again, err := Parse(Text(v)); err != nil || !reflect.DeepEqual(again, v) || v.Path != path.Clean(v.Path) {
				t.Fatalf("%q is %#v, but %q is %#v, %v", text, v, Text(v), again, err)
			}
		}
		if strict, strictErr := model.ParseVolume(text); strictErr == nil && (err != nil || !reflect.DeepEqual(strict, v)) {
			t.Fatalf("%q is %#v, %v, but the model reads %#v", text, v, err, strict)
		}
		if name := VolumeName(text); name == "" || name[0] == '.' || name[0] == '-' || strings.ContainsAny(name, "/: '") {
			t.Fatalf("the mount point %q has the directory %q", text, name)
		}
	})
}
