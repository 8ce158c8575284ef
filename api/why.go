package api

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"rcd/api/internal/audit"
	"rcd/api/internal/eventlog"
	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Limits of the steps in a response to GET /v1/why. Each step reads one entry of the log.
const (
	defaultSteps = 20
	maxSteps     = 100
)

// why lists the changes that led to the present state of a job or a device.
func (s *server) why(w http.ResponseWriter, r *http.Request, _ Identity) error {
	q := queryOf(r)
	n := int(q.int("n", 1, maxSteps, defaultSteps))
	if q.err != nil {
		return q.err
	}
	v, err := s.viewFor(r, false)
	if err != nil {
		return err
	}
	out := wire.Why{ID: r.PathValue("id"), Node: s.NodeID}
	if host, _ := model.SplitDeviceID(out.ID); host != "" {
		device, err := v.device(out.ID)
		if err != nil {
			return err
		}
		out.State = v.deviceSentence(device)
		s.addSteps(v, &out, LogFilter{Device: device.ID}, n)
		return s.send(w, v.reply(w, out))
	}
	job, err := v.job(out.ID)
	if err != nil {
		return err
	}
	out.ID, out.State = job.ID(), v.jobSentence(job)
	s.addSteps(v, &out, LogFilter{Job: job.Number}, n)
	if !out.Complete {
		out.Steps = append(rowSteps(job, out.Steps), out.Steps...)
	}
	return s.send(w, v.reply(w, out))
}

// addSteps adds the last n steps from the events of this controller.
func (s *server) addSteps(v *view, out *wire.Why, about LogFilter, n int) {
	log := s.backend.Events()
	records := eventlog.All(log)
	from := v.now.UTC()
	if len(records) > 0 {
		from = wireTime(records[0].AtMS)
	}
	out.Complete, out.Steps = eventlog.Known(log) == 1, []wire.WhyStep{}
	last := uint64(0) // the entry of the previous event
	for _, r := range slices.Backward(records) {
		if r.ID.Index == last || !about.explains(r) {
			continue
		}
		last = r.ID.Index
		text := s.stepText(eventlog.OfEntry(records, last), about)
		if text == "" {
			continue
		}
		if len(out.Steps) == n {
			out.Complete, from = false, out.Steps[n-1].Time
			break
		}
		out.Steps = append(out.Steps, wire.WhyStep{Index: last, Time: wireTime(r.AtMS), Text: text})
		out.Complete = out.Complete || r.Kind == command.EventJobQueued // the first event of a job
	}
	slices.Reverse(out.Steps)
	if !out.Complete {
		out.From = &from
	}
}

// explains reports whether an event belongs to the history of the job or the device.
func (f LogFilter) explains(r *eventlog.Record) bool {
	if f.Job != 0 {
		return r.Job == f.Job
	}
	switch r.Kind {
	case command.EventHostDrained, command.EventHostUndrained, command.EventAgentRegistered:
		host, _ := model.SplitDeviceID(f.Device)
		return r.Host == host
	case command.EventJobPlaced, command.EventJobAdopted, command.EventJobEnded, command.EventDeviceState, command.EventDeviceRecovered, command.EventRecoveryWithheld:
		return f.event(r)
	}
	return false
}

// stepText describes what an entry changed about a job or a device, and who requested it.
func (s *server) stepText(records []*eventlog.Record, about LogFilter) string {
	var texts []string
	commands := map[int]bool{}
	for _, r := range records {
		if !about.explains(r) && !about.freedBy(r, records) {
			continue
		}
		commands[r.Command] = true
		if text := r.Sentence(); text != "" {
			texts = append(texts, text)
		}
	}
	if by := s.requesters(records[0].ID.Index, about, commands); len(texts) > 0 && len(by) > 0 {
		texts[len(texts)-1] += " (" + strings.Join(by, ", ") + ")"
	}
	return strings.Join(texts, "; ")
}

// freedBy reports whether an event is the end of the job that had a device before the job of the
// filter got it in the same entry.
func (f LogFilter) freedBy(r *eventlog.Record, records []*eventlog.Record) bool {
	return f.Job != 0 && r.Kind == command.EventJobEnded && r.Host != "" && slices.ContainsFunc(records, func(placed *eventlog.Record) bool {
		return placed.Job == f.Job && placed.Kind == command.EventJobPlaced &&
			slices.ContainsFunc(placed.Devices(), func(id string) bool { return id != "" && slices.Contains(r.Devices(), id) })
	})
}

// requestWords describes commands whose events do not contain who requested them.
var requestWords = map[command.Kind]string{
	command.KindJobChange:   "changed by ",
	command.KindDeviceClear: "cleared by ", command.KindDeviceFault: "reported by ", command.KindHostDrain: "requested by ", command.KindLeaseExtend: "extended by ",
}

