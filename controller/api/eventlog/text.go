package eventlog

import (
	"cmp"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Text returns a readable description of the event. It is empty if another event already describes
// the same change.
func (r *Record) Text() Text { return r.upToRemarks(r.sentence(textfmt.DeviceRanges)) }

// Sentence returns the same description as Text, as a single string.
func (r *Record) Sentence() string { return r.sentence(textfmt.DeviceRanges).String() }

// Effect describes the event for listings of the Raft log. It is like Text, but spells out each
// device's ID instead of using a range such as "box:gpu0-2", because programs search those listings
// for the IDs.
func (r *Record) Effect() Text {
	return r.upToRemarks(r.sentence(func(ids []string) string { return strings.Join(ids, " and ") }))
}

// upToRemarks moves any free text in user-chosen names, such as "(for bob)" in "ann (for bob)",
// from t's headline to its details. It checks the job's owner, and also Reason, because some events
// store a rack name there.
func (r *Record) upToRemarks(t Text) Text { return t.UpToRemarkIn(r.Owner).UpToRemarkIn(r.Reason) }

func (r *Record) sentence(list func(ids []string) string) Text {
	job := model.JobID(r.Job)
	if r.Kind == command.EventJobQueued && r.Owner != "" && r.HeldAfter == 0 {
		return plain(r.Owner + " submitted " + job)
	}
	if r.Owner != "" {
		job = textfmt.Owned(r.Owner, r.JobKind.String(), job)
	}
	switch r.Kind {
	case command.EventJobQueued:
		if r.HeldAfter != 0 {
			return plain(job + " keeps the devices of " + model.JobID(r.HeldAfter))
		}
		return plain(job + " was submitted")
	case command.EventJobPlaced:
		if r.Device == "" { // a file transfer job
			return plain(job + " was assigned to " + r.Host)
		}
		return plain(job + " was assigned to " + list(r.Devices()))
	case command.EventJobRequeued:
		return plain(job + " returned to the queue")
	case command.EventJobStarted:
		return plain(job + " started on " + r.Host)
	case command.EventJobEnded:
		return Ended(job, cmp.Or(r.Words, oldtext.Reword(r.Reason))) // Words is "" if the job was deleted as soon as it ended
	case command.EventJobLateResult:
		return plain(r.Host + " reported the result of " + job + " after it had ended")
	case command.EventKillRequested:
		return because(job+" is being stopped", oldtext.Reword(r.Words))
	case command.EventJobExtended:
		return plain("the time limit of " + job + " is now " + r.Words)
	case command.EventJobChanged:
		return Text{job, " now has " + r.Reason}
	case command.EventFilesReady:
		return plain(r.Host + " has all the files for " + job)
	case command.EventResults:
		return because(job, cmp.Or(InGlossaryTerms(r.Reason), r.Words, r.Host+" will store its results"))
	case command.EventHoldSilent:
		return plain("the client of " + job + " is unreachable")
	case command.EventHoldContact:
		return plain("the client of " + job + " is reachable again")
	case command.EventJobIdle:
		return because(job+" is idle", InGlossaryTerms(r.Reason))
	case command.EventJobInUse:
		return plain(job + " is in use again")
	case command.EventHoldEnding:
		return plain(job + " will soon reach its time limit")
	case command.EventJobAdopted:
		return plain(r.Host + " reported that it is running " + job + " on " + list(r.Devices()) + ", where it was placed before the cluster state was lost")
	case command.EventService:
		if r.Parts.Headline == model.ServiceFailed.String() {
			return Text{"service " + r.Service + " has failed", r.Parts.Details}
		}
		return Text{"service " + r.Service + " is " + r.Parts.Headline, oldtext.Reword(r.Parts.Details)}
	case command.EventGeneration:
		return because("the cluster state was replaced", InGlossaryTerms(r.Reason))
	case command.EventDeviceState:
		return r.deviceText()
	case command.EventLabels:
		return plain("the labels of " + r.Device + " changed")
	case command.EventRecoveryWithheld:
		return plain(r.Device + " stays out of service, because it has failed too often")
	case command.EventHostDrained:
		return because(r.change().Headline, r.Reason)
	case command.EventAgentRegistered:
		return plain("the agent on " + r.Host + " registered")
	case command.EventSheets:
		return plain("the notes for users on " + r.Host + " changed")
	case command.EventSettings:
		return plain(cmp.Or(InGlossaryTerms(r.Reason), "a setting or quota changed"))
	case command.EventFeature:
		return plain("the feature level is now " + r.Reason)
	case command.EventMembers:
		return plain("the membership record for controller " + r.Reason + " changed")
	case command.EventWriteOffWithheld:
		return because("no host was marked as lost, because too many are unreachable", r.Reason)
	case command.EventDiverged:
		return plain("the lease table of controller " + r.Reason + " differs from the quorum's")
	case command.EventNoMajority:
		return because("the controllers' lease tables differ", r.Reason)
	case command.EventInvariant:
		return because("nothing was changed, because of an internal error", r.Reason)
	}
	return r.change()
}

// deviceText describes a change in a device's state. If the device was previously out of service or
// on an unreachable host, the text also says that this is no longer so.
func (r *Record) deviceText() Text {
	text := r.stateText()
	switch {
	case r.cleared() && text == Text{}:
		return r.change()
	case r.cleared() && r.Shown.Device.State != model.DeviceReady.String():
		return Text{r.change().Headline, "; " + text.String()}
	case r.Shown != nil && r.before == model.DeviceUnknown && text == Text{}:
		return plain(r.Device + " is reported by its host again")
	}
	return text
}

// cleared reports whether this event took the device out of the unhealthy (out of service) state.
// It is false for an automatic recovery, which has its own event.
func (r *Record) cleared() bool {
	return r.Shown != nil && r.before == model.DeviceUnhealthy && r.Shown.Device.State != model.DeviceUnhealthy.String()
}

// stateText describes the state that the device is in after the event. It is empty for a device
// that is busy or drained for maintenance, because another event describes the cause.
func (r *Record) stateText() Text {
	if r.Shown == nil {
		return Text{}
	}
	switch d := r.Shown; {
	case d.QuarantineReason != "":
		return r.change()
	case d.NotDeclared:
		return plain(r.Device + " is no longer configured or detected on its host")
	case d.Device.State == model.DeviceUnknown.String():
		return plain("the host of " + r.Device + " is unreachable")
	case d.Suspect != "":
		return because(r.Device+" may be faulty", d.Suspect)
	case d.Device.State == model.DeviceReady.String() && d.Drain == nil:
		return plain(r.Device + " is " + wire.AvailabilityOf(d).Text())
	}
	return Text{}
}

// StatusChange describes the event for rc status, leaving the time unset. The message is empty if
// operators do not need to know about the event.
func (r *Record) StatusChange() wire.StatusChange {
	text := r.upToRemarks(r.change())
	c := wire.StatusChange{Message: text.String(), Headline: text.Headline, Code: r.DeviceChange()}
	if c.Code != "" {
		c.Device = r.Device
	}
	if c.Code == wire.ChangeQuarantined {
		c.Cause = r.Shown.QuarantineCause
	}
	return c
}

// DeviceChange classifies what the event did to its device, such as taking it out of service, for
// the list of recent changes in rc status. It returns "" if there is nothing to report.
func (r *Record) DeviceChange() wire.DeviceChange {
	switch {
	case r.Kind == command.EventDeviceRecovered:
		return wire.ChangeReturned
	case r.Kind == command.EventDeviceRetired:
		return wire.ChangeRemoved
	case r.Kind != command.EventDeviceState || r.Shown == nil:
		return ""
	case r.Shown.Device.State == model.DeviceUnhealthy.String():
		return wire.ChangeQuarantined
	case !r.cleared():
		return ""
	case r.Shown.Device.State == model.DeviceUnknown.String():
		return wire.ChangeCleared
	}
	return wire.ChangeReturned
}

// change returns the sentence that rc status shows for the event.
func (r *Record) change() Text {
	switch r.DeviceChange() {
	case wire.ChangeQuarantined:
		return because(r.Device+" was taken out of service", r.Shown.QuarantineReason)
	case wire.ChangeCleared:
		return plain(r.Device + " is no longer out of service")
	case wire.ChangeReturned:
		return plain(r.Device + " returned to service")
	case wire.ChangeRemoved:
		return plain(r.Device + " was removed")
	}
	switch r.Kind {
	case command.EventEpoch:
		return Text{"controller " + r.Reason + " became leader" + InGlossaryTerms(r.Parts.Headline), r.Parts.Details}
	case command.EventGeneration:
		return plain(InGlossaryTerms(r.Reason))
	case command.EventHostDrained:
		return plain("host " + r.Host + " is being drained")
	case command.EventHostUndrained:
		return plain("host " + r.Host + " is no longer drained")
	case command.EventRackSilent:
		return plain("rack " + r.Reason + " became unreachable")
	case command.EventRackContact:
		return plain("rack " + r.Reason + " is reachable again")
	}
	return Text{}
}

// glossaryTerms replaces outdated wording in events' Reason strings with the terms that the manual
// uses. The strings cannot be fixed in package fsm, which writes them: some are part of the
// replicated state, and replaying a Raft log from an earlier release must produce the same events.
var glossaryTerms = strings.NewReplacer(
	"was recovered without a majority", "was recovered without a quorum",
	" went silent", " became unreachable",
	"has followed its claim", "was updated from its sign-in claim",
	"to make room", "to free disk space",
	"files outside of --results", "files outside the --results paths",
	"no GPU use for", "no GPU utilization for",
)

// InGlossaryTerms rewords a Reason string from package fsm to use the manual's terms. Do not apply
// it to text that users wrote.
func InGlossaryTerms(reason string) string { return glossaryTerms.Replace(reason) }

// WithReason returns text, followed by the reason if there is one.
func WithReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}

// Ended returns a sentence that reports the end of the named job. Its second argument is the
// outcome, such as "failed with exit code 1" (see model.Job.EndText), and may be empty.
func Ended(job, how string) Text { return Text{job + " ended", textfmt.AfterVerb("ended", how)} }
