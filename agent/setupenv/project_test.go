package setupenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/exe"
)

func TestABuildWithoutCommandsCopiesOnlyWhatSelectsAPython(t *testing.T) {
	h := newHost(t)
	seen := filepath.Join(h.dir, "seen")
	// Like pyenv's launcher, this runs in the copy.
	must(t, exe.Write(filepath.Join(h.dir, "bin", "python3"), `#!/bin/sh
{ ls -A . conf; cat .python-version .config/mise/config.toml; } >`+seen+`
[ "$3" != venv ] || mkdir "$4"
echo '{"version": "3.12", "venv": true, "pip": true}'
`))
	files := submitted{
		"train.py": "", "data/train.csv": "", ".weights": strings.Repeat("w", maxVersionFile+1), ".git/HEAD": "",
		".python-version": "->conf/python", "conf/python": "lab\n", "conf/labels": "", ".config/mise/config.toml": "[tools]\n",
	}
	plan := Plan{Text: "# uses the packages of the host\n", Project: "p"}
	h.want(h.command(plan, files, "ls data"), "train.csv\n", "built")
	got, err := os.ReadFile(seen)
	must(t, err)
	if want := ".: .config .python-version conf conf: python lab [tools]"; strings.Join(strings.Fields(string(got)), " ") != want {
		t.Errorf("the launcher has seen %q, want %q", got, want)
	}
	h.want(h.command(plan, files.with("train.py", "edited"), ":"), "", "")
	h.want(h.command(plan, files.with("conf/python", "other\n"), ":"), "", "changed: conf/python")
}
