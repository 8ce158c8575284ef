package fsm

import (
	"cmp"
	"fmt"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// A job on several hosts is an array with one job for each host, by rank. They are queued as one,
// placed by the same entry and end together: the first failure ends the others. Each has its own
// lease, so its devices become free when its host has reported its end.

// startTogetherMS is the time after the start on the first host in which the other hosts must have
// started their processes.
const startTogetherMS = minuteMS

// Ranks returns the jobs of a job on several hosts by rank, or the job alone. The caller owns the
// slice.
func (v *View) Ranks(j *model.Job) []*model.Job {
	if j.Hosts <= 1 {
		return []*model.Job{j}
	}
	var rows []*model.Job
	for rank := range uint64(j.Hosts) {
		if row := v.jobs.get(j.Array + rank); row != nil { // a finished one may have been pruned
			rows = append(rows, row)
		}
	}
	return rows
}

// endRanks ends the jobs on the other hosts after the failure of one. retry: all of them return to the
// queue.
func (t *txn) endRanks(failed *model.Job, retry bool) {
	for _, j := range t.Ranks(failed) {
		switch {
		case j.State.Terminal(), j.State == model.JobQueued && retry:
		case j.State == model.JobQueued && failed.State == model.JobSucceeded:
			t.endJob(j, ending{end: model.EndWithRank, reason: fmt.Sprintf("not retried, because rank %d has succeeded on host %s", failed.Rank, failed.Host), origin: model.OriginHost, ranksDone: true})
		case j.State == model.JobQueued:
			e := ending{end: failed.End, signal: failed.Signal, reason: failed.EndReason, origin: failed.Origin, ranksDone: true}
			if failed.End == model.EndStartFailed && t.meta.Feature >= levelRefusals {
				e.code = failed.ExitCode
			}
			t.endJob(j, e)
		case !j.KillRequested && retry && requeuesAtLimit(failed, failed.End):
			t.flagKill(j, fmt.Sprintf("requeued at the time limit of rank %d on host %s", failed.Rank, failed.Host), model.KillRequeue)
		case !j.KillRequested, stopping(j) && !retry:
			t.flagKill(j, fmt.Sprintf("rank %d on host %s has ended (%s)", failed.Rank, failed.Host, failed.State), model.KillWithRank)
		}
	}
}

// killRanks records that a user kills a placed job, on all its hosts. If it is about to be retried, it
// no longer is, unless the cause Returns.
func (t *txn) killRanks(j *model.Job, by string, cause model.KillCause) *model.Job {
	for _, each := range t.Ranks(j) {
		switch {
		case each.Number == j.Number || each.State.Terminal():
		case each.State.Active():
			t.flagKill(each, by, cause)
		case !cause.Returns():
			t.endJob(each, ending{end: cause.End(), reason: by, origin: model.OriginUser, ranksDone: true})
		}
	}
	return t.flagKill(j, by, cause)
}

// endLateRanks ends jobs on several hosts of which one host has not started its process in time.
func (t *txn) endLateRanks() {
	for _, j := range t.jobsAt(&t.byState, int64(model.JobAssigned)) {
		if due := t.startDue(j); due == 0 || due > t.UptimeMS() || j.KillRequested {
			continue
		}
		reason := fmt.Sprintf("rank %d has not started on host %s within %s of the first", j.Rank, j.Host, model.Seconds(startTogetherMS/secondMS))
		for _, each := range t.Ranks(j) {
			if each.State.Active() && !each.KillRequested {
				t.flagKill(each, reason, model.KillByHost)
			}
		}
	}
}

// startDue returns the uptime by which an assigned job must have started because it has started on
// another host, or 0.
func (v *View) startDue(j *model.Job) (uptimeMS int64) {
	if j.Hosts <= 1 {
		return 0
	}
	for _, each := range v.Ranks(j) {
		if each.StartUptimeMS != 0 && (uptimeMS == 0 || each.StartUptimeMS+startTogetherMS < uptimeMS) {
			uptimeMS = each.StartUptimeMS + startTogetherMS
		}
	}
	return uptimeMS
}

// anyGPU is the selector that clients send if the user has named no device.
const anyGPU = "vram"

// requestedOfHost describes the devices that a job needs on each host, without a selector that the user has not written.
func requestedOfHost(s *model.JobSpec) string {
	selector := model.WithoutProtocol(s.Selector)
	if s.VRAMBytes != 0 {
		devices := "whole GPU"
		if selector != anyGPU && selector != "" {
			devices = "matching " + devices
		}
		return textfmt.Count(s.PerHost(), devices) + " of at least " + model.FormatMemory(s.VRAMBytes)
	}
	if selector == anyGPU {
		return textfmt.Count(s.PerHost(), "GPU")
	}
	return fmt.Sprintf("%s that match %q", textfmt.Count(s.PerHost(), "device"), short(selector))
}

// checkSet rejects a job that needs more devices or hosts than there are.
func (t *txn) checkSet(s *model.JobSpec) outcome {
	perHost, hosts := s.PerHost(), int(max(s.Hosts, 1))
	switch {
	case int64(perHost) > t.settings.MaxDevicesInHost:
		return reject(command.BadRequest, "%d devices are more than a host can have (%d); use several hosts", perHost, t.settings.MaxDevicesInHost)
	case int64(hosts) > t.settings.MaxArray:
		return reject(command.ArrayTooLarge, "a job can run on at most %d hosts; request fewer", t.settings.MaxArray)
	case perHost == 1 && hosts == 1 || s.Pinned != "" || s.Hold != 0:
		return outcome{}
	}
	withSlices, _ := t.sched.HostsFor(s.Selector, s.MaxRuntimeS, perHost)
	switch enough, most := t.sched.HostsForJob(s); {
	case enough >= hosts:
	case withSlices >= hosts:
		return reject(command.NoMatchingDevice, "too few whole GPUs match %q (the most on one host is %d), and programs cannot connect MIG slices; request fewer, or select slices with mig=on",
			short(cmp.Or(model.WithoutProtocol(s.Selector), anyGPU)), most).with(steps.ListDevices)
	case enough > 0:
		return reject(command.NoMatchingDevice, "the job needs %s with %s, and the cluster has %d; request fewer hosts or devices",
			textfmt.Count(hosts, "host"), requestedOfHost(s), enough).with(steps.ListDevices)
	case s.Kind == model.KindHold:
		return reject(command.NoMatchingDevice, "no host has %s; the most on one host is %d; request fewer", requestedOfHost(s), most).
			with(steps.ListDevices)
	default:
		return reject(command.NoMatchingDevice, "no host has %s; the most on one host is %d; request fewer, or use several hosts", requestedOfHost(s), most).
			with(steps.ListDevices)
	}
	return outcome{}
}
