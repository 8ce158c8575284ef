package e2e

import (
	"strings"
	"testing"
	"time"
)

func TestARetryWaitsForTheCheckpointOnAHostWithoutPower(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, OwnMachines: true})
	c.MustRC("settings", "max_bundle_bytes", "4096")
	c.Timeout = 3 * time.Minute
	c.loseHostsQuickly()
	const script = `echo has $(ls) .; [ $RC_ATTEMPT != 3 ] || exit 0
		head -c 100000 /dev/urandom > model
		[ $RC_ATTEMPT != 1 ] || sleep 40
		echo trained $RC_ATTEMPT; exec sleep 1000`
	train := func() string {
		return c.submit("run", "-n", "--detach", "--gpus", "1", "--retries", "1", "--sync", dirWith(t, "input", ""), "--", "sh", "-c", script)
	}
	patient, hasty := train(), train()
	for _, id := range []string{patient, hasty} { // so that the wait is for the work of an earlier attempt
		c.waitPrinted("trained 1", "logs", id)
		c.MustRC("requeue", id)
		c.waitPrinted("trained 2", "logs", id)
		c.waitJob(id, "running")
	}
	c.PowerOff(c.Agent)
	c.AddHost("far", 1)
	c.waitPrinted("unhealthy", "devices", "-o", "json")

	advice := []string{"change", hasty, "--stop-waiting"}
	c.waitPrinted("rc "+strings.Join(advice, " "), "status")
	c.waitPrinted("waits until", "why", patient)
	c.MustRC(advice...)
	c.says(t, 0, []string{"started without the files that it wrote on host box", "it has lost "}, "wait", hasty)

	c.Agent.Start(t)
	c.MustRC("wait", patient)
	if out := c.MustRC("logs", patient); strings.Count(out, "has input .") > 1 {
		t.Errorf("an attempt has started without the checkpoint: %s", out)
	}
	c.waitPrinted("has input model .", "logs", patient)
	c.wantNotes(patient)
}
