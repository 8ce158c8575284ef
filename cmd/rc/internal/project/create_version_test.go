package project

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/python"

	"rcd/cmd/rc/internal/cli/config"
)

// deactivate hides the environment of the developer who runs the tests.
func deactivate(t *testing.T) {
	for _, name := range []string{"VIRTUAL_ENV", "CONDA_PREFIX", "CONDA_DEFAULT_ENV"} {
		t.Setenv(name, "")
	}
}

func applied(t *testing.T, dir string) Request {
	t.Helper()
	r := Request{Dir: dir}
	if _, _, err := r.Apply(config.Config{}); err != nil {
		t.Fatal(err)
	}
	return r
}

// initialized does what rc init does in dir, and returns the options of a job there.
func initialized(t *testing.T, dir string) Request {
	t.Helper()
	place := findPlace(t, dir)
	text, err := place.Propose(t.Context())
	if err = errors.Join(err, place.Create(text)); err != nil {
		t.Fatal(err)
	}
	return applied(t, dir)
}

func TestInitRecordsTheLocalPythonVersion(t *testing.T) {
	const venv, pin, cfg = "repo/app/.venv/pyvenv.cfg", "repo/app/.python-version", "home = /usr/bin\nversion = 3.10.4\n"
	for name, c := range map[string]struct {
		files       map[string]string
		conda, want string
	}{
		"venv":            {files: map[string]string{venv: cfg}, want: "3.10"},
		"uv, above":       {files: map[string]string{"repo/venv/pyvenv.cfg": "uv = 3.1\r\nversion_info = 3.13\r\n"}, want: "3.13"},
		"conda":           {files: map[string]string{"conda/conda-meta/python-3.9.1-h0.json": ""}, conda: "ml", want: "3.9"},
		"conda's base":    {files: map[string]string{"conda/conda-meta/python-3.9.1-h0.json": ""}, conda: "base"},
		"the file wins":   {files: map[string]string{venv: cfg, pin: "\ufeff# note\r\n3.12.1/envs/ml\r\n3.9"}, want: "3.12"},
		"in a parent":     {files: map[string]string{venv: cfg, "repo/.python-version": "cpython@3.13t"}, want: "3.13t"},
		"a pyenv name":    {files: map[string]string{pin: "ml-3.7", "versions/ml-3.7/pyvenv.cfg": cfg}, want: "3.10"},
		"system":          {files: map[string]string{pin: "system"}},
		"requires-python": {files: map[string]string{venv: cfg, "repo/app/pyproject.toml": "[project]\nrequires-python = '>=3.11'"}},
	} {
		c.files["repo/.git/"], c.files["repo/app/requirements.txt"], c.files["repo/app/.rcignore"] = "", "six", ".python-version"
		top := tree(t, c.files)
		deactivate(t)
		t.Setenv("PYENV_ROOT", top)
		t.Setenv("CONDA_PREFIX", filepath.Join(top, "conda"))
		t.Setenv("CONDA_DEFAULT_ENV", c.conda)
		if _, got, _ := strings.Cut(initialized(t, filepath.Join(top, "repo/app")).Setup, "# python: "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestVersionFileOverridesTheRecordedVersion(t *testing.T) {
	dir := tree(t, map[string]string{".python-version": "3.13", FileName: "defaults:\n  mirror: true\n  setup: |\n    # python: 3.10\n    uv sync\n"})
	if got, want := applied(t, dir).Setup, "uv sync\n# python: 3.13"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAVersionFileInAnotherEncodingIsNotIgnored(t *testing.T) {
	dir := tree(t, map[string]string{".python-version": "# caf\xe9\n3\x00.\x009\x00"})
	if _, err := python.WithPinnedVersion("uv sync", dir); err == nil || !strings.Contains(err.Error(), "line 2: found a NUL") {
		t.Errorf("got %v", err)
	}
}
