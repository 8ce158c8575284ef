// Package orders decides what a host does with an order from the leader. The agent executes the
// decisions, and so do the hosts that jepsen/sim simulates. The package has no state and no I/O.
//
// Start with Decide: a wrong decision starts a job twice, or two jobs on one device.
package orders

import (
	"fmt"
	"slices"

	"rcd/agent/state"
	"rcd/model"
	"rcd/wire"
)

// ReasonCancelled is the reason of a kill without another one.
const ReasonCancelled = "cancelled"

// Host is what a host knows when it receives an order for a job.
type Host struct {
	Name    string
	Devices []string // names of the declared devices
	Fence   state.Fence
	// Card returns the GPU of a device and its number of parts; nil: model.GPUOf.
	Card func(name string) (card string, parts int)

	// Job is the record of the ordered job under the lease of the order; nil: not known.
	Job *Job
	// Others are the other jobs with a record.
	Others []Job
}

// Job is a job that a host has a record of.
type Job struct {
	model.JobRef
	Kind    model.JobKind
	Devices []string // names
	LimitS  int64    // time limit in seconds; 0: none
	Ended   bool     // it has its outcome
	Ending  bool     // it is being killed or its processes have ended. A hold accepts no other jobs
}

// Action is what the host does.
type Action uint8

// The actions for a known job come first. Those that begin with Record store an outcome for a job
// that does not start.
const (
	Reject         Action = iota // respond with the code and the message
	Report                       // respond with the state of the job, and report its outcome again
	Kill                         // kill the job because of Decision.Kill
	Extend                       // raise the time limit to that of the order
	Start                        // accept the job. Its lease must begin in the fence before its process starts
	RecordKilled                 // raise the fence, so that the job never starts, and record Decision.Kill
	RecordLost                   // the job has begun here before and its record is lost. If Decision.Device is set, the host does not declare it any more, and the job may still use it
	RecordNoDevice               // the host does not declare the device Decision.Device
)

// Decision is what the host does with an order.
type Decision struct {
	Action        Action
	Code, Message string
	Kill          model.Kill
	Device        string
}

func reject(code, format string, args ...any) Decision {
	return Decision{Action: Reject, Code: code, Message: fmt.Sprintf(format, args...)}
}

// Decide returns what a host does with an order of the current term. It is a pure function.
func Decide(o wire.Order, host Host) Decision {
	kill := o.Kill
	if kill.Reason == "" {
		kill.Reason = ReasonCancelled
	}
	switch o.Kind {
	case wire.OrderStart:
		switch s := o.Start; {
		case s == nil || s.Job != o.Job || s.Lease != o.Lease || len(UserDevices(s)) == 0 || s.Kind != model.KindCopy && len(s.Devices) == 0:
			return reject(wire.OrderFailed, "the order to start has no valid job specification")
		case s.Hold != 0 && s.Kind == model.KindHold:
			return reject(wire.OrderFailed, "a hold cannot run inside a hold")
		}
	case wire.OrderKill, wire.OrderReport, wire.OrderExtend:
	default:
		return reject(wire.OrderFailed, "order of kind %d is not supported; update the agent", o.Kind)
	}
	switch {
	case host.Job == nil && o.Start == nil:
		return reject(wire.OrderUnknownJob, "the job is not on this host")
	case host.Job == nil:
		return decideNew(o, host, kill)
	case o.Kind == wire.OrderKill:
		return Decision{Action: Kill, Kill: kill}
	case o.Kind == wire.OrderExtend && !host.Job.Ended && host.Job.LimitS > 0 && o.MaxRuntimeS > host.Job.LimitS:
		return Decision{Action: Extend}
	}
	return Decision{Action: Report} // also for repeated and late extensions: a limit is never reduced
}

// UserDevices returns the IDs of the devices that determine the user of a job: its own ones, or for a
// copy, which has none, those whose jobs run as the same user.
func UserDevices(s *wire.StartJob) []string {
	if s.Kind == model.KindCopy {
		return s.PinnedDevices()
	}
	return s.Devices
}

