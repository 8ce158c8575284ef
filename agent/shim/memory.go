package shim

import (
	"context"

	"rcd/agent/proc"
	"rcd/model"
)

const (
	limitsName = "limits.cbor"
	kindLimits = 7
)

// Limits bound what a job may use. They have their own file, so that an earlier build still reads the spec
// and the extras.
type Limits struct {
	Memory uint64 `cbor:"1,keyasint,omitempty"` // bytes above which the job is killed; 0: no limit
	CPUs   int    `cbor:"2,keyasint,omitempty"` // as requested, which is not enforced; 0: no request
	// Slots is the number of slots that the host had when the lease began. The share depends on it.
	Slots int `cbor:"3,keyasint,omitempty"`
	// Parts is as in proc.Share.
	Parts int `cbor:"4,keyasint,omitempty"`
	// VRAM is the GPU memory that the lease has requested, in bytes; 0: no request. It is not
	// enforced: the limit is the size of the part.
	VRAM uint64 `cbor:"5,keyasint,omitempty"`
}

// writeLimits stores the limits of a spec, before the spec itself.
func writeLimits(dir string, s Spec) error {
	if s.Limits == (Limits{}) {
		return nil
	}
	return writeRecord(dir, limitsName, kindLimits, s.Limits, replace)
}

// readLimits adds the stored limits to a spec that has its share.
func readLimits(dir string, s *Spec) {
	if readRecord(dir, limitsName, kindLimits, &s.Limits) == nil && s.Share != nil {
		s.Share.Slots, s.Share.InSlot = s.Limits.Slots, len(s.Devices) > 0 && model.IsSlot(s.Devices[0])
		s.Share.Parts = s.Limits.Parts
	}
}

// limitMemory passes the memory limit of the job to the kernel, before the job has a process.
func (s *supervisor) limitMemory() {
	if limit := s.order.Spec.Limits.Memory; limit != 0 && s.process.Cgroup != "" {
		s.usage.limited = proc.LimitMemory(s.process.Cgroup, limit) == nil
	}
}

// watchMemory enforces the memory limit of a job that has started from samples, until stop is called,
// unless the kernel covers all its processes.
func (s *supervisor) watchMemory() (stop func()) {
	limit, inContainer := s.order.Spec.Limits.Memory, s.order.Spec.Container != nil
	containerInLease := s.usage.inLease && !s.usage.misplaced
	inCgroup := !s.usage.outside && (!inContainer || containerInLease)
	kernelEnforces := s.usage.limited && inCgroup
	if limit == 0 || kernelEnforces {
		return func() {}
	}
	s.log.Info("the kernel does not enforce the memory limit of the job; using samples", "limit", limit)
	target := proc.Target{Above: s.self, Marks: s.order.marks(), Since: s.self.Start}
	if !s.usage.outside {
		target.Cgroup = s.process.Cgroup
	}
	if s.containerPID != 0 {
		target.Root, _ = proc.Identify(s.containerPID) // it may have cleared its environment
	}
	ctx, cancel := context.WithCancel(context.Background())
	// It may hang with a process of the job, which must not delay the result.
	go proc.WatchMemory(ctx, target, inContainer, limit, func(used uint64) { s.usage.aboveLimit.CompareAndSwap(0, used) })
	return cancel
}

// killedAtLimit reports whether processes of the job were killed because of its memory limit.
func (s *supervisor) killedAtLimit() bool {
	if s.usage.aboveLimit.Load() != 0 {
		return true
	}
	return s.usage.limited && proc.KilledAtLimit(s.process.Cgroup)
}

// setAboveLimit sets the end of a job that was killed because of its memory limit.
func (r *Result) setAboveLimit(limit uint64) {
	r.End, r.Origin, r.Background = model.EndOutOfMemory, model.OriginJob, ""
	r.Reason = "it needed more than its limit of " + binaryBytes(limit) + "; use less memory or raise --mem"
}
