package describe

import (
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// refusedText describes how often hosts have refused a job, and which it avoids; "" if none has.
func refusedText(job *wire.Job) string {
	if job.Refusals == 0 {
		return ""
	}
	var hosts []string
	for _, r := range job.RefusedBy {
		hosts = append(hosts, r.Host)
	}
	text := textfmt.Count(job.Refusals, "time")
	if len(hosts) > 0 && !client.Terminal(job) {
		text += "; it avoids " + strings.Join(hosts, ", ")
	}
	return human.Clean(text)
}

// inabilityNotes returns what a host cannot do, for a table in which show shortens texts.
func inabilityNotes(h wire.Host, show func(string) string) (notes []string) {
	for _, n := range h.Cannot {
		notes = append(notes, "no "+n.Jobs()+": "+show(n.Text()))
	}
	return notes
}

// AvoidedHosts describes the hosts that an array avoids, or returns "".
func AvoidedHosts(a *wire.Array) string {
	if len(a.AvoidedHosts) == 0 {
		return ""
	}
	return human.Clean(strings.Join(a.AvoidedHosts, ", ")) + ", where its program, directory, image or account is missing"
}
