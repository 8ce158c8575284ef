package web

import (
	"slices"
	"strings"

	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// The API decides what a person may do. This file only keeps pages from offering what it would refuse.

// admin reports whether the person may change everything.
func (v *visit) admin() bool { return v.me.Role == model.RoleAdmin.String() }

// readOnly reports whether the person may change nothing.
func (v *visit) readOnly() bool { return !v.admin() && v.me.Role != model.RoleClient.String() }

// mine reports whether the person may change a job.
func (v *visit) mine(j *wire.Job) bool {
	return v.admin() || (!v.readOnly() && v.name != "" && v.name == j.Submitter)
}

// ownsBy is owns with the evidence of the job's log, which may be nil. A token without a name owns only
// the jobs that were submitted with it, and a job does not show which token that was.
func (v *visit) ownsBy(j *wire.Job, log *outputPanel) bool {
	ofOtherToken := v.name == "" && log != nil && log.Private
	return v.owns(j) && !ofOtherToken
}

// whyNoStop returns why a page has no button that stops a job or array, or "" if it has one.
func (v *visit) whyNoStop(j *wire.Job) string {
	switch {
	case v.readOnly():
		return "A token with the " + v.me.Role + " role cannot stop it."
	case !v.mine(j) && v.name == "":
		return "Your token has no name, so you cannot stop it here."
	case !v.mine(j):
		return "Only " + j.Submitter + " or an administrator can stop it."
	case v.stale:
		return "It cannot be stopped until the controllers have a leader."
	}
	return ""
}

// These are the first words of commands of rc.
var (
	adminCommands = []string{
		"audit", "ca rotate", "clear", "debug", "drain", "group rm", "group set", "issuer bind", "issuer people", "issuer rm", "issuer set",
		"issuer unblock", "quota set", "quota unset", "raft remove", "raft snapshot", "raft transfer", "retire", "token", "undrain",
	}
	readingCommands = []string{
		"ca", "describe", "devices", "group", "hosts", "issuer", "jobs", "logs", "ps", "quota", "raft", "service list", "service show",
		"settings", "status", "usage", "version", "wait", "whoami", "why",
	}
)

// mayRun reports whether the person's role permits a command. Programs other than rc are for operators.
func (v *visit) mayRun(command string) bool {
	args, isRC := strings.CutPrefix(command, "rc ")
	begins := func(words string) bool { return strings.HasPrefix(args+" ", words+" ") }
	changesSetting := begins("settings") && len(strings.Fields(args)) > 2
	if !isRC || changesSetting || slices.ContainsFunc(adminCommands, begins) {
		return v.admin()
	}
	return !v.readOnly() || slices.ContainsFunc(readingCommands, begins)
}

// runnable returns the steps that are only advice, or have a command that the person may run.
func (v *visit) runnable(steps []suggest.Step) []suggest.Step {
	return slices.DeleteFunc(slices.Clone(steps), func(s suggest.Step) bool { return len(s.Args) > 0 && !v.mayRun(s.Command()) })
}
