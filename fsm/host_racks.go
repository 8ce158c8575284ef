package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
)

// Rack is a rack with at least one device host.
type Rack struct {
	Name  string         // as its first host writes it
	Hosts []*model.Agent // by name
}

// RackOf returns the rack of a host, or "".
func (v *View) RackOf(host string) string { return model.RackOf(slices.Values(v.DevicesOn(host))) }

// levelRackKeys is the feature level at which racks are compared by model.RackKey, as selectors do from then on.
const levelRackKeys = levelNominal

// rackKey returns what the names of one rack have in common at the feature level of v.
func (v *View) rackKey(name string) string {
	if v.meta.Feature < levelRackKeys {
		return name
	}
	return model.RackKey(name)
}

// Racks returns the racks by name.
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

// rack returns the rack with a name. It has no hosts if there is none.
func (v *View) rack(name string) Rack {
	for _, r := range v.Racks() {
		if v.rackKey(r.Name) == v.rackKey(name) {
			return r
		}
	}
	return Rack{}
}

// SilentRacks returns the racks that are Silent, by name.
func (v *View) SilentRacks() []Rack {
	for _, a := range v.agents.scan {
		if a.Silent { // the leader asks at each tick, and usually no host is
			return slices.DeleteFunc(v.Racks(), func(r Rack) bool { return !r.Silent() })
		}
	}
	return nil
}

// OneRackIsSilent reports whether exactly one rack is silent, and most other hosts are in contact.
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

// SilentHosts returns the names of its silent hosts, sorted.
func (r Rack) SilentHosts() (names []string) {
	for _, a := range r.Hosts {
		if a.Silent {
			names = append(names, a.Host)
		}
	}
	return names
}

// Silent reports whether several hosts of the rack are silent, and more than half. It does not require
// all: hosts fail some seconds apart, return minutes apart, and one may have another power supply.
func (r Rack) Silent() bool { return r.isMost(len(r.SilentHosts())) }

func (r Rack) isMost(hosts int) bool { return hosts > 1 && 2*hosts > len(r.Hosts) }

// reported counts the hosts whose present silence was reported with that of the rack.
func (r Rack) reported() (hosts int) {
	for _, a := range r.Hosts {
		if a.Silent && a.SilentRack != "" {
			hosts++
		}
	}
	return hosts
}

// racksToReport returns the silent racks, if the cluster reports them.
func (v *View) racksToReport() []Rack {
	if v.meta.Feature < levelRacks {
		return nil
	}
	return v.SilentRacks()
}

// rackReportDue returns the uptime at which a silent rack is reported, or 0 if it needs no report. That is
// when the first of its hosts could be written off, also if the write-off is withheld.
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

// reportSilentRacks reports each silent rack once. Hosts that become silent later join that report.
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

// reportRackReturn reports the end of the silence of a rack, if the contact with this host ends it. The
// row of the host has not changed yet.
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

// reportedRack returns the rack whose report includes this reason for the quarantine of a device, or "".
func (v *View) reportedRack(d *model.Device, reason model.Reason) string {
	if a := v.agents.get(d.Host); a != nil && reason == model.ReasonWorkerLost {
		return a.SilentRack
	}
	return ""
}

// rackDrain is hostDrain for the present hosts of a rack. No job can move from one of them to the next.
func (t *txn) rackDrain(b *command.HostDrain) outcome {
	r := t.rack(b.Rack)
	if len(r.Hosts) == 0 {
		return t.rejectRack(b.Rack)
	}
	for _, a := range r.Hosts {
		one := *b
		one.Host, one.Rack = a.Host, ""
		if result := t.hostDrain(&one); result.Code != command.OK {
			return result // for the first host, because only the options can be wrong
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
		return reject(command.NotFound, "no such rack %q: no host has a rack; set rack in agent.yaml, and restart the agent", short(name))
	}
	return reject(command.NotFound, "no such rack %q; the racks with hosts are %s; see: rc hosts", short(name), firstNames(known))
}

// Limits of a message: the names in a list, and the characters of a rack among them.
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
