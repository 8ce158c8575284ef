package diagnosis

import (
	"strings"
	"testing"

	"rcd/model"
)

// uvLocalBuild is the output of uv 0.14 for a directory whose setup.py imports torch, less some frames.
const uvLocalBuild = `error: The build backend returned an error
  cause: Call to ` + "`setuptools.build_meta:__legacy__.get_requires_for_build_editable`" + ` failed (exit status: 1)

         [stderr]
         Traceback (most recent call last):
           File "<string>", line 14, in <module>
           File "<string>", line 1, in <module>
         ModuleNotFoundError: No module named 'torch'
`

func TestPackageAdviceSaysWhatToAddAndWhere(t *testing.T) {
	m := machine{files: []string{".rc.yaml", "requirements.txt", "own.py"}}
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
		{setup: list, inSetup: true, output: uvLocalBuild, want: "uv pip install setuptools wheel torch"},
		{setup: list, inSetup: true, output: "error: Failed to build `torch-scatter==2.1.2`\n" + uvLocalBuild, want: "uv pip install setuptools wheel torch"},
		{setup: list, inSetup: true, output: missing + "'torch'\n× Getting requirements to build editable did not run successfully.", want: "--no-build-isolation"},
		{setup: "uv sync", inSetup: true, output: "error: No interpreter found for Python 3.13\n\nhint: x\n", want: ".python-version"},
		{setup: list, inSetup: true, output: "No interpreter found for Python 3.13\nrc: warning\nmake: not found", want: "edit setup"},
		{setup: list, inSetup: true, output: "ERROR: Could not install packages due to an OSError: [Errno 28] No space left on device", want: "does not fit on"},
		{setup: list, inSetup: true, output: uvLocalBuild + "\nDisk quota exceeded (os error 122)", want: "exceeds your disk quota"},
		{setup: list, inSetup: true, output: "rc: setup cannot run on this host: mkdirat x: no space left on device", want: "does not fit on"},
		{setup: list, inSetup: true, output: "No solution found", want: "in requirements.txt"},
		{setup: list, inSetup: true, output: "Retrying (Retry(total=0, connect=None))\n(from versions: none)\nNo matching distribution", want: "could not connect"},
		{setup: list, inSetup: true, output: "Retrying (Retry(total=4, connect=None))\n(from versions: none)\nNo matching distribution", want: "in requirements.txt"},
		{setup: list, inSetup: true, output: "  cause: error sending request for url (x)\r\n  cause: dns error\r\n", want: "could not connect"},
		{setup: list, inSetup: true, output: "error sending request for url (x)\nrc: using the host's Python\nNo solution found", want: "in requirements.txt"},
	} {
		f := failed("", c.output)
		f.Job.Setup, f.Job.Command, f.Job.SetupFailed = c.setup, strings.Fields(c.command), c.inSetup
		if c.output == "" {
			f.Job.State = model.JobSucceeded.String()
		}
		if got := m.diagnose(f).Advice.String(); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestPackageAdviceFindsANestedProject(t *testing.T) {
	m := machine{files: []string{"vae/requirements.txt", "gan/pyproject.toml", "gan/.rc.yaml"}}
	for _, c := range []struct{ setup, cwd, script, want string }{
		{"# none", "vae", "main.py", "run rc init"},
		{"uv sync", "", "vae/tools/main.py", `"vae" declares`},
		{"uv sync", "", "gan/main.py", "so submit from"},
		{"uv sync", "vae", "../main.py", "uv add six"},
		{"cd gan\nuv sync", "gan", "main.py", "uv add six"},
		{"pip install -r vae/requirements.txt", "vae", "main.py", "add six to vae/requirements.txt"},
	} {
		f := failed("python "+c.script, "ModuleNotFoundError: No module named 'six'")
		f.Job.Setup, f.Job.Cwd = c.setup, c.cwd
		if got := m.diagnose(f).Advice.String(); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
