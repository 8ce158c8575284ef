package venv

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const site = "lib/python3.12/site-packages/"

// tree creates files in a new directory.
func tree(t testing.TB, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func summary(env Environment) string {
	var lines []string
	for _, p := range env.Packages {
		line := fmt.Sprint(p.Name, " ", p.Version, " ", []string{"index", "editable", "direct", "legacy", "unknown", "conda"}[p.Origin], " ", filepath.ToSlash(p.Dir))
		for _, r := range p.Requires {
			line += " >" + r.Name
		}
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return strings.Join(lines, "; ")
}

func TestReadUnderstandsEachLayout(t *testing.T) {
	legacy := tree(t, map[string]string{
		"src/old_lib.egg-info/PKG-INFO":     "Name: old-lib\nVersion: 0.3\n",
		"src/old_lib.egg-info/requires.txt": "numpy>=1\n\n[test]\npytest\n",
	})
	for name, c := range map[string]struct {
		files    map[string]string
		want     string
		warnings []string
	}{
		"Windows": {files: map[string]string{
			"pyvenv.cfg": "home = C:\\Python312\r\nversion = 3.12.1\r\n",
			"Lib/site-packages/torch-2.5.0+cpu.dist-info/METADATA": "Name: torch\r\nVersion: 2.5.0+cpu\r\nRequires-Dist: Jinja2\r\n\r\nRequires-Dist: prose\r\n",
			"Lib/site-packages/a-1.dist-info/METADATA":             "Name: a\r\nVersion: 1\r\n",
			"Lib/site-packages/a-1.dist-info/direct_url.json":      `{"url": "file:///C:/My%20Code/a", "dir_info": {"editable": true}}`,
		}, want: "a 1 editable C:/My Code/a; torch 2.5.0+cpu index >jinja2"},
		"macOS, after a change of Python": {files: map[string]string{
			"pyvenv.cfg": "version_info = 3.12.4\n",
			"lib/python3.11/site-packages/old-1.dist-info/METADATA": "Name: old\nVersion: 1\n",
			site + "._mlx-1.dist-info":                              "\x00",
			site + "mlx-1.dist-info/METADATA":                       "Name: mlx\nLicense: a\n        \n        Name: b\nVersion: 1\n",
		}, want: "mlx 1 index"},
		"setuptools": {files: map[string]string{
			site + "old-lib.egg-link":                  filepath.Join(legacy, "src") + "\n../",
			site + "fire-0.5-py3.12.egg-info/PKG-INFO": "Name: fire\nVersion: 0.5\n",
		}, want: "fire 0.5 legacy; old-lib 0.3 editable " + filepath.ToSlash(legacy) + " >numpy >pytest"},
		"damage": {files: map[string]string{
			site + "public-1.dist-info/METADATA":     "\x00\x00",
			site + "public-1.dist-info/RECORD":       "public-1.dist-info/METADATA,,\n",
			site + "unknown-2.dist-info/INSTALLER":   "pip\n",
			site + "url-3.dist-info/METADATA":        "Name: url\nVersion: 3\n",
			site + "url-3.dist-info/direct_url.json": `{"url": "https://ann:hunter2@`,
			site + "~umpy-1.dist-info/METADATA":      "Name: numpy\nVersion: 1\n",
		}, want: "public 1 index; unknown 2 unknown; url 3 direct", warnings: []string{"public-1.dist-info", "unknown-2.dist-info", "url-3.dist-info", "~umpy-1.dist-info"}},
		"duplicates": {files: map[string]string{
			site + "a-1.dist-info/METADATA":        "Name: a\nVersion: 1\n",
			site + "a-1.dist-info/direct_url.json": `{"url": "https://example.com/a.git", "vcs_info": {}}`,
			site + "a-2.dist-info/METADATA":        "Name: A\nVersion: 2\n",
			site + "b-1.dist-info/METADATA":        "Name: b\nVersion: 1\n",
			site + "b-2.dist-info/INSTALLER":       "",
		}, want: "a 1 direct; b 1 index", warnings: []string{"a-2.dist-info", "b-2.dist-info"}},
	} {
		env := Read(tree(t, c.files))
		if got := summary(env); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if len(env.Warnings) != len(c.warnings) {
			t.Fatalf("%s: got warnings %q, want one for each of %q", name, env.Warnings, c.warnings)
		}
		for i, warning := range env.Warnings {
			if !strings.Contains(warning, c.warnings[i]) || strings.Contains(warning, "hunter2") {
				t.Errorf("%s: got %q, want it to name %s and no password", name, warning, c.warnings[i])
			}
		}
	}
}

func TestActiveIsTheInnermostEnvironmentThatTheProjectMayUse(t *testing.T) {
	const python = "/conda-meta/python-3.12.1-h0.json"
	root := tree(t, map[string]string{
		"repo/.git": "", "repo/py312/pyvenv.cfg": "", "repo/prefix" + python: "", "repo/sub/a": "",
		"other/setup.py": "", "other/.venv/pyvenv.cfg": "", "other/env" + python: "", "other/.pixi/envs/default" + python: "",
		"envs/ml/pyvenv.cfg": "", "envs/bound/pyvenv.cfg": "", "envs/bound/.project": "/elsewhere\n",
		"forge" + python: "", "forge/pkgs/urls": "", "forge/envs/lab" + python: "", "forge/envs/lab/pkgs/urls": "",
		"cleaned" + python: "", "mamba" + python: "", "forge/envs/node/conda-meta/nodejs-22-0.json": "",
	})
	abs := func(name string) string {
		if name == "" {
			return ""
		}
		return filepath.Join(root, name)
	}
	t.Setenv("MAMBA_ROOT_PREFIX", abs("mamba"))
	for _, c := range []struct{ virtual, conda, name, first, want string }{
		{virtual: "envs/ml", want: "envs/ml"}, {virtual: "repo/py312", want: "repo/py312"},
		{virtual: "other/.venv"}, {virtual: "envs/bound"}, {virtual: "deleted"},
		{conda: "forge/envs/lab", name: "lab", want: "forge/envs/lab"}, {conda: "repo/prefix", want: "repo/prefix"},
		{conda: "other/env"}, {conda: "other/.pixi/envs/default"}, {conda: "forge/envs/node"},
		{conda: "cleaned", name: "base"}, {conda: "forge"}, {conda: "mamba"},
		{virtual: "envs/ml", conda: "forge/envs/lab", first: "envs/ml/bin", want: "envs/ml"},
		{virtual: "envs/ml", conda: "forge/envs/lab", first: "forge/envs/lab/bin", want: "forge/envs/lab"},
		{virtual: "envs/ml", conda: "forge/envs/lab", first: "forge/envs/lab", want: "forge/envs/lab"}, // Windows
		{virtual: "envs/ml", conda: "forge", first: "forge/bin", want: "envs/ml"},
		{virtual: "other/.venv", conda: "forge/envs/lab", first: "other/.venv/bin", want: "forge/envs/lab"},
	} {
		t.Setenv("VIRTUAL_ENV", abs(c.virtual))
		t.Setenv("CONDA_PREFIX", abs(c.conda))
		t.Setenv("CONDA_DEFAULT_ENV", c.name)
		t.Setenv("PATH", strings.Join([]string{abs(c.first), abs(c.virtual + "/bin"), abs(c.conda + "/bin")}, string(filepath.ListSeparator)))
		if got := Active([]string{abs("repo/sub"), abs("repo")}); got != abs(c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestParseRequirement(t *testing.T) {
	for text, want := range map[string]Requirement{
		"Foo_Bar[A,b_c] (>=1.0,<2)":                        {Name: "foo-bar", Extras: []string{"a", "b-c"}, Specifier: ">=1.0,<2"},
		`a; extra == "with_cuda" or extra=='all'`:          {Name: "a", Under: []string{"with-cuda", "all"}},
		`a ; (sys_platform == "win32") and extra == "dev"`: {Name: "a", Under: []string{"dev"}, Conditional: true, ByPlatform: true},
		"a @ git+https://example.com/a":                    {Name: "a", FromURL: true},
		"./a":                                              {}, "lib/a": {}, "git+https://example.com/a": {}, "": {},
	} {
		if got, _ := ParseRequirement(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}
