package agent

import (
	"fmt"

	"rcd/agent/shim"
	"rcd/wire"
)

// Each attempt of a job has its own spool, which begins where the output of the previous one has ended.

// lossWarnings returns a line for a job whose previous attempt was lost. It stands where that output ends.
func lossWarnings(start wire.StartJob) []string {
	if start.LostAttempt == 0 {
		return nil
	}
	return []string{fmt.Sprintf("attempt %d was lost; the end of its output may be missing", start.LostAttempt)}
}

// attempt returns the attempt with which a stream continues, given the latest one on this host. It releases
// that if it returns another.
func (o *output) attempt(latest found) found {
	chosen := latest
	o.earlier = false
	switch {
	case o.follow && latest.lease < o.lease: // the order to start has not arrived yet
		chosen = found{}
	case latest.handle == nil || o.opened != nil:
	default:
		for uint64(o.offset) < chosen.handle.Spec().OutputStart {
			previous, ok := o.agent.previousAttempt(chosen.handle.Spec())
			if !ok {
				break
			}
			if o.earlier {
				chosen.release()
			}
			chosen, o.earlier = previous, true
		}
	}
	if chosen.handle != latest.handle && latest.release != nil {
		latest.release()
	}
	return chosen
}

// openEnded limits the stream to an attempt that has ended on this host, and reports whether its spool exists.
func (o *output) openEnded(attempt uint32) bool {
	keys, _ := o.agent.jobKeys()
	for _, k := range keys {
		if k.job != o.job {
			continue
		}
		release := o.agent.janitor.Hold(k.ref())
		h := o.agent.ran(o.agent.newJob(k, nil))
		if h == nil {
			release()
			continue
		}
		o.handle, o.release = h, func() { h.Close(); release() }
		if spec := h.Spec(); spec.Lease == k.lease && spec.Attempt+1 == attempt { // a power cut can destroy the spec
			var err error
			o.reader, err = h.OpenOutput(o.offset)
			return err == nil
		}
		o.release()
		o.handle, o.release = nil, nil
	}
	return false
}

// previousAttempt returns the attempt that has run on this host directly before another, if its output ends
// where the next begins. A host that was out of contact has output that the job does not continue.
func (a *agent) previousAttempt(next shim.Spec) (found, bool) {
	keys, _ := a.jobKeys()
	last := key{job: next.Job}
	for _, k := range keys {
		if k.job == next.Job && k.lease < next.Lease {
			last.lease = max(last.lease, k.lease)
		}
	}
	release := a.janitor.Hold(last.ref())
	if h := a.ran(a.newJob(last, nil)); h != nil {
		if r, err := h.Result(); err == nil && h.Spec().Attempt+1 == next.Attempt && r.OutputLength == next.OutputStart {
			return found{known: true, lease: last.lease, handle: h, release: func() { h.Close(); release() }}, true
		}
		h.Close()
	}
	release()
	return found{}, false
}
