package packagelist

import (
	"slices"
	"strings"
	"testing"
)

// Jobs keep the file, so every later release must read this text.
const stored = header + `install torch==2.5.0
install triton
constrain ruamel-yaml==1!0.18.6.post1
editable six==1.16.0 "third party/six"
editable lab "."
keep torch
keep numpy==2.1.0
own fork==1.0+lab1 0a1b
keep scipy==2 python>=3.12 always
check fork==1.0+lab1 exempt fixed
runtime python==3.15
edited six 0f "six/a b.py"
`

func TestTheStoredFormatIsStable(t *testing.T) {
	want := List{
		{Role: TopLevel, Name: "torch", Version: "2.5.0"},
		{Role: TopLevel, Name: "triton"},
		{Role: Dependency, Name: Normalize("Ruamel._YAML"), Version: "1!0.18.6.post1"},
		{Role: Editable, Name: "six", Version: "1.16.0", Path: "third party/six"},
		{Role: Editable, Name: "lab", Path: "."},
		{Role: Kept, Name: "torch", Version: "2.5.0"},
		{Role: Kept, Name: "numpy", Version: "2.1.0"},
		{Role: Own, Name: "fork", Version: "1.0+lab1", Commit: "0a1b"},
		{Role: Kept, Name: "scipy", Version: "2", MinPython: 12, Always: true},
		{Role: Checked, Name: "fork", Version: "1.0+lab1", Exempt: true, Fixed: true},
		{Role: Runtime, Name: "python", Version: "3.15"},
		{Role: Edited, Name: "six", Sum: "0f", Path: "six/a b.py"},
	}
	if got := want.Format(); got != stored {
		t.Errorf("Format returned\n%s\nwant\n%s", got, stored)
	}
	got, err := Parse(stored + "future role\n")
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("Parse returned %v, %v; want %v", got, err, want)
	}
}

func TestParseRejectsOptionsURLsAndPathsOutsideTheUpload(t *testing.T) {
	for _, line := range []string{
		"install --index-url=https://example.com", "install https://example.com/a.whl", "install ./a", "install",
		"constrain torch==2.5.0+cpu", `editable a "../a"`, `editable a "/a"`, "editable a", "editable a b",
		"keep a==1+../b", `edited a 0f "../a.py"`, "own a==1 https://example.com",
	} {
		if _, err := Parse(header + line); err == nil || !strings.HasPrefix(err.Error(), FileName+":2: ") {
			t.Errorf("%s: got %v, want an error for line 2", line, err)
		}
	}
}

func TestOnlyASuffixBeyondTheAcceleratorIsPrivate(t *testing.T) {
	for want, versions := range map[bool]string{
		false: "1.0 2.5+cpu 2.5+cu128 2.5+rocm6.2 2.5+xpu 2.1+pt25cu121 0.4+cuda12.cudnn89 2.7+cu12torch2.4cxx11abiFALSE 2.1+cpu.cxx11.abi",
		true:  "1.0+lab1 1.0+custom 2.5+cu128.lab1 2.5+cpufix 1.0+g1a2b3c 1.0+1",
	} {
		for version := range strings.FieldsSeq(versions) {
			if IsPrivateBuild(version) != want {
				t.Errorf("%s: want %t", version, want)
			}
		}
	}
}

func TestASetupAcceptsOnlyTheNamedPackages(t *testing.T) {
	for setup, want := range map[string]bool{
		"true\n# published: lab-utils": true, "pip install x #published: a, Lab_Utils\ntrue": true,
		"# published: lab-utils-2 lab": false, "# published: a\npip install lab-utils": false, "# not published: lab-utils": false,
	} {
		if Accepts(setup, "lab-utils") != want {
			t.Errorf("%q: want %t", setup, want)
		}
	}
}
