package testbuild

import (
	"os"
	"path/filepath"
	"testing"

	"rcd/internal/testing/exe"
)

func TestOnlyTheSameVariantReplacesABuild(t *testing.T) {
	builds, out := t.TempDir(), filepath.Join(t.TempDir(), "rc")
	t.Setenv(Variable, builds)
	t.Setenv("PATH", t.TempDir()) // no compiler
	if err := exe.Write(filepath.Join(builds, Name("rcd/cmd/rc", "-tags", "mcp")), "with mcp"); err != nil {
		t.Fatal(err)
	}
	if err := Program(out, "rcd/cmd/rc"); err == nil {
		t.Error("a build with other flags was used")
	}
	if err := Program(out, "rcd/cmd/rc", "-tags", "mcp"); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(out); err != nil || string(text) != "with mcp" {
		t.Errorf("the program is %q, error %v", text, err)
	}
}
