package e2e

import (
	"strings"
	"testing"

	"rcd/internal/testing/await"
	"rcd/wire"
)

func TestAJobThatCanBeStoppedGetsRetriesUnlessTheyAreGiven(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	d.write(".rc.yaml", "defaults: {sync: .}\nprofiles: {once: {retries: 0}}\n")
	for _, each := range []struct {
		command string
		want    int
	}{
		{"run --preemptible", 3},
		{"run --requeue --max-runtime 1h --retries 0", 0},
		{"run --preemptible --profile once", 0},
		{"run --preemptible --no-results", 0},
		{"run", 0},
		{"again j-1", 3},
		{"again j-1 --retries 0", 0},
		{"again j-1 --no-results", 3}, // its owner may have chosen them
		{"again j-2", 0},
		{"again j-5 --preemptible", 3},
		{"run --preemptible --env N={n} --each n=1-2", 3},
	} {
		id := d.rc(0, "", strings.Fields(each.command+" --detach -- true")...)
		var view wire.JobView
		if err := c.read(c.Nodes[0], "/v1/jobs/j"+id[1:], &view); err != nil || view.Job.Retries != each.want {
			t.Errorf("rc %s: %d retries and %v, want %d", each.command, view.Job.Retries, err, each.want)
		}
	}
}

func TestAdviceToRepeatAJobKeepsItsFiles(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	const train = "echo step >> steps; [ $(wc -l < steps) = 2 ]"
	d.rc(1, "rc again --failed a-1 --resume", "run", "--results", "steps", "--each", "n=1-2", "--env", "N={n}", "--", "sh", "-c", train)
	d.rc(125, "rc again a-1 --resume", "requeue", "a-1")
	d.rc(125, "rc again j-1 --resume", "requeue", "j-1")
	d.rc(125, "rc again j-1 --resume", "change", "j-1", "--priority", "1")
	d.rc(125, "rc again a-1 --resume", "change", "a-1", "--priority", "1")
	d.rc(1, "rc again a-1 --resume", "scontrol", "requeue", "1")
	d.rc(1, "rc again j-2 --resume", "scontrol", "requeue", "1_1")
	d.rc(0, "", "again", "--failed", "a-1", "--resume")
	d.rc(125, "rc again j-3\n", "requeue", "j-3") // it has succeeded
	d.rc(1, "rc again a-3\n", "scontrol", "requeue", "3")

	// One job is cancelled while it runs, and the other before its start.
	array := d.rc(0, "", "run", "--results", "steps", "--each", "n=1-2", "--detach", "--", "sh", "-c", "[ -e steps -o {n} = 2 ] || { echo > steps; echo ready; sleep 600; }")
	await.True(t, "the start of j-5", func() bool { return strings.Contains(d.rc(0, "", "logs", "j-5"), "ready") })
	d.rc(0, "", "kill", array)
	await.True(t, "the end of "+array, func() bool {
		var view wire.JobView
		return c.read(c.Nodes[0], "/v1/jobs/j-5", &view) == nil && view.Job.FinishedAt != nil
	})
	d.rc(125, "rc again "+array+" --resume", "requeue", array)
	d.rc(0, "", "again", array, "--resume")
}
