package shim

import (
	"errors"
	"path/filepath"

	"rcd/agent/devlock"
	"rcd/agent/witness"
	"rcd/model"
)

// withDevices runs supervise while it has the locks of the job's simulated devices. They are
// released before the result is reported, because the next lease may start right after the report.
func (s *supervisor) withDevices(supervise func() Result) Result {
	devices := s.order.Spec.Simulated
	if devices == nil {
		return supervise()
	}
	lease, job := s.order.Spec.Lease, model.JobID(s.order.Spec.Job)
	record := func(event witness.Event, names ...string) {
		// The locks are in the data directory. They protect the devices also without a log.
		_ = witness.In(filepath.Dir(devices.Dir)).Record(event, lease, job, names...)
	}
	lock, err := devices.Take(lease, job)
	if err != nil {
		result := startFailed(s.dir, s.order.Spec.OutputStart, hostError{err})
		var inUse *devlock.InUseError
		if errors.As(err, &inUse) {
			// The device is not usable for the next lease either.
			result.Faults = []model.Fault{{Device: inUse.Device, Detail: err.Error()}}
			record(witness.Double, inUse.Device)
		}
		return result
	}
	defer lock.Release()
	record(witness.Begin, devices.Names...)
	defer record(witness.End, devices.Names...)
	return supervise()
}
