package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/model/selector"
	"rcd/scheduler"
)

// Whether a device is a display card depends on the other cards of its host. This file stores the result in
// Device.Display, so that every rule reads one row, and names it in the refusal of a job that needs the card.

// levelWeakCards is the feature level from which small and old cards come last, and hosts have display cards.
const levelWeakCards = 6

// noteCard is called for each change of a device. old is nil for a new one, now for a removed one.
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

// settleDisplays updates Device.Display on the hosts whose cards have changed. A job that runs on a new
// display card continues; one that has only claimed it loses its claim.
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

// blameDisplay replaces the message of a job for which too few devices match, if it would fit with display cards.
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

// matchingWithDisplays returns the devices of a host that a job could get if none were a display card.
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
