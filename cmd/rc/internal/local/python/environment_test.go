package python

import (
	"path/filepath"
	"strings"
	"testing"
)

// addEnvironment creates an environment with one package, and returns its directory.
func (l *laptop) addEnvironment(dir, release string) string {
	l.write(dir+"/pyvenv.cfg", "version = 3.11.2\n")
	l.site = dir + "/lib/python3.11/site-packages"
	l.install(release)
	return filepath.Join(l.Top, dir)
}

func TestAJobGetsTheEnvironmentThatItsCommandUsesLocally(t *testing.T) {
	const own, active = ".venv", "../envs/ml"
	for _, c := range []struct {
		command, inline, variable string
		inactive                  bool
		want, rival               string
	}{
		{command: "python train.py", want: active},
		{command: "python train.py", inactive: true, want: own},
		{command: "./documented.py", want: active},
		{command: "bash plain.sh", want: active},
		{command: ".venv/bin/python train.py", want: own},
		{command: "timeout 5 sub/.venv/Scripts/python.exe", want: "sub/.venv"},
		{command: "uv run train.py --active --project sub", want: own},
		{command: "uv run bash uv.sh", want: own},
		{command: "uv -q run --extra gpu --active train.py", want: active},
		{command: "uv run --active train.py", inactive: true, want: own},
		{command: "uv run --no-project train.py", want: active},
		{command: "uv run --project sub train.py", want: "sub/.venv"},
		{command: "uv --directory=sub run train.py", want: "sub/.venv"},
		{command: "uv run --project member train.py", want: own},
		{command: "uv run train.py", variable: "gpu", want: "gpu"},
		{command: "env UV_PROJECT_ENVIRONMENT=gpu uv run train.py", want: "gpu"},
		{command: "uv pip list", want: active},
		{inline: "cd sub && uv run train.py # one command", want: "sub/.venv"},
		{inline: "set -e; uv run train.py", want: active, rival: own},
		{inline: "set -e; uv run --active train.py", want: active},
		{inline: "date; bash venv.sh", want: active, rival: own},
		{command: "bash uv.sh", want: active, rival: own},
		{command: "bash uv.sh", inactive: true, variable: "gpu", want: "gpu"},
		{command: "./launch", want: active, rival: own},
		{command: "./shebang.py", want: active, rival: own},
		{command: "make train", want: active, rival: own},
	} {
		l := newLaptop(t)
		l.install("six 1.0")
		l.addEnvironment("sub/.venv", "six 2.0")
		l.addEnvironment("gpu", "six 3.0")
		t.Setenv("VIRTUAL_ENV", valueIf(!c.inactive, l.addEnvironment(active, "six 4.0")))
		t.Setenv("UV_PROJECT_ENVIRONMENT", c.variable)
		for name, text := range map[string]string{
			"pyproject.toml": "[tool.uv.workspace]\nmembers = ['member']", "sub/pyproject.toml": "", "member/pyproject.toml": "[project]\nname = 'm'",
			"documented.py": "#!/usr/bin/env python\n'Usage: uv run documented.py'", "shebang.py": "#!/usr/bin/env -S uv run\n",
			"plain.sh": "# or: uv run\npython train.py --dir my.venv", "uv.sh": "uv run train.py", "venv.sh": ". .venv/bin/activate",
			"launch": "#!/bin/bash\n\"$ROOT/.venv/bin/python\" train.py", "Makefile": "train:\n\t@uv run train.py",
		} {
			l.write(name, text)
		}
		l.Command = strings.Fields(c.command)
		if c.inline != "" {
			l.Command = []string{"sh", "-c", c.inline}
		}
		plan := PlanPackages(l.Submission)
		rival := ""
		if plan.Rival != nil {
			rival, _ = filepath.Rel(l.Top, plan.Rival.Dir)
		}
		if plan.Environment != filepath.Join(l.Top, c.want) || rival != c.rival {
			t.Errorf("%+v: got %s and the rival %q", c, plan.Environment, rival)
		}
	}
}

func TestAScriptHasNoRivalIfTheChoiceDoesNotAffectTheJob(t *testing.T) {
	for name, change := range map[string]func(l *laptop){
		"the same packages": func(l *laptop) { l.Setenv("VIRTUAL_ENV", l.addEnvironment("../envs/copy", "six 1.0")) },
		"a lock file":       func(l *laptop) { l.write("uv.lock", ""); l.Setup = "uv sync" },
		"the key is off":    func(l *laptop) { l.Enabled = false },
	} {
		l := newLaptop(t)
		l.install("six 1.0")
		t.Setenv("VIRTUAL_ENV", l.addEnvironment("../envs/ml", "six 2.0"))
		l.write("train.sh", ".venv/bin/python train.py")
		l.Command = []string{"bash", "train.sh"}
		change(l)
		if plan := PlanPackages(l.Submission); plan.Rival != nil || plan.Environment != filepath.Join(l.Top, ".venv") {
			t.Errorf("%s: got %s and the rival %+v", name, plan.Environment, plan.Rival)
		}
	}
}
