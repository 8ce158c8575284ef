package logtext

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// ChangeText describes the command body for rc audit (wire.Change.Text), or returns "" for a
// command that clients cannot request. The text is imperative ("kill j-1"), so it also fits a
// rejected request. jobs lists the IDs of the jobs that a submission created, or is "". The text
// omits secrets, even though only administrators can read it.
func ChangeText(body any, jobs string) string {
	if b, ok := body.(*command.JobEnqueue); ok && len(b.Jobs) > 0 {
		return OneLine(submissionText(b, jobs), MaxSummary)
	}
	return OneLine(cmp.Or(jobChangeText(body), serviceChangeText(body), hostChangeText(body), accessChangeText(body), clusterChangeText(body)), MaxSummary)
}

func submissionText(b *command.JobEnqueue, jobs string) string {
	spec := &b.Jobs[0]
	verb, noun := "submit ", "job"
	switch spec.Kind {
	case model.KindHold:
		verb, noun = "request ", "hold"
	case model.KindCopy:
		verb, noun = "request ", "file transfer"
	}
	switch {
	case jobs != "" && spec.Kind == model.KindJob:
		return verb + jobs
	case jobs != "":
		return verb + noun + " " + jobs
	case b.HasTemplate():
		noun = "a job array"
	case len(b.Jobs) > 1:
		noun = textfmt.Count(len(b.Jobs), noun)
	default:
		noun = "a " + noun
	}
	switch {
	case spec.Pinned != "":
		noun += " on " + spec.Pinned
	case spec.Selector != "":
		noun += fmt.Sprintf(" with the selector %q", spec.Selector)
	}
	return verb + noun
}

func jobChangeText(body any) string {
	switch b := body.(type) {
	case *command.JobKill:
		verb := "kill "
		if b.Interrupt {
			verb = "interrupt "
		}
		return eventlog.WithReason(verb+jobOrArrayID(b.Job, b.Array), b.Reason)
	case *command.JobRequeue:
		return "requeue " + model.JobID(b.Job)
	case *command.JobChange:
		return eventlog.WithReason("change "+jobOrArrayID(b.Job, b.Array), changedOptions(b))
	case *command.LeaseExtend:
		if b.KeepLimit {
			return "reset the idle timer of " + model.JobID(b.Job)
		}
		return "extend " + model.JobID(b.Job) + " to " + model.Seconds(b.MaxRuntimeS)
	case *command.LeaseRelease:
		return "release " + model.JobID(b.Job) + textIf(b.Force, " with --force")
	case *command.FilesReady:
		return "finish uploading the files for " + model.JobID(b.Job)
	case *command.ResultsSave:
		return "save the results of " + model.JobID(b.Job)
	case *command.ResultsReport:
		return "report the upload of the results of " + model.JobID(b.Job)
	case *command.ResultsRelease:
		return "leave the last copy of the results of " + model.JobID(b.Job) + " to the controllers"
	case *command.ResultsRead:
		return "read the results of " + ReadTargets(b)
	case *command.ResultsDelete:
		if b.Purge {
			return "delete the files of " + model.JobID(b.Job) + " from its hosts and the controllers"
		}
		return "attempt to delete the files of " + model.JobID(b.Job) + " from its hosts" // a host can refuse
	}
	return ""
}

func jobOrArrayID(number uint64, array bool) string {
	if array {
		return model.ArrayID(number)
	}
	return model.JobID(number)
}

func changedOptions(b *command.JobChange) string {
	var parts []string
	if b.MaxRuntimeS != nil && *b.MaxRuntimeS == 0 {
		parts = append(parts, "remove the time limit")
	} else if b.MaxRuntimeS != nil {
		parts = append(parts, "set the time limit to "+model.Seconds(*b.MaxRuntimeS))
	}
	if b.Priority != nil {
		parts = append(parts, fmt.Sprint("set the priority to ", *b.Priority))
	}
	if b.Name != nil {
		parts = append(parts, fmt.Sprintf("set the name to %q", *b.Name))
	}
	return clauses(append(parts,
		textIf(b.SetAtOnce && b.AtOnce > 0, "run at most "+textfmt.Count(int(b.AtOnce), "job")+" concurrently"),
		textIf(b.SetAtOnce && b.AtOnce == 0, "remove the concurrency limit"),
		textIf(b.NoResults, "run without stored results"),
		textIf(b.StopWaiting, "stop waiting for files or an unreachable host"),
		textIf(b.Typed, "make the logs private after keyboard input"))...)
}

func serviceChangeText(body any) string {
	switch b := body.(type) {
	case *command.ServiceSet:
		if b.Spec.Serves != nil {
			return "set service " + b.Spec.Serves.Service
		}
	case *command.ServiceStart:
		return "start service " + b.Name
	case *command.ServiceStop:
		return eventlog.WithReason("stop service "+b.Name, b.Reason)
	case *command.ServiceWake:
		return "wake service " + b.Name
	case *command.ServiceRemove:
		return "remove service " + b.Name
	case *command.ServiceChange:
		return eventlog.WithReason("change service "+b.Name, clauses(
			textIf(b.SetShare, "share with "+namesOr(b.Share, "nobody")),
			textIf(b.SetYieldAfter && b.YieldAfterMS != 0, "yield its GPUs after being idle for "+inSeconds(b.YieldAfterMS)),
			textIf(b.SetYieldAfter && b.YieldAfterMS == 0, "never yield its GPUs")))
	}
	return ""
}

