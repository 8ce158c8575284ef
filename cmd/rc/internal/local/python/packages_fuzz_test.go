package python

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

// FuzzSetup reads any setup with any requirements file. Names are normalized, comments have no
// effect, and no text hides the command after it.
func FuzzSetup(f *testing.F) {
	f.Add("pip install -U 'Foo_Bar[x]>=1' -rrequirements.txt # why", "a==1 \\\n  --hash=sha256:0\n-r requirements.txt\n-e .\nb; os_name=='nt'")
	f.Add("PIP_INDEX_URL=x uv pip install -c requirements.txt \\\n x.whl; (cd y && uv sync)", "-i mirror\n--no-index")
	f.Add("sh requirements.txt; conda env create -f e.yml", "pip config set global.index-url x\n. requirements.txt")
	f.Add(`pip install "a -e`, "-e\n-r\nx#egg=")
	f.Add("pip install -i https://index.example/simple git+https://git.example/a.git#egg=a", "b @ https://files.example/b.whl\n-e ./c")
	dir := f.TempDir()
	// A word also starts after a quote, an operator or a short option, as in -r/file.
	outside := regexp.MustCompile(`\.\.|(^|[\s"'=;&|(<>])(-[a-z])?/`)
	f.Fuzz(func(t *testing.T, setup, requirements string) {
		if outside.MatchString(setup) || outside.MatchString(requirements) {
			return // the result would depend on files outside dir
		}
		if err := os.WriteFile(filepath.Join(dir, requirementsFile), []byte(requirements), 0o600); err != nil {
			t.Fatal(err)
		}
		got := readSetup(Submission{Dir: dir, Setup: setup})
		if len(got.named) > len(setup)+len(requirements) {
			t.Fatalf("%d packages are more than the input has bytes", len(got.named))
		}
		for _, r := range got.named {
			if r.Name != packagelist.Normalize(r.Name) {
				t.Fatalf("the name %q is not normalized", r.Name)
			}
		}
		longer := readSetup(Submission{Dir: dir, Setup: "# pip install -i index 'first\n" + setup + "\n\npip install Last==1"})
		describe := func(c *setupContents) (pins []string) {
			for _, pin := range c.pins {
				pins = append(pins, pin.Name+pin.Specifier)
			}
			return pins
		}
		if want := append(describe(got), "last==1"); !slices.Equal(describe(longer), want) || longer.source != got.source {
			t.Fatalf("with a comment and another command: %q from %q, want %q from %q", describe(longer), longer.source, want, got.source)
		}
	})
}

// FuzzSpecifiers compares version specifiers with the order of numbers, and requires-python with a
// search for a matching release. In any other text, == and != are opposites.
func FuzzSpecifiers(f *testing.F) {
	f.Add(uint8(10), uint8(0), uint8(9), uint8(2), "1.0rc1")
	f.Add(uint8(12), uint8(3), uint8(12), uint8(0), "3.*")
	f.Add(uint8(12), uint8(4), uint8(12), uint8(4), "99999999999999999999.dev")
	f.Fuzz(func(t *testing.T, minor, patch, wantMinor, wantPatch uint8, other string) {
		version, bound := fmt.Sprintf("3.%d.%d", minor, patch), fmt.Sprintf("3.%d.%d", wantMinor, wantPatch)
		allows := func(minor uint8, patch int) map[string]bool {
			order := slices.Compare([]int{int(minor), patch}, []int{int(wantMinor), int(wantPatch)})
			return map[string]bool{
				"==": order == 0, "!=": order != 0, "<": order < 0, "<=": order <= 0, ">": order > 0, ">=": order >= 0,
				"~=": order >= 0 && minor == wantMinor,
			}
		}
		for operator, want := range allows(minor, int(patch)) {
			if got := satisfies(version, ">=3, "+operator+bound); got != want {
				t.Errorf("%s satisfies %s%s: got %t", version, operator, bound, got)
			}
			someRelease := slices.ContainsFunc([]int{0, int(wantPatch), int(wantPatch) + 1}, func(patch int) bool { return allows(minor, patch)[operator] })
			if got := allowsMinor(operator+bound, fmt.Sprint("3.", minor)); got != someRelease {
				t.Errorf("%s%s allows 3.%d: got %t", operator, bound, minor, got)
			}
		}
		if !strings.ContainsAny(other, "<>=!~") && satisfies(version, "==3"+other) == satisfies(version, "!=3"+other) {
			t.Errorf("%s is both equal and unequal to %q, or neither", version, "3"+other)
		}
	})
}
