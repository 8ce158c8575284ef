package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/model/selector"
	"rcd/scheduler"
)

// Whether a GPU is a display card depends on the host's other GPUs. This file caches the answer in
// Device.Display, so that other rules read only one row. It also explains the rejection of a job
// that would fit only with a display card.

// levelWeakCards is the feature level from which small and old GPUs are chosen last, and display
// cards are recognized.
const levelWeakCards = 6

// noteCard marks a host for settleDisplays when one of its GPUs changes. old is nil for a new
// device, and now is nil for a removed one.
func (t *txn) noteCard(old, now *model.Device) {
	switch {
	case now == nil:
		t.changedCards = append(t.changedCards, old.Host)
	case old == nil || !scheduler.SameCard(old, now):
		t.changedCards = append(t.changedCards, now.Host)
	}
}

// noteAllCards makes settleDisplays examine every host, because the level or a setting has changed.
func (t *txn) noteAllCards() {
	for host := range t.agents.scan {
		t.changedCards = append(t.changedCards, host)
	}
}

// settleDisplays updates Device.Display on hosts whose GPUs changed. If a GPU becomes a display
// card, its running job continues, but a job that only claimed it loses the claim.
func (t *txn) settleDisplays() {
	hosts := t.changedCards
	t.changedCards = nil
	if t.meta.Feature < levelWeakCards {
		return
	}
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		devices := t.DevicesOn(host)
		var displays []*model.Device
		if t.settings.SmallestFirst {
			displays = scheduler.DisplayCards(devices)
		}
		for _, d := range devices {
			if is := slices.Contains(displays, d); is != d.Display {
				row := *d
				row.Display = is
				t.putDevice(row)
			}
		}
	}
}

// blameDisplay rewrites a rejection's message if the job would fit by using display cards.
func (t *txn) blameDisplay(s *model.JobSpec, a outcome) outcome {
	if a.Code != command.NoMatchingDevice && a.Code != command.RuntimeAboveLimit {
		return a
	}
	parsed, err := t.parseSelector(s.Selector)
	if err != nil {
		return a
	}
	var ids []string // of the first host that has enough only with a display card
	var display *model.Device
	hosts := 0
	for host := range t.agents.scan {
		matching := t.matchingWithDisplays(host, s, parsed)
		if len(matching) < s.PerHost() {
			continue
		}
		hosts++
		skipped := slices.DeleteFunc(slices.Clone(matching), func(d *model.Device) bool { return !scheduler.SkipsDisplay(parsed, d) })
		if display == nil && len(matching)-len(skipped) < s.PerHost() {
			display = skipped[0]
			for _, d := range matching[:s.PerHost()] {
				ids = append(ids, d.ID)
			}
		}
	}
	switch {
	case display == nil || hosts < int(max(s.Hosts, 1)):
	case s.Hosts > 1:
		a.Message = "the job fits only with " + displayText(display) + "; request fewer hosts or devices"
	case len(ids) > 1:
		a.Message = "the job fits only with " + displayText(display) + "; request fewer, or use -d " + strings.Join(ids, ",")
	default:
		a.Message = "the job fits only on " + displayText(display) + "; use -d " + display.ID
	}
	return a
}

// matchingWithDisplays returns a host's devices that match a job, including display cards.
func (v *View) matchingWithDisplays(host string, s *model.JobSpec, parsed selector.Selector) []*model.Device {
	devices := v.DevicesOn(host)
	whole := scheduler.NeedsWhole(s, parsed)
	return slices.DeleteFunc(devices, func(d *model.Device) bool {
		if d.Absent {
			return true
		}
		if whole && scheduler.IsSlice(d) {
			return true
		}
		return !scheduler.Tolerates(d.MaxRuntimeS, s.MaxRuntimeS) || !parsed.MatchStable(d.Label)
	})
}

func displayText(d *model.Device) string {
	return "the display card " + d.ID + ", which is only for jobs that name it or select its model"
}
