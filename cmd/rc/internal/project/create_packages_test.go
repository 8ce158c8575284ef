package project

import (
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInitPrefersTheLocalEnvironmentToGuesses(t *testing.T) {
	deactivate(t)
	type files = map[string]string
	const (
		site    = "app/.venv/lib/python3.12/site-packages/"
		library = "[project]\nname = 'net'\n[tool.setuptools]\n"
		net     = "Name: net\nVersion: 1.0\n"
		nothing = "# nothing else to install"
	)
	for name, c := range map[string]struct {
		files       files
		editable    string // the directory from which net is installed
		on          bool
		sync, setup string
	}{
		"requirements": {files: files{"app/requirements.txt": "six"}, on: true, sync: "app", setup: "uv pip install -r requirements.txt"},
		"a README":     {files: files{"app/README.md": "pip install torch"}, on: true, sync: "app", setup: nothing},
		"a conda file": {files: files{"app/environment.yml": ""}, on: true, sync: "app", setup: nothing},
		"a lock file":  {files: files{"app/uv.lock": "", "app/pyproject.toml": "[project]\nname = 'a'"}, on: true, sync: "app", setup: "uv sync"},
		"an editable sibling": {
			files:    files{"app/requirements.txt": "", "libs/net/pyproject.toml": library, site + "net-1.0.dist-info/METADATA": net},
			editable: "libs/net", on: true, sync: ".", setup: "cd app\nuv pip install -r requirements.txt",
		},
		"a release of the library above": {
			files: files{"app/requirements.txt": "", "pyproject.toml": library, "net/__init__.py": "", site + "net-1.0.dist-info/METADATA": net},
			on:    true, sync: "app", setup: "uv pip install -r requirements.txt",
		},
	} {
		all := files{"app/.git/": "", "app/train.py": "import net", "app/.venv/pyvenv.cfg": "version = 3.12.1", site: ""}
		if c.files[site+"net-1.0.dist-info/METADATA"] != "" {
			delete(all, "app/.git/")
			all[".git/"] = ""
		}
		maps.Copy(all, c.files)
		top := tree(t, all)
		if c.editable != "" {
			source := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(filepath.Join(top, c.editable)), "/")}
			origin := `{"url": "` + source.String() + `", "dir_info": {"editable": true}}`
			if err := os.WriteFile(filepath.Join(top, site, "net-1.0.dist-info/direct_url.json"), []byte(origin), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		r := initialized(t, filepath.Join(top, "app"))
		if want := c.setup + "\n# python: 3.12"; r.LocalPackages != c.on || r.Sync != filepath.Join(top, c.sync) || r.Setup != want {
			t.Errorf("%s: got %v, %s and %q; want %v, %s and %q", name, r.LocalPackages, r.Sync, r.Setup, c.on, c.sync, want)
		}
	}
}

func TestInitLeavesLocalPackagesOffWithoutAnEnvironment(t *testing.T) {
	deactivate(t)
	r := initialized(t, tree(t, map[string]string{"train.py": "", "README.md": "pip install torch"}))
	if want := "uv pip install torch"; r.LocalPackages || r.Setup != want {
		t.Errorf("got %v and %q, want false and %q", r.LocalPackages, r.Setup, want)
	}
}
