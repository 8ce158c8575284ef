package gpu

import (
	"strings"
	"testing"

	"rcd/agent/probe"
)

func TestAnUnseenProcessIsOutsideUseOnlyIfItCannotBeTheJobs(t *testing.T) {
	for _, c := range []struct {
		name                 string
		ending               Ending
		onHost, survives     bool
		leakedMiB, keptByJob uint64
		left                 string
	}{
		{name: "a notebook in a rented container"},
		{name: "the agent sees the host's PIDs", onHost: true, left: "420 MiB"},
		{name: "the job had a container", ending: Ending{Container: true}, left: "420 MiB"},
		{name: "a process of the job survives", survives: true, left: "420 MiB"},
		{name: "the supervisor was lost", ending: Ending{Doubtful: true}, left: "420 MiB"},
		{name: "memory has leaked too", leakedMiB: 9000, left: "9000 MiB"},
		{name: "the driver lists a known process of the job", keptByJob: 77, left: "77 MiB"},
	} {
		onBench(t, c.name, func(t *testing.T, b *bench) {
			b.inNamespace = !c.onHost
			b.restart()
			b.start(firstJob)
			own, kill := b.process("python", c.keptByJob, firstJob)
			listed := []probe.Process{{PID: deadPID, UsedBytes: 420 * oneMiB}}
			if c.keptByJob > 0 {
				listed = append(listed, own)
			}
			b.setUse(c.leakedMiB, listed...)
			b.label()
			if !c.survives {
				kill()
			}
			c.ending.Tree = b.trees[0].Target
			b.JobEnded(gpu0, c.ending)
			b.restart()
			if left := b.end(); (left == "") != (c.left == "") || !strings.Contains(left, c.left) {
				t.Fatalf("left %q, want %q", left, c.left)
			}
			b.wantPassed("after the job", c.left == "")
			if c.left == "" {
				b.setUse(0, probe.Process{PID: deadPID, UsedBytes: 2048 * oneMiB})
				if got := b.label(); !strings.Contains(got, "2 GiB") {
					t.Errorf("the label is %q, want the notebook's 2 GiB", got)
				}
			}
		})
	}
}
