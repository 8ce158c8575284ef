package web

import (
	"cmp"
	"strings"
	"time"

	"rcd/internal/textfmt"
	"rcd/wire"
)

// maxAlertLine limits a line of an alert in characters, because it can quote a user.
const maxAlertLine = 2000

// alert is a condition that needs a person, with the action that resolves it.
type alert struct {
	Title        string
	Detail       []alertLine
	Command      string // the recommended step
	Alternatives []wire.Alternative
	Since        *time.Time
	Serious      bool
	Clear        string // ID of the device that the person can return to service, or ""
	Link         string // a page that shows more
}

// alertLine is a line of a message.
type alertLine struct {
	Text      string
	IsCommand bool
}

// alertTitles has the title for each code of a problem. The subject replaces @.
var alertTitles = map[string]string{
	"no_leader":                   "The cluster has no leader",
	"controller_halted":           "Controller @ has stopped",
	"controller_in_other_cluster": "Controller @ belongs to another cluster",
	"controller_without_vote":     "Controller @ cannot vote yet",
	"controller_behind":           "Controller @ is lagging",
	wire.ProblemUnreachable:       "Controller @ is unreachable",
	wire.ProblemLink:              "Controllers @ cannot reach each other",
	wire.ProblemSlow:              "Slow responses between controllers @",
	wire.ProblemOverloaded:        "Controller @ is overloaded",
	wire.ProblemReplaying:         "Controller @ is replaying its Raft log",
	wire.ProblemElections:         "The leader keeps changing",
	wire.ProblemNoRedundancy:      "The controllers have no redundancy",
	wire.ProblemVersions:          "An upgrade is incomplete",
	wire.ProblemLevelHeld:         "The feature level is held back",
	wire.ProblemRestored:          "The cluster state was restored",
	wire.AlarmNoMajority:          "The controllers disagree about the cluster state",
	wire.AlarmMemberBehind:        "A controller needs an upgrade",
	wire.AlarmClocks:              "Controller clocks differ",
	wire.AlarmGaveUp:              "Controller @ gave up leadership",
	wire.AlarmDisk:                "Disk failure on controller @",
	wire.AlarmDiskFull:            "Full disk on controller @",
	wire.AlarmDiskSlow:            "Slow disk on controller @",
	wire.AlarmSnapshot:            "Unreadable snapshot on controller @",
	wire.AlarmBackup:              "Backup failed on controller @",
	wire.AlarmOutputCopies:        "Controller @ cannot store logs",
	wire.AlarmBundlesNotStored:    "Controller @ cannot store job files",
	wire.AlarmBundlesAtRisk:       "Job files have too few copies",
	wire.AlarmWebhooks:            "Webhooks are not being delivered",
	wire.AlarmWebhookDropped:      "Webhooks were dropped",

	wire.ProblemRackSilent:   "Rack @ is unreachable",
	wire.ProblemRackDecisive: "Losing one rack would stop the cluster",
	wire.ProblemRackNames:    "Rack names are nearly identical",

	"host_forwarded":              "Hosts cannot reach the leader directly",
	"hosts_absent_after_restore":  "Hosts have not reconnected since the restore",
	wire.ProblemHostSilent:        "Host @ is unreachable",
	wire.ProblemHostUnable:        "Some jobs cannot run on @",
	wire.ProblemMountUnresponsive: "Unresponsive file system on @",
	wire.ProblemMountMissing:      "Missing mount on @",
	wire.ProblemVolumeUnusable:    "Unusable volume on @",
	wire.AlarmWriteOffWithheld:    "Many hosts are unreachable",
	wire.AlarmHostClocks:          "Host clocks differ",
	wire.AlarmHostDisk:            "Low disk space on @",
	wire.AlarmDuplicateHost:       "Two agents use the same host name",
	wire.AlarmHostRefused:         "Host tokens were refused",

	wire.ProblemQuarantined: "@ is out of service",
	wire.ProblemSuspect:     "@ may be faulty",
	wire.ProblemUsedOutside: "@ is used outside rc",

	wire.ProblemBound:          "Jobs can start on only one host",
	wire.ProblemResultsAway:    "Jobs need results from an unreachable host",
	wire.ProblemRetryWaits:     "A retry is waiting for an unreachable host",
	wire.ProblemEvicted:        "Results were deleted to free disk space",
	wire.ProblemSlotsFull:      "All CPU slots are in use",
	wire.ProblemServiceUnready: "Service @ is not ready",
	wire.ProblemServiceWaits:   "Service @ is waiting for a GPU",
}

