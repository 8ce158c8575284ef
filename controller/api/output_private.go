package api

import (
	"context"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// ownerOnly reports whether only a job's owner may read its logs. That is the case for:
//   - terminals, pipes and file transfers, which carry typed secrets and file contents;
//   - commands run inside another job or an interactive GPU reservation (job.Hold), because they run
//     with the owner's access, and the cluster cannot tell rc exec from rc run --in;
//   - services, whose logs can contain their callers' requests.
func ownerOnly(job *model.Job) bool {
	return job.Stdio.Attached() || job.Typed || job.Kind == model.KindCopy || job.Hold != 0 || job.Serves != nil
}

// mayRead reports whether the caller may read the logs of another user's job.
func (v *view) mayRead(who auth.Identity, job *model.Job) bool {
	switch {
	case ownerOnly(job):
		return false
	case !v.Settings().PrivateOutput:
		return true
	}
	return hasPersonalToken(who) && v.ShareGroup(who.Name, job.Account())
}

// hasPersonalToken reports whether the caller's token proves their user name. A name that the client
// declared does not count, nor does the name of a viewer or host token.
func hasPersonalToken(who auth.Identity) bool { return who.Scope == model.UserScope(who.Name) }

// checkStream returns an error if the caller may not read a job's logs or, if writes is true, send
// input to the job. Every route that does either calls it. Unlike checkOwner, it does not exempt
// administrators, because input runs under the owner's account. submitter is the user name that the
// client declared; if it is empty, ownership is decided by the token alone.
func (v *view) checkStream(who auth.Identity, job *model.Job, submitter string, writes bool) error {
	if job.OwnedBy(who.Scope, submitterOf(who, submitter)) {
		return nil
	}
	if !writes && v.mayRead(who, job) {
		return nil
	}
	action, allowed, next := "read its output", "its owner", suggest.Text("ask them for it")
	if writes {
		action, next = "send input to it", suggest.Text("an administrator can stop it").With(suggest.RC("Stop it", "kill", job.ID()))
	}
	switch {
	case who.Scope == job.Identity:
		next = suggest.Text("if that is you, use --as " + job.Submitter)
	case job.Account() == "":
		next = suggest.Text("if that is you, use the token that submitted it")
	}
	if !writes && !ownerOnly(job) {
		allowed, next = sharingAdvice(who, job, next)
	}
	return refuse(string(command.NotJobOwner), "job %s belongs to %s, and only %s can %s; %s", job.ID(), job.Submitter, allowed, action, next.Text).
		with(suggest.Steps(steps.ShowSelf).With(next.Steps...).Steps...)
}

// sharingAdvice returns who can read logs that private_output restricts, and next with the command
// that would admit the caller. A group works only if both users have personal tokens.
func sharingAdvice(who auth.Identity, job *model.Job, next suggest.Message) (allowed string, advice suggest.Message) {
	if !hasPersonalToken(who) || job.Account() == "" {
		return "its owner", next.Within("", ", or an administrator can open all logs, with any credentials in them, to everyone").
			With(suggest.RC("Expose all logs and their credentials", "settings", "private_output", "0"))
	}
	users := []string{job.Account(), who.Name}
	slices.Sort(users)
	return "its owner and those who share a group with them", next.Within("", ", or an administrator can let you read each other's logs").
		With(suggest.RC("Create a group for both", "group", "set", groupNameFor(users), "--members", strings.Join(users, ",")))
}

// groupNameFor returns a valid group name that is specific to these users, so that a pasted command
// changes no group of other users.
func groupNameFor(users []string) string {
	all := strings.Join(users, " ")
	if plainNames.MatchString(all) {
		return "logs-" + strings.Join(users, "-")
	}
	return fmt.Sprintf("logs-%08x", crc32.ChecksumIEEE([]byte(all)))
}

// plainNames matches two user names that fit into a group name, and contain no hyphen.
var plainNames = regexp.MustCompile(`^[\w.]{1,29} [\w.]{1,29}$`)

// whileAllowed is a stream of another user's logs. It fails once the reader loses access, because
// the owner typed into the job's terminal, or because a group or private_output changed.
type whileAllowed struct {
	relay.Source
	server *server
	reader auth.Identity
	job    *model.Job
}

// sourceFor opens a job's logs for the caller who. Unlike the stream from s.source, the returned
// stream contains nothing that the job writes after the caller loses access.
func (s *server) sourceFor(ctx context.Context, who auth.Identity, want output) (relay.Source, error) {
	source, err := s.source(ctx, want)
	if err != nil || want.job.State.Terminal() || want.job.OwnedBy(who.Scope, submitterOf(who, "")) {
		return source, err
	}
	return whileAllowed{source, s, who, want.job}, nil
}

// Next returns the next record, or an error if the reader has lost access.
func (w whileAllowed) Next(ctx context.Context) (relay.Record, error) {
	record, err := w.Source.Next(ctx)
	if err != nil {
		return nil, err
	}
	v, err := w.server.viewOnce(context.WithoutCancel(ctx), ReadOptions{Stale: true})
	if err != nil {
		return nil, err
	}
	if row := v.Job(w.job.Number); row == nil || !v.mayRead(w.reader, row) {
		return nil, &wire.StreamError{Code: string(command.NotJobOwner),
			Message: "the output of job " + w.job.ID() + " has become private; ask " + w.job.Submitter + " for it"}
	}
	return record, nil
}