func hostChangeText(body any) string {
	switch b := body.(type) {
	case *command.DeviceClear:
		return "return " + b.Device + " to service"
	case *command.DeviceFault:
		return eventlog.WithReason("report a fault on "+b.Device, b.Detail)
	case *command.DeviceRetire:
		return "retire " + cmp.Or(b.Device, "host "+b.Host)
	case *command.VolumeDelete: // recorded before the host accepts or refuses
		if b.Account == "" {
			return fmt.Sprintf("attempt to delete files in a volume on host %s: %q", b.Host, b.Dir)
		}
		return "attempt to delete volume " + b.Dir + " on host " + b.Host
	case *command.HostDrain:
		text := "drain " + drainTarget(b)
		switch {
		case b.Off:
			return "undrain " + drainTarget(b)
		case b.Shutdown:
			return text + " for a shutdown"
		case b.DeadlineMS != nil && *b.DeadlineMS == 0:
			text += " and stop its jobs immediately"
		case b.DeadlineMS != nil:
			text += " and stop its jobs after " + inSeconds(*b.DeadlineMS)
		}
		return eventlog.WithReason(text, b.Reason)
	}
	return ""
}

func drainTarget(b *command.HostDrain) string {
	if b.Rack != "" {
		return "rack " + b.Rack
	}
	return "host " + b.Host
}

func accessChangeText(body any) string {
	switch b := body.(type) {
	case *command.TokenCreate:
		what := "a token"
		if b.Join {
			what = "a join code"
		}
		return "create " + what + textIf(b.Name != "", " for "+b.Name) + " with the " + b.Role.String() + " role" +
			textIf(b.TTLMS != 0, " and a token lifetime of "+inSeconds(b.TTLMS)) + textIf(b.SameUser, ", confirmed as the same user")
	case *command.TokenExchange:
		return "use a join code"
	case *command.TokenRevoke:
		if b.SignOut {
			return "sign out"
		}
		return "revoke token " + b.Target
	case *command.SignIn:
		return "sign in through issuer " + b.Issuer
	case *command.IssuerSet:
		i := b.Issuer
		return "set issuer " + i.Name + " to " + clauses(i.URL,
			textIf(len(i.Require) > 0, "requiring "+strings.Join(i.Require, " and ")), textIf(i.FixedNames, "with fixed names"))
	case *command.IssuerRemove:
		return "remove issuer " + b.Name
	case *command.PersonSet:
		return eventlog.WithReason("change the sign-in of "+b.Name, clauses(
			textIf(b.Issuer != "", "bind the name to an identity at issuer "+b.Issuer), textIf(b.Replace, "replace any earlier binding"),
			textIf(b.Vouch, "vouch for the name"), textIf(b.Unblock, "unblock the user"), textIf(b.SameUser, "confirmed as the same user")))
	case *command.GroupRemove:
		return "remove group " + b.Name
	case *command.GroupSet: // put the longest lists last, because long lines are truncated
		return eventlog.WithReason("set group "+b.Name, strings.Join(nonEmpty(
			textIf(b.SetGuests && b.NoGuests, "admit no guests"), textIf(b.SetGuests && !b.NoGuests, "admit guests"),
			textIf(b.SetClaim && b.Claim != "", "follow the claim "+b.Claim), textIf(b.SetClaim && b.Claim == "", "follow no claim"),
			textIf(len(b.Add) > 0, "add "+namesOr(b.Add, "")), textIf(len(b.Remove) > 0, "remove "+namesOr(b.Remove, "")),
			textIf(b.SetHosts, "set the hosts to "+namesOr(b.Hosts, "none")),
			textIf(b.SetMembers, "set the members to "+namesOr(b.Members, "none"))), "; "))
	}
	return ""
}

func clusterChangeText(body any) string {
	switch b := body.(type) {
	case *command.ConfigSet:
		return settingsText(b)
	case *command.QuotaSet:
		return quotaText(b, "remove")
	case *command.MemberPut:
		return "add controller " + b.ID
	case *command.MemberRemove:
		return "remove controller " + b.ID
	case *command.LeaderTransfer:
		return "transfer leadership to controller " + b.ID
	case *command.CARotate:
		return "replace the cluster secret and certificate authority"
	case *command.BackupRestore:
		return "restore a backup" + textIf(b.Lost != "", " of lost cluster "+b.Lost) + textIf(b.Queue, ", including its queued jobs")
	}
	return ""
}

func settingsText(b *command.ConfigSet) string {
	var settings []string
	for _, s := range b.Settings {
		settings = append(settings, fmt.Sprintf("%s to %d", s.Name, s.Value))
	}
	return "set " + strings.Join(settings, ", ")
}

func textIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func nonEmpty(parts ...string) []string {
	return slices.DeleteFunc(parts, func(part string) bool { return part == "" })
}

// clauses joins the nonempty parts with commas.
func clauses(parts ...string) string { return strings.Join(nonEmpty(parts...), ", ") }

func namesOr(names []string, none string) string { return cmp.Or(strings.Join(names, ", "), none) }

// inSeconds formats a duration in milliseconds, rounded up to seconds.
func inSeconds(ms int64) string { return model.Seconds((ms + 999) / 1000) }
