package worktree

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestUntrackedEnvironmentsAreLeftOut(t *testing.T) {
	const venv, whole = "mk a v/pyvenv.cfg v/bin/tool; ", "a v/bin/tool v/pyvenv.cfg"
	for _, c := range []struct{ name, script, dir, want, reported string }{
		{"in a repository", venv + "new", ".", "a", "v"},
		{"without a repository", venv, ".", "a", "v"},
		{"nested, and conda", "mk s/a s/t/py/pyvenv.cfg c/conda-meta/history c/lib/x; new", ".", "s/a s/t/", "c s/t/py"},
		{"in a subdirectory", "new; mk s/a s/v/pyvenv.cfg", "s", "a", "v"},
		{"ignored", venv + "new; lines .gitignore v", ".", "a", ""},
		{"ignores itself", venv + "new; lines v/.gitignore '*'", ".", "a", ""},
		{"excluded", venv + "lines .rcignore v/", ".", "a", ""},
		{"tracked", venv + "new; save", ".", whole, ""},
		{"tracked by a nested repository", venv + "new; cd v; new; save", ".", whole, ""},
		{"among tracked code", "mk a v/b; new; save; mk v/pyvenv.cfg v/new", ".", "a v/b v/new v/pyvenv.cfg", ""},
		{"among untracked code", venv + "new; mk v/train.py", ".", whole + " v/train.py", ""},
		{"among packages, without a repository", venv + "mk v/x/__init__.py", ".", whole + " v/x/__init__.py", ""},
		{".venv with a stray file", "mk a .venv/pyvenv.cfg .venv/stray.py", ".", "a", ".venv"},
		{"included", venv + "new; lines .rcignore '!/v/'", ".", whole, ""},
		{"included again", venv + "lines .rcignore v '!v'", ".", whole, ""},
		{"contents included", venv + "lines .rcignore '!v/**'", ".", whole, ""},
		{"partly included", venv + "new; lines .rcignore '!v/bin/tool'", ".", "a v/bin/tool", "v"},
		{"the tree itself", venv, "v", "bin/tool pyvenv.cfg", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := list(t, filepath.Join(build(t, c.script), c.dir))
			if got, reported := names(tree), strings.Join(tree.Environments, " "); got != c.want || reported != c.reported {
				t.Errorf("got %q without %q, want %q without %q", got, reported, c.want, c.reported)
			}
		})
	}
}

func TestAnEnvironmentThatAJobMadeIsMirrored(t *testing.T) {
	outputs := map[string]bool{"c": true, "c/conda-meta": true, "c/conda-meta/history": true}
	tree, err := ListWith(t.Context(), build(t, "mk c/conda-meta/history"), outputs)
	if err != nil || names(tree) != "c/conda-meta/history" {
		t.Errorf("got %+v, %v", tree, err)
	}
}
