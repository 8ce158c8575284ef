package api

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Limits of the steps in a response to GET /v1/why. Each step reads one entry of the log.
const (
	defaultSteps = 20
	maxSteps     = 100
)

// why lists the changes that led to the present state of a job or a device.
func (s *server) why(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	q := queryOf(r)
	n := int(q.int("n", 1, maxSteps, defaultSteps))
	if q.err != nil {
		return q.err
	}
	v, err := s.viewFor(r, false)
	if err != nil {
		return err
	}
	if err := takeSlot(r.Context()); err != nil {
		return err
	}
	out := wire.Why{ID: r.PathValue("id"), Node: s.NodeID}
	if host, _ := model.SplitDeviceID(out.ID); host != "" {
		device, err := v.device(out.ID)
		if err != nil {
			return err
		}
		out.State = v.deviceSentence(device, who)
		if err := s.addSteps(r.Context(), v, &out, LogFilter{Device: device.ID}, n); err != nil {
			return err
		}
		return s.send(w, v.reply(w, out))
	}
	if number, ok := model.ParseJobID(out.ID); ok && number <= v.LastJob() && v.Job(number) == nil {
		if err := s.addSteps(r.Context(), v, &out, LogFilter{Job: number}, n); err != nil {
			return err
		}
		if len(out.Steps) > 0 {
			out.State = out.ID + " has ended and has left the history"
			return s.send(w, v.reply(w, out))
		}
		if len(out.Gaps) > 0 {
			return refuse(wire.CodeNotFound, "%s has left the history, and %s lacks %s; try another controller with --node",
				out.ID, s.NodeID, out.Gaps[len(out.Gaps)-1]).with(steps.ListJobs)
		}
	}
	job, err := v.job(out.ID)
	if err != nil {
		return err
	}
	s.addContacts(r.Context(), v, job)
	out.ID, out.State = job.ID(), v.jobSentence(job, who)+v.retryWaitText(job)+cmp.Or(v.unreachableText(job), v.outOfServiceText(job))
	if err := s.addSteps(r.Context(), v, &out, LogFilter{Job: job.Number}, n); err != nil {
		return err
	}
	if !out.Complete {
		out.Steps = append(rowSteps(job, out.Steps), out.Steps...)
	}
	return s.send(w, v.reply(w, out))
}

// rowSteps returns the steps before the given ones that the row of a job contains.
func rowSteps(job *model.Job, later []wire.WhyStep) (steps []wire.WhyStep) {
	all := []eventlog.Record{{AtMS: job.SubmittedAtMS, Kind: command.EventJobQueued, HeldAfter: job.HeldAfter}}
	for _, a := range job.Earlier {
		all = append(all, eventlog.Record{AtMS: a.FinishedAtMS, Kind: command.EventJobEnded, Words: oldtext.Reword(a.EndText()) + "; it returned to the queue"})
	}
	all = append(all, eventlog.Record{AtMS: job.StartedAtMS, Kind: command.EventJobStarted}, eventlog.Record{AtMS: job.FinishedAtMS, Kind: command.EventJobEnded, Words: oldtext.Reword(job.EndText())})
	for _, known := range all {
		at := wireTime(known.AtMS)
		if known.AtMS == 0 || len(later) > 0 && !at.Before(later[0].Time) {
			continue
		}
		known.Job, known.Owner, known.Host = job.Number, job.Submitter, job.Host
		known.JobKind = job.Kind
		steps = append(steps, wire.WhyStep{Time: at, Text: startFailureWords.Replace(known.Sentence())})
	}
	return steps
}

// startFailureWords rewords the messages about a job or an attempt that failed to start. The lease
// table and the journal store the original phrases, so they are replaced only for display.
var startFailureWords = strings.NewReplacer(
	" ended: not started: no host can start it; ", " failed because no host can start it. On ",
	" ended: not started", " failed to start",
	"; ask an operator to mount it; see: rc status", ". Ask an operator to mount it (see rc status)",
)

// jobSentence describes the present state of a job.
func (v *view) jobSentence(job *model.Job, who auth.Identity) string {
	text := textfmt.Owned(job.Submitter, job.Kind.String(), job.ID())
	phase := job.Phase()
	switch {
	case phase.Step == model.StepEnded:
		text = eventlog.Ended(text, oldtext.Reword(job.EndText())).String()
		had := "; it had "
		if job.EndCode() == model.EndStartFailed {
			text, had = startFailureWords.Replace(text), ". It was assigned to "
		}
		if cards := v.cardsNote(job); cards != "" {
			text += had + textfmt.DeviceRanges(job.Devices) + cards
		}
		return text + v.firstFailureText(job)
	case phase.Queued():
		var reasons []string
		start := v.claimText(job)
		if waiting := v.waitingSeenBy(who, job); waiting != nil {
			start = cmp.Or(start, v.startText(waiting.ExpectedStart))
			for _, r := range waiting.Reasons {
				reasons = append(reasons, r.Message)
			}
		}
		return eventlog.WithReason(text+" is queued", strings.Join(reasons, "; ")) + start
	}
	text += " is " + job.State.String() + " on " + cmp.Or(textfmt.DeviceRanges(job.Devices), job.Host) + v.cardsNote(job)
	switch {
	case phase.Step == model.StepAwaitingFiles:
		text += "; it is waiting for its files"
	case phase.Step == model.StepStopping && (phase.Cause != model.KillPreempted || !job.Preemptible):
		return text + "; it is being stopped"
	}
	return text + v.preemptionText(job)
}

