package admin

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/model"
	"rcd/wire"
)

// changeWords maps the action of a wire.Change to a phrase, for changes that have no Text. An
// action that is not listed here is shown unchanged.
var changeWords = map[string]string{
	"job.enqueue": "submit", "job.kill": "kill", "job.requeue": "requeue", "job.change": "change", "lease.extend": "extend", "lease.release": "release",
	"device.clear": "clear", "device.fault": "report a fault on", "device.retire": "retire", "host.drain": "drain",
	"token.create": "create token", "token.exchange": "use join code", "token.revoke": "revoke token",
	"config.set": "set", "member.put": "add controller", "member.remove": "remove controller", "ca.rotate": "replace CA",
	"quota.set": "set quota", "group.set": "set group", "group.remove": "remove group",
	"backup.restore": "restore backup", "files.ready": "finish uploading the files for", "results.save": "save the results of",
	"results.delete": "delete the files of",
	"issuer.set":     "set issuer", "issuer.remove": "remove issuer", "person.set": "change the sign-in of", "token.sign-in": "sign in through issuer",
}

// submitWords describes the submits that users do not know as such, by the kind of their job.
var submitWords = map[string]string{"hold": "request hold", "copy": "request file transfer"}

// changeText describes a request. Older versions recorded no text, only the action and its target.
func changeText(e wire.Change) string {
	if e.Text != "" {
		return e.Text
	}
	if undrained := undrainTarget().FindStringSubmatch(e.Target); e.Action == "host.drain" && undrained != nil {
		if host := undrained[1]; host != "" {
			return "undrain host " + host
		}
		return "undrain rack " + undrained[2]
	}
	if e.Action == "job.enqueue" && !createdJobs().MatchString(e.Target) {
		what := cmp.Or(map[string]string{"hold": "request a hold", "copy": "request a file transfer"}[e.JobKind], "submit a job")
		if e.Target == "" {
			return what
		}
		return fmt.Sprintf("%s for %q", what, e.Target) // a selector or devices
	}
	return strings.TrimSpace(cmp.Or(submitWords[e.JobKind], changeWords[e.Action], e.Action) + " " + e.Target)
}

var (
	undrainTarget = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(?:(\S+) off|off rack=(.+))$`) })
	createdJobs   = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[ja]-\d+( to j-\d+)?$`) })
)

// AuditReach returns the messages that explain how far back the first page of rc audit is complete.
func AuditReach(page *wire.Audit) []string {
	const recorded = "only changes to tokens, settings, quotas, groups and controllers, and volumes deleted by administrators, are listed"
	if page.From == "" { // the controller has received a snapshot, and no entry since
		return []string{fmt.Sprintf("the log of %s is empty, so %s", page.Node, recorded)}
	}
	lines := []string{fmt.Sprintf("the log of %s begins at %s", page.Node, page.From)}
	if len(page.Changes) > 0 && page.Changes[0].Index < page.First {
		lines = append(lines, "before that, "+recorded)
	}
	return lines
}

// TransferSeries contains the clients whose last change was a transfer, with its time.
type TransferSeries map[requester]time.Time

// seriesPause ends a series, so that the audit does not hide today's copy behind that of last week.
const seriesPause = 5 * time.Minute

type requester struct{ who, address, byJob string }

// Shorten returns a page of changes with only the first of the transfers that a client has requested in a
// row. Call it for each page in order.
func (s TransferSeries) Shorten(changes []wire.Change) (shown []wire.Change) {
	for _, c := range changes {
		client := requester{c.Who, c.Address, c.ByJob}
		// Records from versions up to 0.6.0 have only the kind.
		acceptedCopy := c.JobKind == model.KindCopy.String() && c.Decision == wire.DecisionAccepted
		transfer := c.Transfer || acceptedCopy
		at, _ := time.Parse(time.RFC3339, c.Time) // without times, there are no pauses
		last, inSeries := s[client]
		if !transfer || !inSeries || at.Sub(last) > seriesPause {
			shown = append(shown, c)
		}
		if transfer {
			s[client] = at
		} else {
			delete(s, client)
		}
	}
	return shown
}

// ChangeListing is the table of rc audit.
var ChangeListing = table.Listing[wire.Change]{
	Name: func(e wire.Change) string { return fmt.Sprint(e.Index) },
	Columns: []table.Column[wire.Change]{
		{Heading: "INDEX", In: table.WideOnly, Cell: func(e wire.Change) string { return fmt.Sprint(e.Index) }},
		{Heading: "TIME", In: table.WideOnly, Cell: func(e wire.Change) string { return e.Time }},
		{Heading: "TIME", In: table.NarrowOnly, Cell: func(e wire.Change) string { return subsecond().ReplaceAllString(e.Time, "Z") }},
		{Heading: "WHO", In: table.AllTables, Cell: func(e wire.Change) string {
			if e.ByJob != "" {
				return human.WithNote(e.Who, "job "+e.ByJob)
			}
			if e.Claimed {
				return human.WithNote(e.Who, "claimed")
			}
			return e.Who
		}},
		{Heading: "ROLE", In: table.WideOnly, Cell: func(e wire.Change) string { return e.Role }},
		{Heading: "ADDRESS", In: table.WideOnly, Cell: func(e wire.Change) string { return e.Address }},
		{Heading: "REQUEST", In: table.WideOnly, Cell: func(e wire.Change) string { return e.RequestID }},
		{Heading: "CHANGE", In: table.AllTables, Cell: changeText},
		{Heading: "DECISION", In: table.AllTables, Cell: func(e wire.Change) string { return e.Decision }},
	},
}

var subsecond = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\.[0-9]+Z$`) })