// requesters returns who requested the commands of an entry: those at the given positions, and those
// that name the job or the device. It returns nothing if the log no longer contains the entry.
func (s *server) requesters(index uint64, about LogFilter, positions map[int]bool) (by []string) {
	page, err := s.backend.RaftLog(index, 1)
	if err != nil || len(page.Entries) == 0 || page.Entries[0].Index != index {
		return nil
	}
	entry, err := command.DecodeEntry(page.Entries[0].Data)
	if err != nil {
		return nil // impossible, because the entry was applied
	}
	for i, raw := range entry.Commands {
		words := requestWords[command.KindOf(raw)]
		if words == "" || audit.About(s.backend.Decisions(), index, i) != wire.DecisionAccepted {
			continue
		}
		cmd, err := command.Decode(raw)
		if err != nil || !positions[i] && !about.names(reflect.ValueOf(cmd.Body)) {
			continue
		}
		if cmd.Caller != (command.Caller{}) {
			_, claimed := targetOf(cmd)
			by = append(by, words+cmp.Or(cmd.Caller.Name, claimed, "a token with the role "+cmd.Caller.Role.String()))
		}
	}
	return by
}

// rowSteps returns the steps before the given ones that the row of a job contains.
func rowSteps(job *model.Job, later []wire.WhyStep) (steps []wire.WhyStep) {
	all := []eventlog.Record{{AtMS: job.SubmittedAtMS, Kind: command.EventJobQueued, HeldAfter: job.HeldAfter}}
	for _, a := range job.Earlier {
		all = append(all, eventlog.Record{AtMS: a.FinishedAtMS, Kind: command.EventJobEnded, Words: a.EndText() + "; it returned to the queue"})
	}
	all = append(all, eventlog.Record{AtMS: job.StartedAtMS, Kind: command.EventJobStarted}, eventlog.Record{AtMS: job.FinishedAtMS, Kind: command.EventJobEnded, Words: job.EndText()})
	for _, known := range all {
		at := wireTime(known.AtMS)
		if known.AtMS == 0 || len(later) > 0 && !at.Before(later[0].Time) {
			continue
		}
		known.Job, known.Owner, known.Host = job.Number, job.Submitter, job.Host
		steps = append(steps, wire.WhyStep{Time: at, Text: known.Sentence()})
	}
	return steps
}

// jobSentence describes the present state of a job.
func (v *view) jobSentence(job *model.Job) string {
	text := job.ID() + " of " + job.Submitter
	phase := job.Phase()
	switch {
	case phase.Step == model.StepEnded:
		return text + " ended: " + job.EndText()
	case phase.Queued():
		var reasons []string
		if waiting := v.waiting(job); waiting != nil {
			for _, r := range waiting.Reasons {
				reasons = append(reasons, r.Message)
			}
		}
		return eventlog.WithReason(text+" is queued", strings.Join(reasons, "; ")) + v.claimText(job)
	}
	text += " is " + job.State.String() + " on " + cmp.Or(textfmt.DeviceRanges(job.Devices), job.Host)
	switch {
	case phase.Step == model.StepAwaitingFiles:
		text += "; it waits for its files"
	case phase.Step == model.StepStopping && (phase.Cause != model.KillPreempted || !job.Preemptible):
		return text + "; it is being stopped"
	}
	return text + v.preemptionText(job)
}

// deviceSentence describes the present state of a device.
func (v *view) deviceSentence(device *model.Device) string {
	d := v.deviceView(device)
	text := device.ID + " is " + d.Device.State
	switch {
	case d.QuarantineReason != "":
		text = device.ID + " is out of service: " + d.QuarantineReason
		if d.ReturnsByItself {
			text += returnNote(1)
		}
	case d.NotDeclared:
		text += ", because its host no longer declares it"
	case d.Device.State == model.DeviceUnknown.String():
		text += ", because there is no contact with its host"
	case d.Drain != nil:
		text += ", and gets no jobs, because its host is being drained"
	case d.Suspect != "":
		text += ", and is used only if no other device is free: " + d.Suspect
	}
	if d.UsedOutside != "" {
		text += "; it is used outside rc by " + d.UsedOutside
	}
	if d.JobID != "" {
		text += "; " + d.JobID + " of " + d.Holder + " holds it"
	}
	if d.Preemptible {
		text += ", and is preemptible"
	}
	if d.ClaimedFor != "" {
		text += "; it is kept for " + d.ClaimedFor
	}
	if a := v.Agent(device.Host); d.QuarantineReason != "" && a != nil && a.ManualClear && !a.Silent {
		text += "; its host is in contact and requires a manual return"
		if device.Lease != 0 {
			text += " after the job"
		}
		text += ": rc clear " + device.ID
	}
	return text
}