// titleOf returns the short title of a problem. An unknown code, which a newer controller may send,
// becomes the title itself.
func titleOf(p wire.Problem) string {
	title, known := alertTitles[p.Code]
	if !known {
		words := strings.ReplaceAll(cmp.Or(p.Code, "problem"), "_", " ")
		return strings.ToUpper(words[:1]) + words[1:]
	}
	subject := cmp.Or(p.Controller, p.Service, p.Host, p.Rack)
	switch {
	case len(p.Devices) == 1:
		subject = p.Devices[0]
	case len(p.Devices) > 1:
		subject = textfmt.Count(len(p.Devices), "device")
		title = strings.Replace(title, "@ is", "@ are", 1)
	case p.Peer != "":
		subject += " and " + p.Peer
	case subject == "" && (p.Code == wire.ProblemHostUnable || p.Code == wire.AlarmHostDisk):
		subject = "one or more hosts"
	}
	return strings.Join(strings.Fields(strings.Replace(title, "@", subject, 1)), " ")
}

// detailOf returns the lines of a message, without a first clause that only repeats the title.
func detailOf(title, message string) (detail []alertLine) {
	for _, separator := range []string{": ", "; ", ". "} {
		if clause, rest, found := strings.Cut(message, separator); found && strings.EqualFold(clause, title) {
			message = rest
			break
		}
	}
	for line := range strings.Lines(message) {
		if text := strings.TrimSpace(line); text != "" && !strings.EqualFold(text, title) {
			detail = append(detail, alertLine{Text: textfmt.Chars(text, maxAlertLine), IsCommand: strings.HasPrefix(line, " ")})
		}
	}
	return detail
}

// alerts returns an alert for each distinct problem, serious before minor.
func (v *visit) alerts(s *wire.Status) []alert {
	var serious, minor []alert
	seen := map[[2]string]bool{}
	for _, p := range s.OwnProblems() {
		a := alert{Title: titleOf(p), Command: p.Command, Alternatives: p.Alternatives, Since: p.Since, Serious: !p.Minor(), Link: linkOf(p)}
		key := [2]string{a.Title, p.Message}
		if seen[key] {
			continue
		}
		seen[key] = true
		a.Detail = detailOf(a.Title, p.Message)
		needsClearing := len(p.Devices) == 1 && !p.ReturnsByItself && p.Code != wire.ProblemUsedOutside
		if needsClearing && v.admin() && !v.stale {
			a.Clear = p.Devices[0]
		}
		if a.Serious {
			serious = append(serious, a)
		} else {
			minor = append(minor, a)
		}
	}
	return append(serious, minor...)
}

// linkOf returns the page that shows the subject of a problem.
func linkOf(p wire.Problem) string {
	switch {
	case len(p.Devices) == 1:
		return pathOf("devices", p.Devices[0])
	case len(p.Devices) > 0:
		host, _, _ := strings.Cut(p.Devices[0], ":")
		return pathOf("hosts", host)
	case p.Code == wire.ProblemRackSilent:
		return rackLink(p.Rack)
	case p.Code == wire.AlarmHostDisk, p.Code == wire.AlarmDiskSpace:
		return "/storage"
	case p.Service != "":
		return pathOf("services", p.Service)
	case p.Host != "":
		return pathOf("hosts", p.Host)
	}
	return "/cluster"
}

// alertedOutages returns the devices and hosts whose outage an alert explains, so that the rest of
// the page need not repeat the cause.
func alertedOutages(s *wire.Status) (names []string) {
	for _, p := range s.Problems {
		switch p.Code {
		case wire.ProblemQuarantined:
			names = append(names, p.Devices...)
		case wire.ProblemHostSilent:
			names = append(names, p.Host)
		}
	}
	return names
}

// idleAlerts returns an alert for each job or hold that does not use its GPUs.
func idleAlerts(t *wire.Timeline) (all []alert) {
	var idle []wire.Period
	devices := map[string][]string{}
	for _, d := range t.Devices {
		for _, p := range d.Periods {
			if p.IdleSince == nil || p.State != "" {
				continue
			}
			if devices[p.JobID] == nil {
				idle = append(idle, p)
			}
			devices[p.JobID] = append(devices[p.JobID], d.DeviceID)
		}
	}
	for _, p := range idle {
		text := "no GPU activity on " + textfmt.DeviceRanges(devices[p.JobID])
		if what := purposeOf(&p); what != "" {
			text += " (" + what + ")"
		}
		all = append(all, alert{Title: ownersJob(&p) + " is idle", Detail: []alertLine{{Text: text}}, Since: p.IdleSince, Link: pathOf("jobs", p.JobID)})
	}
	return all
}
