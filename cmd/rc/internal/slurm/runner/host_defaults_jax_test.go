package runner

import (
	"testing"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/jaxalloc"
)

func TestAStepOnAPartGetsOnlyTheJAXVariableOfItsScript(t *testing.T) {
	host := variables{jaxalloc.OldEnv: "0.2"}
	hostenv.Defaults{jaxalloc.OldEnv: "0.2"}.Record(host)
	step := stepStart{Env: [][]byte{[]byte(jaxalloc.Env + "=0.1")}, Tasks: []stepTask{{}}}
	env := step.environment(host, "/bin", 0)
	if env[jaxalloc.Env] != "0.1" || env[jaxalloc.OldEnv] != "" {
		t.Errorf("got %v, want only %s=0.1", env, jaxalloc.Env)
	}
}
