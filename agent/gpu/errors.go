package gpu

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/agent/probe"
	"rcd/internal/clock"
	"rcd/model"
)

const (
	// repeatAfter is how long equal errors count as one: a program that continues after its errors
	// may cause thousands per second.
	repeatAfter = 10 * time.Second
	// settleTime is how long the end of a failed job waits for the error that caused it, because
	// the program may detect it first. It exceeds one wait for events in the driver.
	settleTime = 600 * time.Millisecond
	// stopAfter is how long a job on a GPU that no longer works may take to fail by itself. Its own
	// error message and exit code tell its owner more.
	stopAfter = 5 * time.Second
	// maxErrors limits the different errors of one job and device.
	maxErrors = 8
	// maxReported limits the error numbers whose last time is stored.
	maxReported = 64
)

// fatal are the errors after which no program on the GPU can continue: it is off the bus, a memory error
// has hit all its programs, or its firmware has failed. After the other errors of a device, the driver
// ends the programs that were hit, and the others finish before the GPU is reset.
var fatal = []uint64{probe.XIDOffTheBus, 95, 119, 120, 140, 143, 175}

// gone is the error of a GPU that the driver no longer lists. The driver has no number for it.
var gone = probe.XID{Meaning: probe.MeansDevice}

// jobError is an error that a GPU reported while a job had it.
type jobError struct {
	xid    probe.XID
	detail string
	times  int
	beside string    // the other jobs on the GPU at the first occurrence
	first  time.Time // zero: under an earlier agent
}

// dooms reports whether the job cannot continue after the error.
func (e jobError) dooms() bool {
	return e.xid == gone || e.xid.Meaning == probe.MeansDevice && slices.Contains(fatal, e.xid.Number)
}

// String returns the error as shown in a reason or a fault.
func (e jobError) String() string {
	if e.detail == "" {
		return e.xid.String()
	}
	return e.xid.String() + ": " + e.detail
}

// report adds an error of a device's GPU to all jobs on the GPU, because the driver does not say
// which one caused it. If the error concerns the GPU, report removes it and its parts from the pool.
func (h *Health) report(device string, e probe.Event) { h.reportChecked(device, e, model.CheckNone) }

// reportChecked is report for an error whose fault a check may answer.
func (h *Health) reportChecked(device string, e probe.Event, check model.Check) {
	err := jobError{xid: probe.LookUp(e.XID, h.xids()), detail: e.Detail, times: 1, first: time.Now()}
	if err.xid.Meaning == probe.MeansIgnore {
		h.devices.Log.Debug("error of a GPU ignored", "device", device, "err", err)
		return
	}
	device = h.devices.cardName(device)
	all := h.tenantsOf(device)
	h.mu.Lock()
	s := h.of(device)
	again := time.Since(s.reported[e.XID]) < repeatAfter && !s.reported[e.XID].IsZero()
	if e.XID == probe.XIDRecoveryRequest {
		again = false // only a change is reported, and the new request may need an operator
	}
	if !again {
		if len(s.reported) >= maxReported {
			clear(s.reported)
		}
		s.reported[e.XID] = time.Now()
	}
	var holders []Job
	for _, t := range all {
		holders = append(holders, t.holders...)
		for _, j := range t.holders {
			err.beside = jobIDs(slices.DeleteFunc(slices.Clone(t.holders), func(other Job) bool { return other == j }))
			isNew := t.add(j, err)
			again = again && !isNew
			if isNew {
				h.saveSoon()
			}
		}
	}
	whose := cmp.Or(jobIDs(holders), "no job")
	h.mu.Unlock()
	if again {
		return
	}
	h.devices.Log.Warn("error of a GPU", "device", device, "err", err, "means", err.xid.Meaning, "while_held_by", whose)
	if err.xid.Meaning == probe.MeansDevice {
		uuid := h.devices.UUID(device)
		fault := model.Fault{
			Device: device, Check: check, Cause: commonCause(err.String(), uuid),
			Detail: fmt.Sprintf("%s; GPU %s, held by %s", err, uuid, whose),
		}
		for _, f := range h.devices.onAllNames(fault) {
			h.devices.raise(f)
		}
	}
}

