package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// Rack is a rack with at least one device host.
type Rack struct {
	Name  string         // as spelled by the rack's first host
	Hosts []*model.Agent // by name
}

// RackOf returns the rack of a host, or "".
func (v *View) RackOf(host string) string { return model.RackOf(slices.Values(v.DevicesOn(host))) }

// levelRackKeys is the feature level at which racks are compared by model.RackKey, as selectors do from then on.
const levelRackKeys = levelNominal

// rackKey normalizes a rack name for comparison, according to v's feature level.
func (v *View) rackKey(name string) string {
	if v.meta.Feature < levelRackKeys {
		return name
	}
	return model.RackKey(name)
}

// Racks returns all racks, sorted by name.
func (v *View) Racks() (racks []Rack) {
	for _, a := range v.agents.scan {
		name := v.RackOf(a.Host)
		if name == "" {
			continue
		}
		i, ok := slices.BinarySearchFunc(racks, v.rackKey(name), func(r Rack, key string) int { return strings.Compare(v.rackKey(r.Name), key) })
		if !ok {
			racks = slices.Insert(racks, i, Rack{Name: name})
		}
		racks[i].Hosts = append(racks[i].Hosts, a)
	}
	return racks
}

// rack returns the named rack, or the zero Rack if it does not exist.
func (v *View) rack(name string) Rack {
	for _, r := range v.Racks() {
		if v.rackKey(r.Name) == v.rackKey(name) {
			return r
		}
	}
	return Rack{}
}

// SilentRacks returns the racks for which Rack.Silent is true, sorted by name.
func (v *View) SilentRacks() []Rack {
	for _, a := range v.agents.scan {
		if a.Silent { // build the racks only if needed, since the leader calls this every tick
			return slices.DeleteFunc(v.Racks(), func(r Rack) bool { return !r.Silent() })
		}
	}
	return nil
}

// OneRackIsSilent reports whether exactly one rack is unreachable while most other hosts are
// reachable.
func (v *View) OneRackIsSilent() bool {
	racks := v.SilentRacks()
	if len(racks) != 1 {
		return false
	}
	inContact := 0
	for _, a := range v.agents.scan {
		if !a.Silent && !slices.Contains(racks[0].Hosts, a) {
			inContact++
		}
	}
	return 2*inContact > v.agents.len()-len(racks[0].Hosts)
}

// SilentHosts returns the sorted names of the rack's unreachable hosts.
func (r Rack) SilentHosts() (names []string) {
	for _, a := range r.Hosts {
		if a.Silent {
			names = append(names, a.Host)
		}
	}
	return names
}

// Silent reports whether more than half of the rack's hosts, and at least two, are unreachable.
// Requiring all hosts would miss outages: hosts fail seconds apart, return minutes apart, and one
// may use a different power supply.
func (r Rack) Silent() bool { return r.isMost(len(r.SilentHosts())) }

func (r Rack) isMost(hosts int) bool { return hosts > 1 && 2*hosts > len(r.Hosts) }

// reported counts the unreachable hosts that a rack outage report already covers.
func (r Rack) reported() (hosts int) {
	for _, a := range r.Hosts {
		if a.Silent && a.SilentRack != "" {
			hosts++
		}
	}
	return hosts
}

// racksToReport returns the unreachable racks, or nil below levelRacks.
func (v *View) racksToReport() []Rack {
	if v.meta.Feature < levelRacks {
		return nil
	}
	return v.SilentRacks()
}

// rackReportDue returns the uptime at which to report a rack outage, or 0 if no report is needed.
// The report is due when the first host could be written off, even if write-offs are withheld.
func (v *View) rackReportDue(r Rack) (uptimeMS int64) {
	if r.isMost(r.reported()) {
		return 0
	}
	for _, a := range r.Hosts {
		due := max(a.ContactUptimeMS, v.EpochUptimeMS()) + v.settings.WriteOffAfterMS
		pending := a.Silent && !a.WrittenOff && a.SilentRack == ""
		if pending && (uptimeMS == 0 || due < uptimeMS) {
			uptimeMS = due
		}
	}
	return uptimeMS
}

// reportSilentRacks reports each rack outage once. Hosts that become unreachable later are marked
// as covered by the existing report.
func (t *txn) reportSilentRacks() {
	for _, r := range t.racksToReport() {
		if due := t.rackReportDue(r); due != 0 && due <= t.UptimeMS() {
			silent := r.SilentHosts()
			t.reportRack(r.Name, command.EventRackSilent, model.WebhookRackSilent,
				fmt.Sprintf("no contact with %d of its %d hosts (%s)", len(silent), len(r.Hosts), firstNames(silent)))
		} else if !r.isMost(r.reported()) {
			continue
		}
		for _, a := range r.Hosts {
			if a.Silent && a.SilentRack == "" {
				row := *a
				row.SilentRack = r.Name
				t.agents.put(row)
			}
		}
	}
}

// reportRackReturn reports the end of a rack outage if this host's reconnection ends it. Call it
// before updating the host's row.
func (t *txn) reportRackReturn(host string) {
	a := t.agents.get(host)
	if a == nil || !a.Silent || a.SilentRack == "" {
		return
	}
	if r := t.rack(a.SilentRack); r.isMost(r.reported()) && !r.isMost(r.reported()-1) {
		t.reportRack(r.Name, command.EventRackContact, model.WebhookRackContact, "its hosts are returning")
	}
}

func (t *txn) reportRack(name string, event command.EventKind, kind model.WebhookKind, reason string) {
	t.emit(command.Event{Kind: event, Reason: name})
	t.addWebhook(model.Webhook{Kind: kind, Rack: name, Reason: reason})
}

// reportedRack returns the rack whose outage report already covers a device's quarantine, or "".
func (v *View) reportedRack(d *model.Device, reason model.Reason) string {
	if a := v.agents.get(d.Host); a != nil && reason == model.ReasonWorkerLost {
		return a.SilentRack
	}
	return ""
}

// rackDrain applies hostDrain to every host currently in a rack. One command drains them all, so
// that no job moves to a host that is about to be drained.
func (t *txn) rackDrain(b *command.HostDrain) outcome {
	r := t.rack(b.Rack)
	if len(r.Hosts) == 0 {
		return t.rejectRack(b.Rack)
	}
	for _, a := range r.Hosts {
		one := *b
		one.Host, one.Rack = a.Host, ""
		if result := t.hostDrain(&one); result.Code != command.OK {
			return result // only invalid options fail, so no host has been drained yet
		}
	}
	return outcome{}
}

func (t *txn) rejectRack(name string) outcome {
	var known []string
	for _, r := range t.Racks() {
		known = append(known, textfmt.Chars(r.Name, maxRackShown))
	}
	if known == nil {
		return reject(command.NotFound, "no such rack %q: no host has a rack; set rack in agent.yaml, and restart the agent", short(name)).
			with(steps.ListHosts)
	}
	return reject(command.NotFound, "no such rack %q; the racks with hosts are %s", short(name), firstNames(known)).with(steps.ListHosts)
}

// Limits on the number of names that a message lists, and on the characters in each rack name.
const (
	maxNamesShown = 10
	maxRackShown  = 64
)

func firstNames(names []string) string {
	text := strings.Join(names[:min(len(names), maxNamesShown)], ", ")
	if more := len(names) - maxNamesShown; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