// decideNew decides about a job without a record: an order to start it, or to kill it before it
// arrives.
func decideNew(o wire.Order, host Host, kill model.Kill) Decision {
	devices := NamesOf(o.Start.Devices)
	starts := o.Kind == wire.OrderStart
	for _, id := range UserDevices(o.Start) {
		if on, name := model.SplitDeviceID(id); starts && (on != host.Name || !slices.Contains(host.Devices, name)) {
			if v := host.Fence.Check(Claim(o.Start.JobRef, o.Start.Hold, devices)); v == state.FenceBegun {
				return Decision{Action: RecordLost, Device: id}
			}
			return Decision{Action: RecordNoDevice, Device: id}
		}
	}
	var busy uint64        // the highest lease of the other jobs on the devices
	var overlapping uint64 // a lease that uses one of their GPUs in another division
	var hold *Job          // that the job runs inside
	for _, other := range host.Others {
		if !other.Ended && slices.ContainsFunc(other.Devices, func(d string) bool { return slices.Contains(devices, d) }) {
			busy = max(busy, other.Lease)
		}
		if !other.Ended && host.overlap(devices, other.Devices) {
			overlapping = other.Lease
		}
		if other.JobRef == (model.JobRef{Job: o.Start.Hold, Lease: o.Lease}) {
			hold = &other
		}
	}
	switch verdict := host.Fence.Check(Claim(o.Start.JobRef, o.Start.Hold, devices)); {
	case verdict == state.FenceStale:
		return reject(wire.OrderStaleLease, "a later lease has begun on the device")
	case verdict == state.FenceBegun:
		return Decision{Action: RecordLost}
	case !starts:
		return Decision{Action: RecordKilled, Kill: kill}
	case busy > o.Lease || busy == o.Lease && o.Start.Hold == 0:
		return reject(wire.OrderBusy, "the device belongs to %s", model.LeaseID(busy))
	case overlapping != 0 && o.Start.Hold == 0:
		return reject(wire.OrderBusy, "the GPU belongs to %s, which divides it differently", model.LeaseID(overlapping))
	case o.Start.Hold == 0:
		return Decision{Action: Start}
	}
	id := model.JobID(o.Start.Hold)
	switch begun := func(d string) bool { return host.Fence.Begun[d] >= o.Lease }; {
	case hold == nil && !allOf(devices, begun):
		return reject(wire.OrderBusy, "hold %s has not started on this host yet", id)
	case hold == nil:
		return Decision{Action: RecordKilled, Kill: model.EndOfHold(o.Start.Hold, model.KindHold)}
	case hold.Ending:
		return Decision{Action: RecordKilled, Kill: model.EndOfHold(o.Start.Hold, hold.Kind)}
	case !allOf(devices, func(d string) bool { return slices.Contains(hold.Devices, d) }):
		return reject(wire.OrderFailed, "hold %s has other devices", id)
	}
	return Decision{Action: Start}
}

// overlap reports whether two lists of devices divide a GPU differently: one has it whole and the
// other a part, or their parts have different sizes.
func (h Host) overlap(a, b []string) bool {
	cardOf := h.Card
	if cardOf == nil {
		cardOf = model.GPUOf
	}
	for _, x := range a {
		card, parts := cardOf(x)
		for _, y := range b {
			if otherCard, otherParts := cardOf(y); card == otherCard && parts != otherParts {
				return true
			}
		}
	}
	return false
}

func allOf(devices []string, condition func(string) bool) bool {
	return !slices.ContainsFunc(devices, func(d string) bool { return !condition(d) })
}

// Claim returns the entry of a job in the fence: the names of devices, and what begins there. hold is
// the job that it runs inside; 0: none. A copy has no devices. Its entry is that of the host.
func Claim(job model.JobRef, hold uint64, devices []string) ([]string, state.Claim) {
	switch {
	case len(devices) == 0:
		return []string{state.FenceHost}, state.Claim{Inside: job.Job}
	case hold == 0:
		return devices, state.Claim{Lease: job.Lease}
	}
	return devices, state.Claim{Lease: job.Lease, Inside: job.Job}
}

// NamesOf returns the names of device IDs on their host, sorted.
func NamesOf(ids []string) (names []string) {
	for _, id := range ids {
		_, name := model.SplitDeviceID(id)
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
