package api

import (
	"fmt"
	"time"

	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

// retryTime returns the cluster time at which a job stops waiting for its unreachable host and
// returns to the queue.
func (v *view) retryTime(w fsm.RetryWait) time.Time {
	return wireTime(v.NowMS() + w.EndUptimeMS - v.UptimeMS())
}

// lastRetryWait reports whether a job's retry is being delayed in case its unreachable host comes
// back, and returns the details of that delay. If a multi-node job waits for several hosts, it
// returns the delay that ends last.
func (v *view) lastRetryWait(job *model.Job) (last fsm.RetryWait, ok bool) {
	for _, w := range v.RetryWaits(job) {
		if !ok || w.EndUptimeMS > last.EndUptimeMS {
			last, ok = w, true
		}
	}
	return last, ok
}

// retryAt returns when a job stops waiting for its unreachable host and is retried, or nil if it is
// not waiting.
func (v *view) retryAt(job *model.Job) *time.Time {
	if w, ok := v.lastRetryWait(job); ok {
		return new(v.retryTime(w))
	}
	return nil
}

// describeRetryWait describes a job's wait for its unreachable host. It returns a phrase to print
// after the job ID, and the command that stops the wait. The command is empty if running it would
// not shorten the wait.
func (v *view) describeRetryWait(w fsm.RetryWait) (text, command string) {
	at := v.retryTime(w)
	until := at.Format(time.RFC3339)
	if left := at.Sub(v.now).Round(time.Second); left > 0 {
		until += " (" + model.FormatDuration(left) + " from now)"
	}
	atRisk := model.FormatDuration(max(time.Duration(w.AtRiskMS)*time.Millisecond, time.Second).Round(time.Second))
	text = fmt.Sprintf("waits until %s for host %s, which is unreachable and has the only copy of %s of its work", until, w.Job.Host, atRisk)
	if w.EndUptimeMS <= v.Agent(w.Job.Host).ContactUptimeMS+v.Settings().WriteOffAfterMS {
		return text + "; it then starts again without that work", ""
	}
	return text, "rc change " + model.JobID(w.Job.FirstRank()) + " --stop-waiting"
}

// retryWaitText returns the clause that rc why appends if a job is waiting for an unreachable host,
// or "" otherwise.
func (v *view) retryWaitText(job *model.Job) string {
	w, ok := v.lastRetryWait(job)
	if !ok {
		return ""
	}
	text, command := v.describeRetryWait(w)
	if command != "" {
		text += "; to start again without that work: " + command
	}
	return "; it " + text
}

// retryWaitProblems returns an rc status problem for each job whose retry is delayed by an
// unreachable host. Jobs after the first maxNamed are combined into a single problem.
func (v *view) retryWaitProblems() (out []wire.Problem) {
	var others []string
	seen := map[uint64]bool{}
	for _, a := range v.Agents() {
		if !a.Silent {
			continue
		}
		for _, j := range v.LiveJobsOn(a.Host) {
			w, ok := v.lastRetryWait(j)
			if !ok || seen[j.FirstRank()] {
				continue
			}
			seen[j.FirstRank()] = true
			id := model.JobID(j.FirstRank())
			if len(out) == maxNamed {
				others = append(others, id)
				continue
			}
			text, command := v.describeRetryWait(w)
			p := stated(wire.Problem{Code: wire.ProblemRetryWaits, Command: "rc why " + id, Host: w.Job.Host},
				"a retry is delayed", ": "+id+" "+text+". Bring the host back if you can")
			if command != "" {
				p.Alternatives = []wire.Alternative{{When: "To restart the job now and lose that work", Command: command}}
			}
			out = append(out, p)
		}
	}
	if len(others) > 0 {
		out = append(out, stated(wire.Problem{Code: wire.ProblemRetryWaits, Command: "rc why " + others[0]},
			"more retries are delayed", ": "+areNamed(others)+" also waiting for an unreachable host"))
	}
	return out
}
