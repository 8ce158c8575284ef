package logtext

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// maxClauses is the maximum number of events that one log line describes. Further events are
// summarized as "and 3 more changes".
const maxClauses = 4

// routineKinds are the background commands that hosts and controllers send constantly. Such a
// command is worth showing in the log only if it caused an event for which notable returns true.
var routineKinds = []command.Kind{
	command.KindLabelsReplace, command.KindSheetPut, command.KindSweep, command.KindRecover, command.KindCheckpoint,
	command.KindJobPrune, command.KindWebhooksSent, command.KindMemberPut, command.KindBackupPart, command.KindProblemSet,
	command.KindSignIn, command.KindTokenUse,
}

// notable reports whether an event is worth mentioning in the log, in addition to the description
// of the command that caused it.
func notable(r *eventlog.Record) bool {
	switch r.Kind {
	case command.EventLabels, command.EventSheets, command.EventMembers, command.EventSettings, command.EventJobQueued:
		return false
	}
	return r.Sentence() != ""
}

// OnlyRoutine reports whether a Raft log entry has only background commands (see routineKinds) and
// caused no notable event. It avoids the cost of decoding the commands' bodies.
func OnlyRoutine(entry inspect.Entry, records []*eventlog.Record) bool {
	decoded, err := command.DecodeEntry(entry.Data)
	other := func(raw []byte) bool { return !slices.Contains(routineKinds, command.KindOf(raw)) }
	return err == nil && !slices.ContainsFunc(decoded.Commands, other) && !slices.ContainsFunc(records, notable)
}

// inWords describes a log line in English. routine is true if the line is background activity that
// is not worth showing by default. records are the events that the line's command caused.
func (line logLine) inWords(records []*eventlog.Record) (text eventlog.Text, routine bool) {
	if line.cmd.Body == nil {
		return line.words, line.Routine
	}
	text, byClient := commandWords(line.cmd, records)
	clockSet, isClockSet := line.cmd.Body.(*command.ClockSet)
	onlyUptime := isClockSet && clockSet.WallMS == 0
	routine = (onlyUptime || slices.Contains(routineKinds, line.cmd.Kind)) && !slices.ContainsFunc(records, notable)
	switch line.Decision {
	case "", wire.DecisionAccepted:
	case wire.DecisionRepeated:
		text.Details += " (repeat of an earlier request; nothing changed)"
		return text, true
	default:
		text.Details += " (refused: " + strings.ReplaceAll(line.Decision, "_", " ") + ")"
		return text, routine
	}
	effects := effectWords(line.cmd.Kind, records)
	if !byClient && effects != (eventlog.Text{}) {
		return effects, routine
	}
	return text.And(effects.String()), routine
}

// effectWords describes the events that a command caused, except for those that only restate the
// command. Devices that changed in the same way share one sentence.
func effectWords(kind command.Kind, records []*eventlog.Record) (text eventlog.Text) {
	type clause struct {
		first   *eventlog.Record
		text    eventlog.Text // the event's text without device IDs, used to group similar events
		devices []string
	}
	var clauses []clause
	more := 0
	for _, r := range records {
		if !notable(r) || implied(kind, r) {
			continue
		}
		c := clause{first: r}
		if r.Job == 0 && r.Device != "" {
			c.text, c.devices = textAbout(*r, nil), []string{r.Device}
		} else {
			c.text = r.Text()
		}
		if i := slices.IndexFunc(clauses, func(other clause) bool { return other.text == c.text }); i >= 0 {
			clauses[i].devices = append(clauses[i].devices, c.devices...)
		} else if len(clauses) < maxClauses {
			clauses = append(clauses, c)
		} else {
			more++
		}
	}
	for i, c := range clauses {
		if c.devices != nil {
			c.text = textAbout(*c.first, c.devices)
		}
		if i == 0 {
			text = textInOneLine(c.text)
		} else {
			text = text.And(OneLine(c.text.String(), MaxSummary))
		}
	}
	if more > 0 {
		text = text.And("and " + textfmt.Count(more, "more change"))
	}
	return text
}

// textAbout returns the text of the device event r, with devices substituted for its own device.
func textAbout(r eventlog.Record, devices []string) eventlog.Text {
	r.Device = textfmt.DeviceRanges(devices)
	return r.Text()
}

// textInOneLine shortens a message to one line. Unlike OneLine, it limits the combined length of
// the message's two parts, the headline and the details.
func textInOneLine(t eventlog.Text) eventlog.Text {
	whole := OneLine(t.String(), MaxSummary)
	headline := OneLine(t.Headline, MaxSummary)
	return eventlog.Text{Headline: headline, Details: strings.TrimPrefix(whole, headline)}
}

