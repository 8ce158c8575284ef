package model

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"rcd/docs"
)

var update = flag.Bool("update", false, "write the page instead of comparing")

// endMeanings are the texts of docs/reference/job-ends.md.
var endMeanings = map[EndKind]string{
	EndExited:         "The program has ended, with `exit_code`.",
	EndKilled:         "A user, an operator or the host has ended the job, or its service sleeps or has a newer job. See the reason.",
	EndStartFailed:    "The program could not be started. `exit_code` is -1.",
	EndSupervisorDied: "The process that supervises the job has died, so the exit code is unknown.",
	EndTimedOut:       "The job has reached its time limit, or the limit of its device.",
	EndSignaled:       "A signal that is not from `rc` has ended the program, see `signal`.",
	EndOutOfMemory:    "`rc` or the kernel has killed the job, because it exceeded its `--mem` or the host ran out of memory.",
	EndIdle:           "The job has printed nothing for its `--idle-timeout`.",
	EndUnattended:     "No client was attached to the terminal of the job, or the client of its session is gone.",
	EndReleased:       "A user has released the device.",
	EndWithHold:       "The job ran inside a hold or another job, which has ended.",
	EndWithRank:       "The job has failed on another of its hosts.",
	EndCancelled:      "A user has cancelled the job in the queue, or has stopped or replaced its service.",
	EndQueueTimeout:   "The job has not started within its `--timeout`.",
	EndNoDevice:       "No device was free for a job with `--no-wait`, or its device was removed.",
	EndHostLost:       "The host is gone, or was restarted. The exit code is unknown.",
	EndGPUIdle:        "The job has not used its GPUs for the time of `idle_after_ms`, and another job needed them.",
	EndDependency:     "The job was cancelled in the queue: a job or array of `--after` has not succeeded, or one of `--after-any` was cancelled before its start.",
	EndRequeued:       "The job was stopped by `rc requeue`. This ends an attempt; it ends the job only if that cannot return to the queue.",
	EndPreempted:      "The job has `--preemptible`, and was stopped for another job, or a drain has stopped a job that can run again. This ends an attempt; it ends the job only if that cannot return to the queue.",
}

// To update the page: scripts/reference.
func TestReferenceOfJobEnds(t *testing.T) {
	var page strings.Builder
	page.WriteString("# Ends of jobs\n\n```\nrc wait j-48213 -o json\n```\n\n" + docs.Generated + `
` + "`code`" + ` is how a job ended, and ` + "`state`" + ` is the result. Use them in programs, but not the text of the reason. To find out what to do, see
[Why it waits, why it ended](../run/why.md).

| ` + "`code` | `state`" + ` | meaning |
|---|---|---|
`)
	for i := range endKinds {
		end := EndKind(i)
		if endMeanings[end] == "" {
			t.Errorf("%s has no description", end)
		}
		state := "`" + end.State(nil).String() + "`"
		if end == EndExited {
			state = "`succeeded` or " + state
		}
		fmt.Fprintf(&page, "| `%s` | %s | %s |\n", end, state, endMeanings[end])
	}
	docs.Check(t, "..", "job-ends.md", page.String(), *update)
}
