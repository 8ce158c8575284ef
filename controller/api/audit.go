package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/journal"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// audit lists the changes that clients requested, from the local log and the records of the lease table.
func (s *server) audit(w http.ResponseWriter, r *http.Request, _ auth.Identity) error {
	q := queryOf(r)
	index, who := uint64(q.int("index", 0, math.MaxInt64, 0)), q.Get("who")
	since, err := parseSince(q.Get("since"), time.Now())
	if err = cmp.Or(q.err, err); err != nil {
		return err
	}
	walk, err := s.newLogWalk()
	if err != nil {
		return err
	}
	if walk.raft.Last == 0 && walk.applied == 0 {
		return s.notInCluster(r.Context(), "no log to show")
	}
	out := wire.Audit{Node: s.NodeID, First: walk.earliest(walk.raft.First), From: firstTime(r.Context(), *walk)}
	search := journal.Query{First: max(index, 1), Last: walk.applied, SinceMS: unixMS(since), Words: []journal.Word{journal.AnyChange}}
	if who != "" {
		search.Words = []journal.Word{journal.Value(who)}
	}
	searched := 0
	for entry := range walk.entries(r.Context(), search, walk.fromRaft(LogFilter{})) {
		if searched == maxEntries || len(out.Changes) >= maxEntries {
			break
		}
		searched++
		for i, line := range entry.Lines {
			if line.Change != nil && (who == "" || line.Change.Who == who) {
				change := wire.Change(*line.Change)
				change.Index, change.Position = entry.Index, i
				change.Time, change.Action = entry.Time, line.Kind
				change.Transfer = line.Transfer
				out.Changes = append(out.Changes, change)
			}
		}
	}
	if walk.err != nil {
		return walk.err
	}
	out.Next = walk.rest.First
	out.Gaps = slices.DeleteFunc(walk.gaps, func(g wire.LogGap) bool { return g.OnlyEffects })
	out.Changes = withRecords(out.Changes, auth.Table(s.Access), recordFilter{index: index, next: out.Next, since: since, who: who})
	out.More = out.Next > index && out.Next <= walk.applied
	return s.send(w, reply{status: http.StatusOK, body: out, leader: s.backend.Leader().ID})
}

// firstTime returns the time of the oldest entry, or "". It uses up its copy of the walk.
func firstTime(ctx context.Context, walk logWalk) string {
	timed := journal.Query{First: 1, Last: walk.raft.Last, SinceMS: 1} // the first entry of a cluster has no time
	for entry := range walk.entries(ctx, timed, walk.fromRaft(LogFilter{})) {
		return entry.Time
	}
	return ""
}

// parseSince returns the time that a duration before now, a time in RFC 3339 or a date in UTC means, or
// the zero time for "".
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := typed.DurationNotTime(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	} else if _, isClock := typed.Clock(text, now); isClock {
		return time.Time{}, badRequest("since is %q, which is ambiguous without a date and time zone; use a time such as 2026-03-01T12:00:00Z, or a duration such as 2h", text)
	} else if errors.Is(err, typed.ErrAmbiguous) {
		return time.Time{}, badRequest("since: %v", err)
	}
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return day, nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, badRequest("since is %q; use a duration such as 2h or 7d, or a time such as 2026-03-01T12:00:00Z", text)
	}
	return at, nil
}

// change describes the command of a client for the audit list. records are its events, if they are known.
func (line logLine) change(table *fsm.View, records []*eventlog.Record) *journal.Change {
	decision := line.Decision
	if job := line.submittedJob(records); job != 0 { // saves the search in a large table
		change := changeOf(line.cmd, line.Index, line.Position, time.Time{}, decision)
		change.Target = model.JobID(job)
		change.Text = changeText(line.cmd.Body, change.Target)
		return (*journal.Change)(&change)
	}
	request := table.RequestFor(line.cmd.Request.Scope, line.cmd.Request.ID)
	switch {
	case decision == "" && request != nil:
		decision = wire.DecisionRequestAccepted
	case decision == "":
		decision = wire.DecisionUnknown
	}
	change := changeOf(line.cmd, line.Index, line.Position, time.Time{}, decision)
	if line.cmd.Kind == command.KindJobEnqueue && request != nil && created[decision] {
		change.Target = jobNames(request)
		change.Text = changeText(line.cmd.Body, change.Target)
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

// changeOf describes the command at a position of a log entry.
func changeOf(cmd command.Command, index uint64, position int, at time.Time, decision string) wire.Change {
	_, id, _ := strings.Cut(cmd.Request.ID, ":") // without the prefix of this package
	target, claimed := targetOf(cmd)
	change := wire.Change{
		Index: index, Position: position, Time: logTime(at),
		Who: cmd.Caller.Name, Role: cmd.Caller.Role.String(), Address: cmd.Caller.Address,
		RequestID: id, Action: cmd.Kind.String(), Target: target, Decision: decision, ByJob: auth.JobInScope(cmd.Request.Scope),
		Text: changeText(cmd.Body, ""),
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
		return oneLine(target, maxShownText), oneLine(claimed, maxShownText)
	}
	if b, ok := cmd.Body.(*command.ServiceSet); ok && b.Spec.Serves != nil {
		return oneLine(b.Spec.Serves.Service, maxShownText), oneLine(b.Spec.Submitter, maxShownText)
	}
	if b, ok := cmd.Body.(*command.ConfigSet); ok {
		var settings []string
		for _, s := range b.Settings {
			settings = append(settings, fmt.Sprintf("%s=%d", s.Name, s.Value))
		}
		return oneLine(strings.Join(settings, " "), maxSummary), ""
	}
	if b, ok := cmd.Body.(*command.SignIn); ok {
		return b.Issuer, ""
	}
	if b, ok := cmd.Body.(*command.IssuerSet); ok {
		i := b.Issuer
		return oneLine(fmt.Sprintf("%s %s require=%s fixed_names=%t", i.Name, i.URL, strings.Join(i.Require, ","), i.FixedNames), maxSummary), ""
	}
	// Volume paths are private, but only administrators can read the audit log.
	if b, ok := cmd.Body.(*command.VolumeDelete); ok {
		return oneLine(b.Host+" dir="+b.Dir+" account="+b.Account, maxSummary), oneLine(b.By, maxShownText)
	}
	if b, ok := cmd.Body.(*command.ResultsRead); ok {
		return oneLine(readTargets(b), maxSummary), oneLine(b.By, maxShownText)
	}
	if b, ok := cmd.Body.(*command.GroupSet); ok {
		return groupTarget(b), ""
	}
	if b, ok := cmd.Body.(*command.QuotaSet); ok && (b.SetMax || b.MaxOff) {
		return oneLine(limitTarget(b), maxSummary), ""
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
	return oneLine(target, maxSummary), oneLine(claimed, maxShownText)
}

// targetName matches the name of the field that identifies the target of a command.
var targetName = regexp.MustCompile("^(job|device|host|target|id|name|user)=")
