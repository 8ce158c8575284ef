package e2e

import (
	"os/user"
	"strings"
	"testing"
	"time"
)

func TestAuditNamesWhoDrainedAHostOrMovedTheLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	c.MustRC("run", "-d", "box:gpu0", "--detach", "--", "sleep", "600")
	if _, text, err := c.host("agent", "drain", "--kill", "--reason", "new fans"); err != nil {
		t.Fatal(text, err)
	}
	drained := time.Now().Format(time.RFC3339Nano)
	c.UntilRC("raft", "transfer")
	leader := c.Leader().ID
	c.wantWords([]string{"audit", "--node", leader},
		me.Username+"@box (claimed) drain host box and stop its jobs immediately: new fans accepted",
		"transfer leadership to controller "+leader+" accepted")

	// Without --since, rc lists the newest entries up to the --until time.
	log := c.MustRC("raft", "log", "--until", drained, "-n", "4", "--node", leader)
	if !strings.Contains(log, "job.finish") || strings.Contains(log, "epoch.begin") {
		t.Errorf("want the end of the job, but neither election:\n%s", log)
	}
}
