package jaxalloc

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"rcd/internal/jobenv/hostenv"
)

func fromHost(name string) map[string]string {
	env := map[string]string{name: "0.2"}
	hostenv.Defaults{name: "0.2"}.Record(env)
	return env
}

func TestTheCapHasTheNameThatTheJobUses(t *testing.T) {
	dir := t.TempDir()
	const sets = `os.environ["XLA_CLIENT_MEM_FRACTION"] = ".1"`
	for name, text := range map[string]string{
		"job.slurm":       "source ./job.slurm\npython3 new.py --fast",
		"new.py":          sets,
		"imports.py":      "import jax\nfrom new import x",
		"list.py":         "import os as system, new",
		"member.py":       "from pkg import other, __main__ as m",
		"block.py":        "from pkg import (\n other,\n __main__,\n)",
		"continued.py":    "from new import \\\n x",
		"pkg/__main__.py": sets,
		"pkg/train":       `source "$(dirname "$0")/vars.env"`,
		"pkg/vars.env":    "XLA_CLIENT_MEM_FRACTION=.1",
		"both.sh":         "unset XLA_CLIENT_MEM_FRACTION; export XLA_PYTHON_CLIENT_MEM_FRACTION=.1",
		"plain.py":        "import jax\n# " + sets,
	} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]string{
		"XLA_CLIENT_MEM_FRACTION=.1 python3 plain.py": Env,
		"python3 new.py":                Env,
		"python3 imports.py":            Env,
		"python3 list.py":               Env,
		"python3 member.py":             Env,
		"python3 block.py":              Env,
		"python3 continued.py":          Env,
		"python3 -m pkg":                Env,
		"bash job.slurm":                Env,
		"pkg/train":                     Env,
		"cd pkg && ./train":             Env,
		"bash both.sh":                  OldEnv,
		"python3 plain.py missing.py .": OldEnv,
	} {
		env := fromHost(OldEnv)
		FollowScripts(env, []string{"sh", "-c", line}, dir, filepath.Clean)
		if !maps.Equal(env, fromHost(want)) {
			t.Errorf("%s: %v, want only %s", line, env, want)
		}
	}
}

func TestAJobsOwnValueIsKept(t *testing.T) {
	env := fromHost(OldEnv)
	env[Env] = "0.1"
	FollowScripts(env, nil, ".", filepath.Clean)
	if want := map[string]string{Env: "0.1"}; !maps.Equal(env, want) {
		t.Errorf("got %v, want %v", env, want)
	}
	env = map[string]string{OldEnv: "0.1"}
	Rename(env)
	if want := map[string]string{OldEnv: "0.1"}; !maps.Equal(env, want) {
		t.Errorf("got %v, want %v", env, want)
	}
}
