package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// A host that lacks an array's program or working directory fails each member immediately. That
// host is therefore always free, and would fail nearly the whole array. The array row counts these
// failures per host so that the scheduler can avoid the host. A missing Unix account or image also
// counts, because no model.Ability reports it and the host would refuse each member in turn.

// noteResult updates an array's per-host failure counts from a member's exit report. j is the
// member's row after the report was applied.
func (t *txn) noteResult(j *model.Job, b *command.JobFinish) {
	switch {
	case !j.InArray() || j.Hold != 0 || t.meta.Feature < levelRefusals:
	case b.ProgramMissing || b.CwdMissing || b.Refusal == model.RefusalAccount || b.Refusal == model.RefusalImage:
		t.countMissing(j)
	case hasStarted(j):
		t.noteStart(j)
	}
}

// withHost prefixes the failure reason with the host name if an array member's program or directory
// was missing. Member listings do not otherwise show the host.
func (t *txn) withHost(reason string, b *command.JobFinish, j *model.Job) string {
	missing := b.ProgramMissing || b.CwdMissing
	if !missing || !j.InArray() || t.meta.Feature < levelRefusals {
		return reason
	}
	return clip("host " + j.Host + ": " + strings.TrimPrefix(reason, "start: "))
}

// hasStarted reports whether the program of a job has run on its host.
func hasStarted(j *model.Job) bool {
	if j.ProgramMissing || j.End == model.EndStartFailed {
		return false
	}
	exited := j.State.Terminal() && j.ExitCode != nil
	return j.StartUptimeMS != 0 || exited
}

// countMissing records that a member's program, directory, image or account was missing on its host.
func (t *txn) countMissing(j *model.Job) {
	array := t.Array(j.Array)
	m := missingOn(&array.Array, j.Host)
	if m.Failed == model.MaxMissing || array.Ended() {
		return
	}
	if m.Failed++; m.Failed == model.MaxMissing { // scan the members only once per host
		m.Started = slices.ContainsFunc(t.ArrayMembers(j.Array), func(other *model.Job) bool { return startedOn(other, j.Host) })
	}
	t.putMissing(array.Array, m)
}

// startedOn reports whether an attempt of a job has run on a host.
func startedOn(j *model.Job, host string) bool {
	if j.Host == host && hasStarted(j) {
		return true
	}
	return slices.ContainsFunc(j.Earlier, func(a model.Attempt) bool {
		on, _ := model.SplitDeviceID(firstOf(a.Devices))
		return on == host && a.StartedAtMS != 0
	})
}

// noteStart stops an array from avoiding a host once a member has started there successfully.
func (t *txn) noteStart(j *model.Job) {
	if !j.InArray() {
		return
	}
	array := t.arrays.get(j.Array)
	if array == nil {
		return
	}
	if m := missingOn(array, j.Host); m.Avoided() {
		m.Started = true
		t.putMissing(*array, m)
	}
}

func findMissing(hosts []model.MissingOn, host string) (int, bool) {
	return slices.BinarySearchFunc(hosts, host, func(m model.MissingOn, host string) int { return cmp.Compare(m.Host, host) })
}

func missingOn(a *model.Array, host string) model.MissingOn {
	if a.Missing != nil {
		if i, ok := findMissing(a.Missing.Hosts, host); ok {
			return a.Missing.Hosts[i]
		}
	}
	return model.MissingOn{Host: host}
}

// putMissing stores an array's updated record for one host, and tells the scheduler which hosts to
// avoid.
func (t *txn) putMissing(array model.Array, m model.MissingOn) {
	var hosts []model.MissingOn
	if array.Missing != nil {
		hosts = slices.Clone(array.Missing.Hosts)
	}
	if i, ok := findMissing(hosts, m.Host); ok {
		hosts[i] = m
	} else {
		hosts = slices.Insert(hosts, i, m)
	}
	array.Missing = &model.Missing{Hosts: hosts}
	t.arrays.put(array)
	t.sched.Shun(array.Number, array.AvoidedHosts(), func() []*model.Job { return t.ArrayMembers(array.Number) })
}

// forgetMissing deletes a finished array's per-host failure counts. Otherwise the scheduler would
// reconsider them whenever the device pool changes.
func (t *txn) forgetMissing(j *model.Job) {
	if !j.InArray() {
		return
	}
	if row := t.arrays.get(j.Array); row != nil && row.Missing != nil && t.Array(j.Array).Ended() {
		array := *row
		array.Missing = nil
		t.arrays.put(array)
		t.sched.Shun(array.Number, nil, nil)
	}
}

// shun removes from a survey the hosts that the job's array avoids, unless no other host could run
// the job. It must agree with the function shuns in package scheduler.
func (v *View) shun(s *survey) {
	array := v.arrays.get(s.job.Array)
	if array == nil || !s.job.InArray() || s.job.Pinned != "" {
		return
	}
	avoided := func(c candidate) bool { return missingOn(array, c.device.Host).Avoided() }
	on := map[string]int{} // never iterated
	hasOther := slices.ContainsFunc(slices.Concat(s.free, s.busy), func(c candidate) bool {
		on[c.device.Host]++
		return on[c.device.Host] >= s.job.PerHost() && !avoided(c) && !v.isAboveMax(s.job, c.device.Host)
	})
	if !hasOther {
		return
	}
	for _, host := range array.AvoidedHosts() {
		cause := fmt.Sprintf("%d jobs have not found their program, directory, image or account there", model.MaxMissing)
		s.barred.shunned = append(s.barred.shunned, hostCause{host, cause})
	}
	s.free, s.busy, s.out = slices.DeleteFunc(s.free, avoided), slices.DeleteFunc(s.busy, avoided), slices.DeleteFunc(s.out, avoided)
}
