package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The worker of saves ends with 140 only if no SIGTERM has reached it.
const saves = `sleep 600 & trap 'sleep 0.2; kill -USR2 $!; wait $!; echo worker $?; exit' TERM; echo ready; wait`

func TestAStopWithoutAGraceSignalSparesTheWorkers(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	for _, script := range []string{`exec sh -c "$SAVES"`, `rc exec $RC_JOB_ID --env SAVES="$SAVES" -- sh -c 'eval "$SAVES"'; echo after`} {
		id := c.MustRC("run", "--detach", "--preemptible", "--env", "SAVES="+saves, "--env", "RC_CONFIG="+filepath.Join(c.SharedDir(), "none"),
			"--env", "PATH="+filepath.Dir(bin.RC)+":"+os.Getenv("PATH"), "--", "sh", "-c", script)
		id = strings.TrimSpace(id)
		c.waitPrinted("ready", "logs", id)
		c.MustRC("requeue", id)
		c.waitPrinted("worker 140", "logs", id)
		c.MustRC("kill", id)
	}
}
