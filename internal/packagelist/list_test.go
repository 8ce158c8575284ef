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
`

func TestTheStoredFormatIsStable(t *testing.T) {
	want := List{
		{Role: TopLevel, Name: "torch", Version: "2.5.0"},
		{Role: TopLevel, Name: "triton"},
		{Role: Dependency, Name: Normalize("Ruamel._YAML"), Version: "1!0.18.6.post1"},
		{Role: Editable, Name: "six", Version: "1.16.0", Path: "third party/six"},
		{Role: Editable, Name: "lab", Path: "."},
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
	} {
		if _, err := Parse(header + line); err == nil || !strings.HasPrefix(err.Error(), FileName+":2: ") {
			t.Errorf("%s: got %v, want an error for line 2", line, err)
		}
	}
}