// reportGone adds to the jobs on a device that its GPU is gone, if the last scan agrees. That scan has
// removed the device from the pool.
func (h *Health) reportGone(device string) {
	if reasons, _ := h.devices.Unfit([]string{device}); len(reasons) == 0 {
		return
	}
	all := h.tenantsOf(device)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range all {
		for _, j := range t.holders {
			if !slices.ContainsFunc(t.errors[j], jobError.dooms) {
				t.add(j, jobError{xid: gone, times: 1, first: time.Now()})
				h.saveSoon()
			}
		}
	}
}

// find returns the index of an error among those of a job, or -1.
func (t *tenancy) find(job Job, xid uint64) int {
	return slices.IndexFunc(t.errors[job], func(e jobError) bool { return e.xid.Number == xid })
}

// add adds an error to a job. It reports whether it is the first of its kind.
func (t *tenancy) add(job Job, err jobError) bool {
	list := t.errors[job]
	if i := t.find(job, err.xid.Number); i >= 0 {
		list[i].times++
		return false
	}
	// On a part, errors that neighbors cause must not crowd out a hardware fault.
	essential := err.dooms() || (t.parts > 1 && err.xid.Meaning == probe.MeansDevice)
	if len(list) >= maxErrors && !essential {
		return false
	}
	t.errors[job] = append(list, err)
	return true
}

// stopDoomed stops the jobs that have not ended in time after a fatal error.
func (h *Health) stopDoomed() {
	if h.Stop == nil {
		return
	}
	due := func(e jobError) bool { return e.dooms() && time.Since(e.first) >= cmp.Or(h.StopAfter, stopAfter) }
	var doomed []Job
	h.mu.Lock()
	for _, s := range h.gpus {
		for _, t := range s.tenancies {
			for job, list := range t.errors {
				if slices.ContainsFunc(list, due) {
					doomed = append(doomed, job)
				}
			}
		}
	}
	h.mu.Unlock()
	for _, job := range doomed {
		h.Stop(job)
	}
}

// Doomed reports whether a GPU of a job has reported an error after which the job cannot continue.
func (h *Health) Doomed(job Job, devices []string) bool {
	for _, list := range h.errorsOf(job, devices) {
		if slices.ContainsFunc(list, jobError.dooms) {
			return true
		}
	}
	return false
}

func jobIDs(jobs []Job) string {
	var ids []string
	for _, j := range jobs {
		ids = append(ids, model.JobID(j.Job))
	}
	return strings.Join(ids, ", ")
}

// errorsOf returns the errors of a job by device.
func (h *Health) errorsOf(job Job, devices []string) map[string][]jobError {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string][]jobError{}
	for _, device := range devices {
		if list := h.on(device).errors[job]; len(list) > 0 {
			all[device] = slices.Clone(list)
		}
	}
	return all
}

// Conclude returns the errors that the GPUs of an ended job have reported, as a note for its
// reason. broken: an error concerns a device, whose fault has been reported already. failed: the job
// did not succeed.
func (h *Health) Conclude(ctx context.Context, job Job, devices []string, failed bool) (note string, broken bool) {
	if !h.Watches(devices...) {
		return "", false
	}
	look, cancel := context.WithTimeout(ctx, beforeTimeout)
	h.readStates(look, devices)
	cancel()
	if len(h.errorsOf(job, devices)) == 0 && failed && clock.Sleep(ctx, settleTime) != nil {
		return "", false
	}
	all := h.errorsOf(job, devices)
	var notes []string
	for _, device := range devices {
		for _, e := range all[device] {
			ofAnyProgram := h.devices.IsPart(device) && e.xid.Meaning == probe.MeansJob
			if ofAnyProgram && !failed {
				continue
			}
			text := fmt.Sprintf("%s reported %s", device, e)
			if e.xid == gone {
				text = "the driver no longer lists the GPU of " + device
			}
			if e.times > 1 {
				text += fmt.Sprintf(", %d times", e.times)
			}
			if e.beside != "" {
				text += " (also used by " + e.beside + ")"
			}
			if ofAnyProgram {
				text += ", possibly caused by a job on another part of the GPU"
			}
			notes = append(notes, text)
			broken = broken || e.xid.Meaning == probe.MeansDevice
		}
	}
	return strings.Join(notes, "; "), broken
}