// implied reports whether the event r merely restates the command that caused it, such as "kill
// requested" after a kill command. kind is the kind of that command.
func implied(kind command.Kind, r *eventlog.Record) bool {
	switch r.Kind {
	case command.EventKillRequested:
		return kind == command.KindJobKill || kind == command.KindLeaseRelease || kind == command.KindJobRequeue
	case command.EventHostDrained, command.EventHostUndrained:
		return kind == command.KindHostDrain
	case command.EventDeviceState: // it is normal for a device to become ready after its job
		ready := r.Shown != nil && r.Shown.Device.State == model.DeviceReady.String() && r.Shown.Suspect == "" && r.DeviceChange() == ""
		return ready && (kind == command.KindJobFinish || kind == command.KindHostDrain || r.OfSlot())
	}
	return false
}

// commandWords describes a command, omitting secrets. If a client requested the command, byClient
// is true and the text says who made the request.
func commandWords(cmd command.Command, records []*eventlog.Record) (text eventlog.Text, byClient bool) {
	text.Details = commandDetails(cmd.Body)
	request, claimed := requestedBy(cmd.Body, records)
	if request != "" {
		unnamed := "an administrator"
		if cmd.Caller.Role == model.RoleAgent {
			unnamed = "the host's agent"
		}
		text.Headline = cmp.Or(claimed, cmd.Caller.Name, unnamed) + " " + request
	} else {
		text.Headline = cmp.Or(reportWords(cmd.Body), "a command of the kind "+cmd.Kind.String())
	}
	if text.HasRemark() { // avoids the slow reflection in upToRemarks for most commands
		text = upToRemarks(text.UpToRemarkIn(cmd.Caller.Name), reflect.ValueOf(cmd.Body))
	}
	return textInOneLine(text), request != ""
}

