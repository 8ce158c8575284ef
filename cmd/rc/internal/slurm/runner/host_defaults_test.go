package runner

import (
	"bytes"
	"strings"
	"testing"

	"rcd/internal/jobenv/hostenv"
)

// withDefaults returns the variables of a job that has only these, from its host.
func withDefaults(pairs string) variables {
	env := variablesOf(strings.Fields(pairs))
	hostenv.Defaults(env).Record(env)
	return env
}

func TestTasksGetTheDefaultsOfTheirOwnHostUnlessTheUserHasChosen(t *testing.T) {
	first := withDefaults("IF=eth0 ONLY1=1 SUBMITTED=1 SAME=1 CHANGED=1 UNSET=1")
	second := withDefaults("IF=eno2 ONLY2=2 SUBMITTED=2 SAME=2 CHANGED=2 UNSET=2")
	for _, container := range []bool{false, true} {
		b := Batch{Container: container, Env: bytes.Fields([]byte("SUBMITTED=own SAME=1"))}
		script := b.environment(first, []string{"a", "b"})
		script["CHANGED"] = "script"
		delete(script, "UNSET")
		none := variables{hostenv.Env: script[hostenv.Env]} // srun --export=NONE
		none.keepHostDefaults(script)
		for want, exported := range map[string]variables{"eno2,,2,own,1,script,": script, "eno2,,2,2,2,2,": none} {
			step := stepStart{Tasks: []stepTask{{}}}
			for _, pair := range exported.pairs() {
				step.Env = append(step.Env, []byte(pair))
			}
			v := step.environment(second, "/bin", 0)
			if got := strings.Join([]string{v["IF"], v["ONLY1"], v["ONLY2"], v["SUBMITTED"], v["SAME"], v["CHANGED"], v["UNSET"]}, ","); got != want {
				t.Errorf("container %v: %q, want %q", container, got, want)
			}
		}
	}
}

func TestAScriptThatAJobSubmitsGetsTheDefaultsOfItsOwnHost(t *testing.T) {
	var b Batch
	for _, pair := range WithoutHostDefaults(withDefaults("IF=eth0 PATH=/first").pairs()) {
		b.Env = append(b.Env, []byte(pair))
	}
	host := withDefaults("PATH=/second")
	host["PATH"] = "/rc"
	if v := b.environment(host, []string{"b"}); v["IF"] != "" || v["PATH"] != "/second:/rc" {
		t.Errorf("IF %q and PATH %q, want none and /second:/rc", v["IF"], v["PATH"])
	}
}
