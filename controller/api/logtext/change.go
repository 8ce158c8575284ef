package logtext

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/journal"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// change describes the command of a client for the audit list. records are its events, if they are known.
func (line logLine) change(table *fsm.View, records []*eventlog.Record) *journal.Change {
	decision := line.Decision
	if job := line.submittedJob(records); job != 0 { // saves the search in a large table
		change := ChangeOf(line.cmd, line.Index, line.Position, time.Time{}, decision)
		change.Target = model.JobID(job)
		change.Text = ChangeText(line.cmd.Body, change.Target)
		return (*journal.Change)(&change)
	}
	request := table.RequestFor(line.cmd.Request.Scope, line.cmd.Request.ID)
	switch {
	case decision == "" && request != nil:
		decision = wire.DecisionRequestAccepted
	case decision == "":
		decision = wire.DecisionUnknown
	}
	change := ChangeOf(line.cmd, line.Index, line.Position, time.Time{}, decision)
	if line.cmd.Kind == command.KindJobEnqueue && request != nil && created[decision] {
		change.Target = jobNames(request)
		change.Text = ChangeText(line.cmd.Body, change.Target)
	}
	return (*journal.Change)(&change)
}

// submittedJob returns the job that the table has stored for the request of an accepted submit, if the only
// event of the command shows it. Otherwise it returns 0.
func (line logLine) submittedJob(records []*eventlog.Record) uint64 {
	b, ok := line.cmd.Body.(*command.JobEnqueue)
	if !ok || b.HasTemplate() || line.cmd.Request.ID == "" || line.Decision != wire.DecisionAccepted {
		return 0
	}
	if len(records) != 1 || records[0].Kind != command.EventJobQueued {
		return 0
	}
	return records[0].Job
}

// ChangeOf describes the command at a position of a log entry.
func ChangeOf(cmd command.Command, index uint64, position int, at time.Time, decision string) wire.Change {
	_, id, _ := strings.Cut(cmd.Request.ID, ":") // without the prefix of this package
	target, claimed := targetOf(cmd)
	change := wire.Change{
		Index: index, Position: position, Time: logTime(at),
		Who: cmd.Caller.Name, Role: cmd.Caller.Role.String(), Address: cmd.Caller.Address,
		RequestID: id, Action: cmd.Kind.String(), Target: target, Decision: decision, ByJob: auth.JobInScope(cmd.Request.Scope),
		Text: ChangeText(cmd.Body, ""),
	}
	if b, ok := cmd.Body.(*command.JobEnqueue); ok && len(b.Jobs) > 0 {
		change.JobKind = b.Jobs[0].Kind.String()
	}
	if b, ok := cmd.Body.(*command.HostDrain); ok && cmd.Caller == (command.Caller{Role: model.RoleAgent}) && claimed == "" {
		// The host shut down, or its agent did not say which user requested the drain.
		change.Who = b.Host
	}
	if change.Who == "" {
		change.Who, change.Claimed = claimed, claimed != ""
	}
	return change
}

// created contains the decisions after which the jobs of a request exist.
var created = map[string]bool{
	wire.DecisionAccepted: true, wire.DecisionRepeated: true, wire.DecisionRequestAccepted: true, string(command.NotPlaced): true,
}

// jobNames names the jobs of one request, which have consecutive numbers.
func jobNames(request *model.Request) string {
	if request.Array != 0 {
		return model.ArrayID(request.Array)
	}
	jobs := request.Jobs
	if len(jobs) == 0 { // the ID was used again, for another kind of request
		return ""
	}
	if len(jobs) == 1 {
		return model.JobID(jobs[0])
	}
	return fmt.Sprintf("%s to %s", model.JobID(jobs[0]), model.JobID(jobs[len(jobs)-1]))
}

// targetOf returns what a command changes, without secrets, and the name that its request claimed.
func targetOf(cmd command.Command) (target, claimed string) {
	if b, ok := cmd.Body.(*command.JobEnqueue); ok && len(b.Jobs) > 0 {
		target, claimed = cmp.Or(b.Jobs[0].Pinned, b.Jobs[0].Selector), b.Jobs[0].Submitter
		return OneLine(target, MaxShownText), OneLine(claimed, MaxShownText)
	}
	if b, ok := cmd.Body.(*command.ServiceSet); ok && b.Spec.Serves != nil {
		return OneLine(b.Spec.Serves.Service, MaxShownText), OneLine(b.Spec.Submitter, MaxShownText)
	}
	if b, ok := cmd.Body.(*command.ConfigSet); ok {
		var settings []string
		for _, s := range b.Settings {
			settings = append(settings, fmt.Sprintf("%s=%d", s.Name, s.Value))
		}
		return OneLine(strings.Join(settings, " "), MaxSummary), ""
	}
	if b, ok := cmd.Body.(*command.SignIn); ok {
		return b.Issuer, ""
	}
	if b, ok := cmd.Body.(*command.IssuerSet); ok {
		i := b.Issuer
		return OneLine(fmt.Sprintf("%s %s require=%s fixed_names=%t", i.Name, i.URL, strings.Join(i.Require, ","), i.FixedNames), MaxSummary), ""
	}
	// Volume paths are private, but only administrators can read the audit log.
	if b, ok := cmd.Body.(*command.VolumeDelete); ok {
		return OneLine(b.Host+" dir="+b.Dir+" account="+b.Account, MaxSummary), OneLine(b.By, MaxShownText)
	}
	if b, ok := cmd.Body.(*command.ResultsRead); ok {
		return OneLine(ReadTargets(b), MaxSummary), OneLine(b.By, MaxShownText)
	}
	if b, ok := cmd.Body.(*command.GroupSet); ok {
		return groupTarget(b), ""
	}
	if b, ok := cmd.Body.(*command.QuotaSet); ok && (b.SetMax || b.MaxOff) {
		return OneLine(limitTarget(b), MaxSummary), ""
	}
	body := reflect.New(reflect.TypeOf(cmd.Body).Elem()).Elem()
	body.Set(reflect.ValueOf(cmd.Body).Elem())
	if by := body.FieldByName("By"); by.IsValid() {
		claimed = by.String()
	}
	for _, name := range []string{"By", "Admin", "Detached", "Hash", "Code", "FromJob", "Subject"} {
		if field := body.FieldByName(name); field.IsValid() {
			field.SetZero()
		}
	}
	target = targetName.ReplaceAllString(shownFields(body), "")
	return OneLine(target, MaxSummary), OneLine(claimed, MaxShownText)
}

// targetName matches the name of the field that identifies the target of a command.
var targetName = regexp.MustCompile("^(job|device|host|target|id|name|user)=")

// ReadTargets names the arrays and jobs whose results were read.
func ReadTargets(b *command.ResultsRead) string {
	var ids []string
	for _, number := range b.Arrays {
		ids = append(ids, model.ArrayID(number))
	}
	for _, number := range b.Jobs {
		ids = append(ids, model.JobID(number))
	}
	return strings.Join(ids, ", ")
}
