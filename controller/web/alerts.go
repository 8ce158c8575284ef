package web

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"rcd/internal/text/textfmt"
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
	NeedsAdmin   bool // commands are omitted, because the person cannot run them
	Since        *time.Time
	Serious      bool
	Clear        string // ID of the device that the person can return to service, or ""
	Link         string // a page that shows more
}

// keepCommands removes the commands for which mayRun returns false.
func (a *alert) keepCommands(mayRun func(command string) bool) {
	omits := func(command string) bool {
		omitted := command != "" && !mayRun(command)
		a.NeedsAdmin = a.NeedsAdmin || omitted
		return omitted
	}
	if omits(a.Command) {
		a.Command = ""
	}
	a.Detail = slices.DeleteFunc(a.Detail, func(line alertLine) bool { return line.IsCommand && omits(line.Text) })
	a.Alternatives = slices.DeleteFunc(slices.Clone(a.Alternatives), func(other wire.Alternative) bool { return omits(other.Command) })
}

// alertLine is a line of a message.
type alertLine struct {
	Text      string
	IsCommand bool
}

// titleOf returns a problem's title. It capitalizes the first word, unless that word may be a name
// such as a host's.
func titleOf(p wire.Problem) string {
	title := cmp.Or(p.Headline, p.Code)
	word, _, _ := strings.Cut(title, " ")
	isWord := word != "" && !strings.ContainsFunc(word, func(r rune) bool { return r < 'a' || r > 'z' })
	if p.Headline == "" || !isWord || slices.Contains(p.Hosts.Names(), word) {
		return title
	}
	return strings.ToUpper(title[:1]) + title[1:]
}

// detailOf returns the lines of a message, without a first clause that only repeats the title.
func detailOf(title, message string) (detail []alertLine) {
	if len(message) > len(title) && strings.EqualFold(message[:len(title)], title) {
		for _, separator := range []string{": ", "; ", ". ", ", so ", ", ", " "} {
			if rest, found := strings.CutPrefix(message[len(title):], separator); found {
				message = rest
				break
			}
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
		a.keepCommands(v.mayRun)
		needsClearing := len(p.Devices) == 1 && !p.ReturnsByItself && p.Code != wire.ProblemUsedOutside
		if needsClearing && v.admin() && !v.stale && s.Health != wire.Unavailable {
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
	case p.Code == wire.ProblemUserPaused:
		return "/storage#unfetched"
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
