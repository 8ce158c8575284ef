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
	EndExited:         "The program exited on its own. `exit_code` contains its exit code.",
	EndKilled:         "A user, an operator or the host killed the job. For a service, rc may also have stopped the job to free its GPUs or to replace it.",
	EndStartFailed:    "The program could not be started. `exit_code` is -1.",
	EndSupervisorDied: "The job's supervisor process died, so the exit code is unknown.",
	EndTimedOut:       "The job reached its own time limit or its GPU's time limit.",
	EndSignaled:       "The program was terminated by a signal that rc did not send. The `signal` field identifies the signal.",
	EndOutOfMemory:    "rc or the kernel killed the job because it exceeded `--mem` or the memory limit of its [GPU part](resources.md#gpu-parts), or because the host ran out of memory.",
	EndIdle:           "The job printed nothing for longer than `--idle-timeout`.",
	EndUnattended:     "The job required a connected client, for example on its terminal, but no client was connected.",
	EndReleased:       "A user released the job's GPUs.",
	EndWithHold:       "The job ran inside a hold (an interactive GPU reservation) or a parent job, which ended first.",
	EndWithRank:       "This part of a multi-node job was stopped because the job failed on another host.",
	EndCancelled:      "A user canceled the queued job, or stopped or replaced the service that it belonged to.",
	EndQueueTimeout:   "The job was still queued when `--timeout` expired.",
	EndNoDevice:       "No GPU was free for a `--no-wait` job, or the requested GPU was removed from the cluster.",
	EndHostLost:       "The job's host was lost or restarted, so the exit code is unknown.",
	EndGPUIdle:        "The job left its GPUs idle for longer than the `idle_after_ms` setting, and another job needed them.",
	EndDependency:     "rc canceled the queued job because an `--after` dependency did not succeed, or an `--after-any` dependency was canceled before starting.",
	EndRequeued:       "`rc requeue` stopped the job. The job returns to the queue if possible, so usually only the current attempt ends.",
	EndPreempted:      "rc stopped a `--preemptible` job for another job, or stopped a restartable job to drain its host. The job returns to the queue if possible.",
}

// To update the page: scripts/reference.
func TestReferenceOfJobEnds(t *testing.T) {
	var page strings.Builder
	page.WriteString("# Job termination codes\n\n" +
		"To find out from a script why a job finished, read the `code` and `state` fields in the JSON output:\n\n" +
		"```\n" +
		"rc wait j-48213 -o json\n" +
		"```\n\n" +
		"Do not parse the human-readable reason. To fix a failure, see [Debug queued and failed jobs](../run/why.md).\n\n" +
		docs.Generated + "\n" +
		"| `code` | `state` | Why the job finished |\n" +
		"|---|---|---|\n")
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
