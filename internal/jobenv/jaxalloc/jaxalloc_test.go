package jaxalloc

import (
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
	for name, text := range map[string]string{
		"run.sh":   "source ./run.sh\npython3 new.py --fast",
		"new.py":   `os.environ["XLA_CLIENT_MEM_FRACTION"] = ".1"`,
		".env":     "XLA_CLIENT_MEM_FRACTION=.1",
		"both.sh":  "unset XLA_CLIENT_MEM_FRACTION; export XLA_PYTHON_CLIENT_MEM_FRACTION=.1",
		"plain.py": "import jax",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for command, want := range map[string]string{
		"env XLA_CLIENT_MEM_FRACTION=.1 python3 plain.py": Env,
		"python3 new.py":                Env,
		"bash run.sh":                   Env,
		"sh -c '. ./.env; ./plain.py'":  Env,
		"bash both.sh":                  OldEnv,
		"python3 plain.py missing.py .": OldEnv,
	} {
		env := fromHost(OldEnv)
		FollowScripts(env, command, func(name string) string { return filepath.Join(dir, name) })
		if !maps.Equal(env, fromHost(want)) {
			t.Errorf("%s: %v, want only %s", command, env, want)
		}
	}
}

func TestAJobsOwnValueIsKept(t *testing.T) {
	env := fromHost(OldEnv)
	env[Env] = "0.1"
	FollowScripts(env, "", filepath.Clean)
	if want := map[string]string{Env: "0.1"}; !maps.Equal(env, want) {
		t.Errorf("got %v, want %v", env, want)
	}
	env = map[string]string{OldEnv: "0.1"}
	Rename(env)
	if want := map[string]string{OldEnv: "0.1"}; !maps.Equal(env, want) {
		t.Errorf("got %v, want %v", env, want)
	}
}
