package api

import (
	"rcd/fsm/command"
	"rcd/model"
)

// private reports whether only a job's owner may read its logs. That is the case for:
//   - terminals, pipes and file transfers, which carry typed secrets and file contents;
//   - commands run inside another job or an interactive GPU reservation (job.Hold), because they run
//     with the owner's access, and the cluster cannot tell rc exec from rc run --in;
//   - services, whose logs can contain their callers' requests.
func private(job *model.Job) bool {
	return job.Stdio.Attached() || job.Typed || job.Kind == model.KindCopy || job.Hold != 0 || job.Serves != nil
}

// mayRead reports whether the caller may read the logs of another user's job.
func (v *view) mayRead(who Identity, job *model.Job) bool {
	switch {
	case private(job):
		return false
	case !v.Settings().PrivateOutput:
		return true
	}
	// With the private_output setting, the caller must share a group with the job's owner. Only a
	// personal token proves the caller's user name: a name that the client declared does not count,
	// nor does the name of a viewer or host token.
	return who.Scope == model.UserScope(who.Name) && v.ShareGroup(who.Name, job.Account())
}

// checkStream returns an error if the caller may not read a job's logs or, if writes is true, send
// input to the job. Every route that does either calls it. Unlike checkOwner, it does not exempt
// administrators, because input runs under the owner's account. submitter is the user name that the
// client declared; if it is empty, ownership is decided by the token alone.
func (v *view) checkStream(who Identity, job *model.Job, submitter string, writes bool) error {
	if job.OwnedBy(who.Scope, submitterOf(who, submitter)) {
		return nil
	}
	if !writes && v.mayRead(who, job) {
		return nil
	}
	action, next := "read its output", "ask them for it"
	if writes {
		action, next = "send input to it", "an administrator can stop it: rc kill "+job.ID()
	}
	switch {
	case who.Scope == job.Identity:
		next = "if that is you, use --as " + job.Submitter
	case job.Account() == "":
		next = "if that is you, use the token that submitted it"
	}
	allowed := "its owner"
	if !writes && !private(job) {
		allowed, action = "its owner and those who share a group with them", action+" (setting private_output)"
	}
	return refuse(string(command.NotJobOwner), "job %s belongs to %s, and only %s can %s; %s", job.ID(), job.Submitter, allowed, action, next)
}
