package streams

import (
	"rcd/agent/shim"
)

// Each attempt of a job has its own spool, which begins where the output of the previous one has ended.

// attempt returns the attempt with which a stream continues, given the latest one on this host. It releases
// that if it returns another.
func (o *output) attempt(latest Attempt) Attempt {
	chosen := latest
	o.earlier = false
	switch {
	case o.follow && latest.Lease < o.lease: // the order to start has not arrived yet
		chosen = Attempt{}
	case latest.Handle == nil || o.opened != nil:
	default:
		for uint64(o.offset) < chosen.Handle.Spec().OutputStart {
			previous, ok := o.server.previousAttempt(chosen.Handle.Spec())
			if !ok {
				break
			}
			if o.earlier {
				chosen.Release()
			}
			chosen, o.earlier = previous, true
		}
	}
	if chosen.Handle != latest.Handle && latest.Release != nil {
		latest.Release()
	}
	return chosen
}

// openEnded limits the stream to an attempt that has ended on this host, and reports whether its spool exists.
func (o *output) openEnded(attempt uint32) bool {
	for _, lease := range o.server.host.Leases(o.job) {
		h, release := o.server.host.OpenEnded(o.job, lease)
		if h == nil {
			continue
		}
		o.handle, o.release = h, release
		if spec := h.Spec(); spec.Lease == lease && spec.Attempt+1 == attempt { // a power cut can destroy the spec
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
func (srv *Server) previousAttempt(next shim.Spec) (Attempt, bool) {
	var last uint64
	for _, lease := range srv.host.Leases(next.Job) {
		if lease < next.Lease {
			last = max(last, lease)
		}
	}
	h, release := srv.host.OpenEnded(next.Job, last)
	if h == nil {
		return Attempt{}, false
	}
	if r, err := h.Result(); err == nil && h.Spec().Attempt+1 == next.Attempt && r.OutputLength == next.OutputStart {
		return Attempt{Known: true, Lease: last, Handle: h, Release: release}, true
	}
	release()
	return Attempt{}, false
}
