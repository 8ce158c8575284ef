package job

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"rcd/model"
	"rcd/wire"
)

func TestPackageAdviceSaysWhatToAddAndWhere(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{".rc.yaml", "requirements.txt", "own.py"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const list, missing = "uv pip install -r requirements.txt", "ModuleNotFoundError: No module named "
	for _, c := range []struct {
		setup, command, output, want string
		inSetup                      bool
	}{
		{setup: list, command: "pip install six", want: "add six to requirements.txt"},
		{setup: "uv sync", command: "python -m pip install six>1", want: "uv add 'six>1'"},
		{setup: list, command: "uv pip install -e .", want: ".rc.yaml: && uv pip install -e ."},
		{setup: "# none", output: missing + "'six'", want: ".rc.yaml: " + list},
		{setup: list, output: missing + "'yaml'", want: "add pyyaml to requirements.txt"},
		{setup: list, output: "\x1b[1;35mModuleNotFoundError\x1b[0m: \x1b[35mNo module named 'six'", want: "add six to"},
		{setup: list, output: "/p/.venv/bin/python: No module named pytest", want: "add pytest to"},
		{setup: list, output: missing + "'own'", want: "PYTHONPATH=."},
		{setup: list, output: missing + "'torch._six'", want: "version and extras of torch"},
		{setup: list, output: "ValueError"},
		{setup: list, inSetup: true, output: "Failed to build\n" + missing + "'torch'", want: "--no-build-isolation"},
		{setup: "uv sync", inSetup: true, output: "error: No interpreter found for Python 3.13\n\nhint: x\n", want: ".python-version"},
		{setup: list, inSetup: true, output: "No interpreter found for Python 3.13\nrc: warning\nmake: not found", want: "edit setup"},
		{setup: list, inSetup: true, output: "No solution found", want: "in requirements.txt"},
		{setup: list, inSetup: true, output: "Retrying (Retry(total=0, connect=None))\n(from versions: none)\nNo matching distribution", want: "could not connect"},
		{setup: list, inSetup: true, output: "Retrying (Retry(total=4, connect=None))\n(from versions: none)\nNo matching distribution", want: "in requirements.txt"},
		{setup: list, inSetup: true, output: "  cause: error sending request for url (x)\r\n  cause: dns error\r\n", want: "could not connect"},
		{setup: list, inSetup: true, output: "error sending request for url (x)\nrc: using the host's Python\nNo solution found", want: "in requirements.txt"},
	} {
		j := &wire.Job{Setup: c.setup, Command: strings.Fields(c.command), State: model.JobFailed.String(), SetupFailed: c.inSetup}
		if c.output == "" {
			j.State = model.JobSucceeded.String()
		}
		if got := newPackageAdvisor(j, dir).advise(c.output); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestPackageAdviceFindsANestedProject(t *testing.T) {
	dir := t.TempDir()
	files := fstest.MapFS{"vae/requirements.txt": {}, "gan/pyproject.toml": {}, "gan/.rc.yaml": {}}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ setup, cwd, script, want string }{
		{"# none", "vae", "main.py", "run rc init"},
		{"uv sync", "", "vae/tools/main.py", `"vae" declares`},
		{"uv sync", "", "gan/main.py", "so submit from"},
		{"uv sync", "vae", "../main.py", "uv add six"},
		{"cd gan\nuv sync", "gan", "main.py", "uv add six"},
		{"pip install -r vae/requirements.txt", "vae", "main.py", "add six to vae/requirements.txt"},
	} {
		j := &wire.Job{Setup: c.setup, Cwd: c.cwd, Command: []string{"python", c.script}}
		if got := newPackageAdvisor(j, dir).forModule("six"); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
