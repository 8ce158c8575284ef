package eventlog

import (
	"cmp"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Sentence describes the event for people; "" for an event that another one explains.
func (r *Record) Sentence() string { return r.sentence(textfmt.DeviceRanges) }

// Effect is Sentence with the whole ID of each device, because programs search the log for them.
func (r *Record) Effect() string {
	return r.sentence(func(ids []string) string { return strings.Join(ids, " and ") })
}

func (r *Record) sentence(list func(ids []string) string) string {
	job := model.JobID(r.Job)
	if r.Kind == command.EventJobQueued && r.Owner != "" && r.HeldAfter == 0 {
		return r.Owner + " submitted " + job
	}
	if r.Owner != "" {
		job = textfmt.Owned(r.Owner, r.JobKind.String(), job)
	}
	switch r.Kind {
	case command.EventJobQueued:
		if r.HeldAfter != 0 {
			return job + " keeps the devices of " + model.JobID(r.HeldAfter)
		}
		return job + " was submitted"
	case command.EventJobPlaced:
		if r.Device == "" { // a copy
			return job + " was assigned to " + r.Host
		}
		return job + " was assigned to " + list(r.Devices())
	case command.EventJobRequeued:
		return job + " returned to the queue"
	case command.EventJobStarted:
		return job + " started on " + r.Host
	case command.EventJobEnded:
		return Ended(job, cmp.Or(r.Words, r.Reason)) // Words is "" if the same entry has deleted the job
	case command.EventJobLateResult:
		return r.Host + " reported the result of " + job + " after it had ended"
	case command.EventKillRequested:
		return WithReason(job+" is being stopped", r.Words)
	case command.EventJobExtended:
		return "the time limit of " + job + " is now " + r.Words
	case command.EventJobChanged:
		return job + " now has " + r.Reason
	case command.EventFilesReady:
		return r.Host + " has all the files for " + job
	case command.EventResults:
		return job + ": " + cmp.Or(r.Reason, r.Host+" will store its results")
	case command.EventHoldSilent:
		return "no contact with the client of " + job
	case command.EventHoldContact:
		return "the client of " + job + " is back in contact"
	case command.EventJobIdle:
		return WithReason(job+" is idle", r.Reason)
	case command.EventJobInUse:
		return job + " is in use again"
	case command.EventHoldEnding:
		return job + " will soon reach its time limit"
	case command.EventJobAdopted:
		return r.Host + " reported that it runs " + job + " on " + list(r.Devices()) + ", which a lost lease table had placed there"
	case command.EventService:
		if strings.HasPrefix(r.Reason, model.ServiceFailed.String()) { // the reason begins with the state
			return "service " + r.Service + " has " + r.Reason
		}
		return "service " + r.Service + " is " + r.Reason
	case command.EventGeneration:
		return "a new generation of the lease table began: " + r.Reason
	case command.EventDeviceState:
		return r.deviceText()
	case command.EventLabels:
		return "the labels of " + r.Device + " changed"
	case command.EventRecoveryWithheld:
		return r.Device + " stays out of service, because it has failed too often"
	case command.EventHostDrained:
		return WithReason(r.Change(), r.Reason)
	case command.EventAgentRegistered:
		return "the agent of " + r.Host + " registered"
	case command.EventSheets:
		return "the usage sheets of " + r.Host + " changed"
	case command.EventSettings:
		return cmp.Or(r.Reason, "the settings changed")
	case command.EventFeature:
		return "the feature level is now " + r.Reason
	case command.EventMembers:
		return "the record of controller " + r.Reason + " changed"
	case command.EventWriteOffWithheld:
		return "no host was marked as lost, because too many are silent: " + r.Reason
	case command.EventDiverged:
		return "the lease table of controller " + r.Reason + " differs from the majority"
	case command.EventNoMajority:
		return "the lease tables of the controllers differ: " + r.Reason
	case command.EventInvariant:
		return "nothing was changed, because of an internal error: " + r.Reason
	}
	return r.Change()
}

// deviceText describes the state of the device after the entry, and its return if it was out of service
// or unknown.
func (r *Record) deviceText() string {
	text := r.stateText()
	switch {
	case r.cleared() && text == "":
		return r.Change()
	case r.cleared() && r.Shown.Device.State != model.DeviceReady.String():
		return r.Change() + "; " + text
	case r.Shown != nil && r.before == model.DeviceUnknown && text == "":
		return "the host of " + r.Device + " reports it again"
	}
	return text
}

// cleared reports whether the device has left quarantine, and no other event describes that.
func (r *Record) cleared() bool {
	return r.Shown != nil && r.before == model.DeviceUnhealthy && r.Shown.Device.State != model.DeviceUnhealthy.String()
}

// stateText describes the state of the device after the entry. A device is busy, or drained, because
// of another event.
func (r *Record) stateText() string {
	if r.Shown == nil {
		return ""
	}
	switch d := r.Shown; {
	case d.QuarantineReason != "":
		return r.Change()
	case d.NotDeclared:
		return r.Host + " no longer declares " + r.Device
	case d.Device.State == model.DeviceUnknown.String():
		return "no contact with the host of " + r.Device
	case d.Suspect != "":
		return r.Device + " may be faulty: " + d.Suspect
	case d.Device.State == model.DeviceReady.String() && d.Drain == nil:
		return r.Device + " is " + wire.AvailabilityOf(d).Text()
	}
	return ""
}

// Change describes an event for the status; "" if operators need not know about it.
func (r *Record) Change() string {
	switch r.Kind {
	case command.EventEpoch:
		return "controller " + r.Reason + " became leader" + r.Words
	case command.EventGeneration:
		return r.Reason
	case command.EventDeviceState:
		if r.Shown != nil && r.Shown.Device.State == model.DeviceUnhealthy.String() {
			return r.Device + " was taken out of service: " + r.Shown.QuarantineReason
		}
		if r.cleared() && r.Shown.Device.State == model.DeviceUnknown.String() {
			return r.Device + " is no longer out of service"
		}
		if r.cleared() {
			return r.Device + " returned to service"
		}
	case command.EventDeviceRecovered:
		return r.Device + " returned to service"
	case command.EventDeviceRetired:
		return r.Device + " was removed"
	case command.EventHostDrained:
		return "host " + r.Host + " is being drained"
	case command.EventHostUndrained:
		return "the drain of host " + r.Host + " ended"
	case command.EventRackSilent:
		return "rack " + r.Reason + " was reported as silent"
	case command.EventRackContact:
		return "rack " + r.Reason + " is in contact again"
	}
	return ""
}

// WithReason returns text, followed by the reason if there is one.
func WithReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}

// Ended returns the sentence for a job that has ended. how is like model.Job.EndText, or "".
func Ended(job, how string) string {
	if strings.HasPrefix(how, "ended ") {
		return job + " " + how
	}
	return WithReason(job+" ended", how)
}
