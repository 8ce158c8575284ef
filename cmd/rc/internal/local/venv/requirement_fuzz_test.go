package venv

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

// FuzzRequirement checks that any accepted text has normalized names, and that its parts can be
// written as the same requirement.
func FuzzRequirement(f *testing.F) {
	for _, text := range []string{
		"Foo_Bar[a.b, C] (>=1.2,<2) ; extra == 'Dev' and os_name != \"nt\"", "x @ git+https://example.org/x.git", "./x", "a--b", "x[", "x=",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, ok := ParseRequirement(text)
		if !ok {
			return
		}
		for _, name := range slices.Concat([]string{r.Name}, r.Extras, r.Under) {
			if name == "" || name != packagelist.Normalize(name) {
				t.Fatalf("%q has the name %q, which is not normalized", text, name)
			}
		}
		if r.Name[0] == '-' || (r.FromURL && r.Specifier != "") {
			t.Fatalf("%q is read as %+v", text, r)
		}
		written := fmt.Sprintf("%s[%s](%s)", r.Name, strings.Join(r.Extras, ","), r.Specifier)
		if again, ok := ParseRequirement(written); !ok || again.Name != r.Name || !slices.Equal(again.Extras, r.Extras) || again.Specifier != r.Specifier {
			t.Fatalf("%q is %+v, but %q is %+v", text, r, written, again)
		}
	})
}

// FuzzRequirementSpellings builds a requirement in the spellings that PEP 508 allows, which the
// bits of style select, and expects its parts back.
func FuzzRequirementSpellings(f *testing.F) {
	for style := range uint8(8) {
		f.Add("Foo_Bar", "all.GPU", uint8(1)<<style)
		f.Add("a", "extra", ^(uint8(1) << style))
	}
	identifier := regexp.MustCompile(`^[A-Za-z0-9]([\w.-]*[A-Za-z0-9])?$`)
	f.Fuzz(func(t *testing.T, name, extra string, style uint8) {
		if !identifier.MatchString(name) || !identifier.MatchString(extra) {
			return
		}
		has := func(bit int) bool { return style>>bit&1 == 1 }
		want := Requirement{Name: packagelist.Normalize(name), FromURL: has(0), Conditional: has(1)}
		words := []string{name}
		if has(2) {
			words = append(words, "[", extra, ",", "x", "]")
			want.Extras = []string{packagelist.Normalize(extra), "x"}
		}
		if want.FromURL {
			words = append(words, "@", "https://example.org/a;b_c.zip ")
		} else {
			want.Specifier = ">=1.0,!=1.5.*"
			words = append(words, map[bool]string{false: want.Specifier, true: "(" + want.Specifier + ")"}[has(3)])
		}
		joint := ";"
		if has(4) {
			comparison := []string{"extra", "==", `"` + extra + `"`}
			if has(5) {
				slices.Reverse(comparison)
			}
			words = slices.Concat(words, []string{joint, "("}, comparison, []string{")"})
			want.Under, joint = []string{packagelist.Normalize(extra)}, " and "
		}
		if want.Conditional {
			words = append(words, joint, "python_version", "<", `"3.11"`)
		}
		text := strings.Join(words, map[bool]string{true: " "}[has(6)])
		if has(7) {
			text = strings.ReplaceAll(text, `"`, "'")
		}
		if got, ok := ParseRequirement(text); !ok || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s: got %+v, want %+v", text, got, want)
		}
	})
}
