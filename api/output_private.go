package api

import (
	"rcd/fsm/command"
	"rcd/model"
)

// private reports whether only the owner of a job may read its output. Terminals, pipes and copies
// carry typed secrets and files, and a command inside a hold or a job has the access of its owner. The
// lease table does not record whether rc exec or rc run --in has submitted such a command. The output of a
// service can contain the requests of its callers.
func private(job *model.Job) bool {
	return job.Stdio.Attached() || job.Typed || job.Kind == model.KindCopy || job.Hold != 0 || job.Serves != nil
}

// mayRead reports whether a caller can read the output of a job of another user.
func (v *view) mayRead(who Identity, job *model.Job) bool {
	switch {
	case private(job):
		return false
	case !v.Settings().PrivateOutput:
		return true
	}
	// A name that is only claimed, and that of a token for viewers or hosts, is no account.
	return who.Scope == model.UserScope(who.Name) && v.ShareGroup(who.Name, job.Account())
}

// checkStream refuses a caller who may not read the output of a job or, with writes, send its input.
// Every route to either calls it. Unlike checkOwner, it makes no exception for administrators, because
// input runs in the account of the owner. Without a submitter, the token alone decides.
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