// unreachableText returns a warning to append to the explanation of an active job if one of its
// hosts is unreachable, and "" otherwise.
func (v *view) unreachableText(job *model.Job) string {
	for _, rank := range append([]*model.Job{job}, v.Ranks(job)...) {
		if !v.onUnreachableHost(rank) || !job.State.Active() {
			continue
		}
		state := "is unreachable"
		if since := v.unreachableSince(rank.Host); since != nil {
			state = "has been unreachable for " + model.Seconds(max(v.seconds(*since), 1))
		}
		return fmt.Sprintf("; warning: host %s %s, so this state may be outdated", rank.Host, state)
	}
	return ""
}

// outOfServiceText returns a warning to append to the explanation of an active job if one of its
// devices is out of service, and "" otherwise.
func (v *view) outOfServiceText(job *model.Job) string {
	if !job.State.Active() {
		return ""
	}
	for _, rank := range append([]*model.Job{job}, v.Ranks(job)...) {
		for _, id := range rank.Devices {
			d := v.Device(id)
			if d == nil || d.State != model.DeviceUnhealthy {
				continue
			}
			text := "; warning: " + id + " is out of service"
			switch d.Reason {
			case model.ReasonFault:
				return text + ", so the job may fail: " + quarantineCause(d)
			case model.ReasonWorkerLost:
				return text + ": " + quarantineCause(d) + hostIsBack
			}
			return text + ": " + quarantineCause(d)
		}
	}
	return ""
}

// startText returns the end of the sentence of a queued job whose start is known, or "".
func (v *view) startText(start wire.ExpectedStart) string {
	if start.Latest == nil {
		return ""
	}
	text := v.startsWithin(*start.Latest)
	if start.After != "" {
		text += ", after " + start.After
	}
	return text
}

// firstFailureText returns how the rank ended whose failure has ended this one, or "".
func (v *view) firstFailureText(job *model.Job) string {
	if !job.AfterOtherRank() {
		return ""
	}
	for _, r := range v.Ranks(job) {
		if r.State.Terminal() && r.State != model.JobSucceeded && !r.AfterOtherRank() {
			return fmt.Sprintf("; rank %d (%s) ended first: %s", r.Rank, r.ID(), oldtext.Reword(r.EndText()))
		}
	}
	return ""
}

// deviceSentence describes the present state of a device.
func (v *view) deviceSentence(device *model.Device, who auth.Identity) string {
	d := v.deviceView(device, who)
	text := device.ID + " is " + d.Availability.Text()
	switch {
	case d.Availability == wire.DeviceQuarantined:
		text += ": " + d.QuarantineReason
		if d.ReturnsByItself {
			text += returnNote(1)
		}
	case d.NotDeclared:
		text += "; its host no longer declares it"
	case d.Availability == wire.DeviceNoContact:
		text += ", because its host is not responding"
	case d.Availability == wire.DeviceDrained:
		text += ", so it gets no jobs"
	case d.Drain != nil:
		text += ", and gets no further jobs, because its host is being drained"
	case d.Availability == wire.DeviceClaimed && d.BlockedBy != "":
		text += ": it waits for the job on " + d.BlockedBy + ", which uses the same GPU"
	case d.Availability == wire.DeviceDisplay:
		text += ": only jobs that name this display card or select its model get it"
	case d.Availability == wire.DeviceFull:
		text += ", so only a job that names it gets it"
	case d.Availability == wire.DeviceUsedOutside:
		text += " by " + d.UsedOutside
	case d.Availability == wire.DeviceReserved:
		text += " for " + d.ReservedFor + ", which needs several devices"
	}
	if d.Suspect != "" && device.InPool() {
		text += "; it may be faulty, so it gets a job only if no other device is free: " + d.Suspect
	}
	if d.UsedOutside != "" && d.Availability != wire.DeviceUsedOutside {
		text += "; it is used outside rc by " + d.UsedOutside
	}
	if d.Full && d.Availability != wire.DeviceFull {
		text += ", and is full, so only a job that names it gets it"
	}
	if d.Group != "" {
		text += "; its host belongs to group " + d.Group
	}
	if d.JobID != "" {
		text += "; " + textfmt.Owned(d.Holder, d.Kind, d.JobID) + " is using it"
	}
	if d.Preemptible {
		text += ", and is preemptible"
	}
	if d.ClaimedFor != "" {
		text += "; it is kept for " + d.ClaimedFor
	}
	if d.ReservedFor != "" && d.Availability != wire.DeviceReserved {
		text += "; it is reserved for " + d.ReservedFor
	}
	if a := v.Agent(device.Host); d.QuarantineReason != "" && a != nil && a.ManualClear && !a.Silent {
		text += "; its host is connected, but the device must be cleared manually"
		if device.Lease != 0 {
			text += " after the job"
		}
		text += ": rc clear " + device.ID
	}
	return text
}
