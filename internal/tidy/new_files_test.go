package tidy

import (
	"go/parser"
	"go/token"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// This test requires the git history, so it is not in the quick tier.
func TestNewFilesHavePlainConditions(t *testing.T) {
	list := exec.Command("../../scripts/new-files")
	list.Stderr = t.Output()
	names, err := list.Output()
	if err != nil || len(names) == 0 {
		t.Fatalf("scripts/new-files listed no files: %v", err)
	}
	fset := token.NewFileSet()
	for name := range strings.FieldsSeq(string(names)) {
		syntax, err := parser.ParseFile(fset, filepath.Join("../..", name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, pos := range ambiguousConditions(syntax) {
			t.Errorf("%s:%d: the condition mixes && and || without parentheses; name its parts, or return early",
				name, fset.Position(pos).Line)
		}
		for _, statement := range hiddenWrites(syntax) {
			t.Errorf("%s:%d: the condition ignores the call or assignment before it; move that to its own line",
				name, fset.Position(statement.Pos()).Line)
		}
	}
}