// upToRemarks keeps free text out of a message's headline, the public first part that rc debug
// exports. It looks for strings in v that appear in the headline and contain a remark, such as the
// "(for bob)" in the user name "ann (for bob)". The headline is cut before the remark, and the rest
// moves to the private details.
func upToRemarks(text eventlog.Text, v reflect.Value) eventlog.Text {
	switch v.Kind() {
	case reflect.String:
		return text.UpToRemarkIn(v.String())
	case reflect.Pointer:
		return upToRemarks(text, v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			text = upToRemarks(text, v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			text = upToRemarks(text, v.Field(i))
		}
	}
	return text
}

// commandDetails returns the private part of a command's description, which follows the headline
// (who did what) from requestedBy or reportWords. Free-form text, such as a reason, must go here,
// because rc debug exports headlines.
func commandDetails(body any) (details string) {
	switch b := body.(type) {
	case *command.JobEnqueue:
		if len(b.Jobs) == 0 {
			return ""
		}
		spec := &b.Jobs[0]
		if spec.Name != "" {
			details = " (" + spec.Name + ")"
		}
		if spec.Kind != model.KindJob {
			details = eventlog.WithReason(details, spec.Note)
		}
	case *command.HostDrain:
		if !b.Off && !b.Shutdown {
			details = eventlog.WithReason("", b.Reason)
		}
	case *command.EpochBegin:
		_, details = b.Failover.ClauseParts("", 0)
	case *command.JobFinish:
		details = eventlog.WithReason("", b.Reason)
	case *command.DeviceFault:
		details = eventlog.WithReason("", b.Detail)
	}
	return details
}

// requestedBy describes a client's command as a phrase without a subject, such as "asked to stop
// j-1". who is the requester named in the command, if any. text is "" for all other commands.
func requestedBy(body any, records []*eventlog.Record) (text, who string) {
	switch b := body.(type) {
	case *command.JobEnqueue:
		if len(b.Jobs) > 0 {
			return submitWords(b, records), b.Jobs[0].Submitter
		}
	case *command.JobKill:
		if b.Array {
			return "asked to stop " + model.ArrayID(b.Job), b.By
		}
		return "asked to stop " + model.JobID(b.Job), b.By
	case *command.JobRequeue:
		return "asked to requeue " + model.JobID(b.Job), b.By
	case *command.ResultsSave:
		return "asked to save the results of " + model.JobID(b.Job), ""
	case *command.ServiceSet:
		if b.Spec.Serves != nil {
			return "set service " + b.Spec.Serves.Service, b.Spec.Submitter
		}
	case *command.ServiceStart:
		return "asked to start service " + b.Name, b.By
	case *command.ServiceStop:
		return "asked to stop service " + b.Name, b.By
	case *command.ServiceChange:
		return "changed service " + b.Name, b.By
	case *command.ServiceRemove:
		return "removed service " + b.Name, b.By
	case *command.ServiceWake:
		return "asked to wake service " + b.Name, ""
	case *command.LeaseRelease:
		return "asked to release " + model.JobID(b.Job), b.By
	case *command.LeaseExtend:
		return "asked to extend " + model.JobID(b.Job), b.By
	case *command.JobChange:
		if b.Array {
			return "asked to change " + model.ArrayID(b.Job), b.By
		}
		return "asked to change " + model.JobID(b.Job), b.By
	case *command.DeviceClear:
		return "cleared " + b.Device, ""
	case *command.DeviceRetire:
		return "retired " + cmp.Or(b.Device, "host "+b.Host), ""
	case *command.HostDrain:
		switch {
		case b.Shutdown:
			return "announced that it is shutting down", "host " + b.Host
		case b.Off:
			return "undrained " + drainTarget(b), b.By
		}
		return "drained " + drainTarget(b), b.By
	case *command.ConfigSet:
		return settingsText(b), ""
	case *command.QuotaSet:
		return quotaText(b, "removed"), ""
	case *command.GroupSet:
		names := *b
		names.SetClaim = false // an OIDC claim is free-form text, so keep it out of this public text
		return "set group " + groupTarget(&names), ""
	case *command.GroupRemove:
		return "removed group " + b.Name, ""
	case *command.IssuerSet:
		return "set issuer " + b.Issuer.Name, ""
	case *command.IssuerRemove:
		return "removed issuer " + b.Name, ""
	case *command.PersonSet:
		return "changed the sign-in of " + b.Name, ""
	case *command.TokenCreate:
		what := "token"
		if b.Join {
			what = "join code"
		}
		return fmt.Sprintf("created a %s for %s with the %s role", what, cmp.Or(b.Name, "a client"), b.Role), b.By
	case *command.TokenRevoke:
		if b.SignOut {
			return "signed out", ""
		}
		return "revoked token " + b.Target, ""
	case *command.ResultsDelete:
		if b.Purge {
			return "asked to delete the files of " + model.JobID(b.Job) + " from its hosts and the controllers", b.By
		}
		return "asked to delete the files of " + model.JobID(b.Job) + " from its hosts", b.By
	case *command.ResultsRead:
		return "asked to read the results of " + ReadTargets(b), b.By
	case *command.VolumeDelete:
		return "asked to delete a volume or its files on " + b.Host, b.By
	case *command.LeaderTransfer:
		return "transferred leadership to controller " + b.ID, ""
	case *command.CARotate:
		return "replaced the certificate authority", ""
	case *command.BackupRestore:
		return "restored a backup", ""
	}
	return "", ""
}

// submitWords describes a job submission. It includes the job IDs if records contains them.
func submitWords(b *command.JobEnqueue, records []*eventlog.Record) string {
	var jobs []uint64
	for _, r := range records {
		if r.Kind == command.EventJobQueued {
			jobs = append(jobs, r.Job)
		}
	}
	spec := &b.Jobs[0]
	noun := spec.Kind.String()
	if spec.Kind == model.KindCopy {
		noun = "file transfer"
	}
	what := "a " + noun
	switch {
	case len(jobs) == 1:
		what = noun + " " + model.JobID(jobs[0])
	case len(jobs) > 1:
		what = fmt.Sprintf("%d jobs, %s to %s", len(jobs), model.JobID(jobs[0]), model.JobID(jobs[len(jobs)-1]))
	case b.HasTemplate():
		what = "an array"
	case len(b.Jobs) > 1:
		what = textfmt.Count(len(b.Jobs), "job")
	}
	if spec.Kind == model.KindJob {
		return "submitted " + what
	}
	return "requested " + what
}

// reportWords describes a command that a host or the leader sent, as a sentence for rc raft log. It
// returns "" for the client requests that requestedBy describes.
func reportWords(body any) string {
	switch b := body.(type) {
	case *command.EpochBegin:
		cause, _ := b.Failover.ClauseParts("", 0)
		return "controller " + b.Node + " became leader" + eventlog.InGlossaryTerms(cause)
	case *command.ClockSet:
		if b.WallMS == 0 {
			return "the leader recorded its uptime"
		}
		return "the leader set the time to " + time.UnixMilli(b.WallMS).UTC().Format(time.RFC3339)
	case *command.AgentRegister:
		return "the agent on " + b.Host + " registered"
	case *command.JobStart:
		return b.Host + " reported that " + model.JobID(b.Job) + " is running"
	case *command.JobFinish:
		text := b.Host + " reported that " + model.JobID(b.Job) + " ended"
		if b.End == model.EndExited && b.ExitCode != nil {
			text += fmt.Sprintf(" with exit code %d", *b.ExitCode)
		}
		return text
	case *command.FilesReady:
		return "the files for " + model.JobID(b.Job) + " were uploaded"
	case *command.ResultsReport:
		return b.Host + " reported the upload of the results of " + model.JobID(b.Job)
	case *command.ResultsRelease:
		return b.Host + " left the last copy of the results of " + model.JobID(b.Job) + " to the controllers"
	case *command.ResultsFetched:
		return "the results of " + model.JobID(b.Job) + " were downloaded"
	case *command.ResultsEvict:
		return "the leader deleted the last copies of some results to free disk space for an unfinished job"
	case *command.DeviceFault:
		return "a fault was reported on " + b.Device
	case *command.Recover:
		return b.Host + " reported its device checks"
	case *command.LabelsReplace:
		return b.Host + " reported the labels of " + textfmt.Count(len(b.Sets), "device")
	case *command.SheetPut:
		return b.Host + " reported its notes for users"
	case *command.Sweep:
		return "the leader checked for unreachable hosts, disconnected clients and expired time limits"
	case *command.JobPrune:
		return "the leader deleted old jobs from the history"
	case *command.Checkpoint:
		return "the controllers compared their lease tables"
	case *command.WebhooksSent:
		return "the leader delivered notifications"
	case *command.ProblemSet:
		return "the leader updated a status problem for the chat webhook"
	case *command.FeatureRaise:
		return fmt.Sprintf("the leader raised the feature level to %d", b.Level)
	case *command.MemberPut:
		return "controller " + b.ID + " reported version " + b.Build
	case *command.MemberRemove:
		return "controller " + b.ID + " was removed"
	case *command.SignIn:
		return b.Name + " signed in through issuer " + b.Issuer
	case *command.TokenUse:
		return "the leader recorded which tokens were used"
	case *command.TokenExchange:
		return "a join code was exchanged for a token"
	case *command.BackupPart:
		return "part of a backup was uploaded"
	}
	return ""
}

// entryWords describes a log entry that Raft itself wrote. routine is true if the entry is not
// worth showing by default.
func entryWords(entry inspect.Entry) (text eventlog.Text, routine bool) {
	switch entry.Kind {
	case inspect.Configuration:
		text.Headline = "the controllers are now "
		part := &text.Headline
		for i, m := range entry.Members {
			if i > 0 {
				*part += ", "
			}
			*part += m.ID
			if !m.Voter {
				part = &text.Details
				*part += " (non-voter)"
			}
		}
		return textInOneLine(text), false
	case inspect.Noop:
		return eventlog.Text{Headline: fmt.Sprintf("term %d began", entry.Term)}, true
	case inspect.Barrier:
		return eventlog.Text{Headline: "the leader waited for the earlier entries"}, true
	}
	return eventlog.Text{Headline: "an entry without readable commands"}, false
}

// quotaText describes a change to a user's GPU quota or hard limit. remove is the verb to use for a
// removal: "remove" in rc audit, or "removed" in rc raft log.
func quotaText(b *command.QuotaSet, remove string) string {
	whose := b.User + "'s"
	if b.User == model.EveryUser {
		whose = "the default"
	}
	var parts []string
	switch {
	case b.KeepDevices:
	case b.Off:
		parts = append(parts, remove+" "+whose+" quota")
	default:
		parts = append(parts, "set "+whose+" quota to "+textfmt.Count(int(b.Devices), "device"))
	}
	switch {
	case b.MaxOff:
		parts = append(parts, remove+" "+whose+" hard limit")
	case b.SetMax:
		parts = append(parts, "set "+whose+" hard limit to "+textfmt.Count(int(b.Max), "device"))
	}
	return strings.Join(parts, ", and ")
}

// limitTarget returns what the audit log shows as the target of a command that changes a hard
// limit, the cap on a user's GPUs.
func limitTarget(b *command.QuotaSet) string {
	text := shown("User", reflect.ValueOf(b.User))
	switch {
	case b.KeepDevices:
	case b.Off:
		text += " devices=off"
	default:
		text += fmt.Sprintf(" devices=%d", b.Devices)
	}
	if b.MaxOff {
		return text + " max=off"
	}
	return text + fmt.Sprintf(" max=%d", b.Max)
}

// groupTarget describes a change to a user group as the group's name followed by key=value pairs.
// The lists of users and hosts come last, because long lines are truncated.
func groupTarget(b *command.GroupSet) string {
	text := b.Name
	if b.SetGuests {
		text += " guests=" + string(wire.GuestsOf(b.NoGuests))
	}
	if b.SetClaim {
		text += " claim=" + cmp.Or(b.Claim, `""`)
	}
	if len(b.Add) > 0 {
		text += " add=" + strings.Join(b.Add, ",")
	}
	if len(b.Remove) > 0 {
		text += " remove=" + strings.Join(b.Remove, ",")
	}
	if b.SetHosts {
		text += " hosts=" + cmp.Or(strings.Join(b.Hosts, ","), `""`)
	}
	if b.SetMembers {
		text += " members=" + cmp.Or(strings.Join(b.Members, ","), `""`)
	}
	return OneLine(text, MaxSummary)
}
