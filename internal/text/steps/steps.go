// Package steps contains the next steps that several rejections share, so that a command has the
// same label everywhere. A step that only one message has is written beside that message.
package steps

import "rcd/internal/text/suggest"

// Steps that list one kind of object.
var (
	ListJobs      = suggest.RC("List the jobs", "jobs")
	ListOwnJobs   = suggest.RC("List your jobs", "jobs", "--mine")
	ListDevices   = suggest.RC("List the devices", "devices")
	ListHosts     = suggest.RC("List the hosts", "hosts")
	ListServices  = suggest.RC("List the services", "service", "list")
	ListTokens    = suggest.RC("List the tokens", "token", "list")
	ListGroups    = suggest.RC("List the groups", "group")
	ListIssuers   = suggest.RC("List the issuers", "issuer")
	ListQuotas    = suggest.RC("List the quotas and limits", "quota")
	ListSettings  = suggest.RC("List the settings", "settings")
	ListUnfetched = suggest.RC("List your unfetched results", "files", "--unfetched")
)

// Steps that show the state of the cluster.
var (
	ShowQueue    = suggest.RC("Show the running and queued jobs", "ps")
	ShowStatus   = suggest.RC("Show the state of the cluster", "status")
	ShowLoad     = suggest.RC("Show the cause", "status")
	ShowReplay   = suggest.RC("Show the progress", "status")
	ShowPeers    = suggest.RC("Show the state of the controllers", "raft", "peers")
	ShowVersions = suggest.RC("Show which versions need an upgrade", "version")
)

// Steps for a caller who lacks a permission or a valid token. ShowSelf needs a valid token.
var (
	ShowSelf    = suggest.RC("Show your submitter name and role", "whoami")
	ShowLogin   = suggest.RC("Show how to log in", "login", "--help")
	SignInAgain = suggest.RC("Sign in again", "login")
)

// CheckOwnJobs follows a change whose outcome is unknown.
var CheckOwnJobs = suggest.RC("Check your jobs before you retry", "jobs", "--mine")

// ShowJob returns the step that describes a job or a hold.
func ShowJob(id string) suggest.Step { return suggest.RC("Show the job", "describe", id) }

// ListMembers returns the step that lists the jobs of an array.
func ListMembers(array string) suggest.Step { return suggest.RC("List its members", "jobs", array) }

// ListUnfetchedOf returns the step that lists a user's unfetched results. It works for that user and
// for administrators, and its output says how each of them can save the results.
func ListUnfetchedOf(user string) suggest.Step {
	return suggest.RC("List them", "files", "--unfetched", "--user", user)
}

// DeleteUnfetchedOf returns the step that deletes the results in that list, after a confirmation.
func DeleteUnfetchedOf(user string) suggest.Step {
	return suggest.RC("Delete them", "files", "--unfetched", "--user", user, "--delete")
}
