package agent

import (
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

// A program may have used a name before rc gave it a meaning, so each new variable must yield to the submitter's.
func TestTheSubmitterCanReplaceEachVariableThatDoesNotIdentifyTheJob(t *testing.T) {
	t.Parallel()
	fixed := map[string]bool{
		"RC_JOB_ID": true, "RC_ARRAY_ID": true, "RC_DEVICE": true, "RC_SUBMITTER": true, "RC_ATTEMPT": true, "RC_LEASE_TOKEN": true,
		"RC_JOB_MARK": true, "RC_JOB_TOKEN": true, "RC_SHARED_ACCOUNT": true,
	}
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	environmentWith := func(job uint64, own map[string]string) map[string]string {
		t.Helper()
		c.want(job, func(s *wire.StartJob) { s.Env, s.Requeue = own, true }, "env") // Requeue adds RC_STOP_FILE
		c.ended(t, job)
		output, _ := c.output(t, model.JobID(job), 0, true)
		env := map[string]string{}
		for line := range strings.Lines(output) {
			name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
			env[name] = value
		}
		return env
	}

	own := map[string]string{}
	for name, value := range environmentWith(1, nil) {
		switch {
		case name == "PATH":
			own[name] = value + ":/own"
		case !fixed[name]:
			own[name] = "12345" // also valid as a port
		}
	}
	for _, name := range []string{"RC_CPUS", "RC_MEMORY", gpuUUIDsEnv, model.StopFileEnv} {
		if own[name] == "" {
			t.Errorf("the job has no %s", name)
		}
	}
	got := environmentWith(2, own)
	for name, want := range own {
		if got[name] != want {
			t.Errorf("%s is %q, want the submitter's %q", name, got[name], want)
		}
	}
}
