package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"rcd/jepsen/draw"
	"rcd/model"
)

// This file has weak cards, display cards and users whom a pause spares for the oracle.

// isWeak reports whether one of the cards of drawCard comes last only with Scheduler.UseWeakCards.
func (o *oracle) isWeak(d *model.Device) bool {
	name, _ := d.Label("model")
	return o.teams != nil && o.teams.weak && (name == "4060" || name == "V100")
}

// lastPenalty puts a set with a device that comes last after those of mixed cards. size is the largest rank in it.
func (o *oracle) lastPenalty(size int64) int64 {
	if o.teams != nil && o.teams.weak && size == lastSize {
		return 2
	}
	return 0
}

// keptForDisplay reports whether a job with a selector does not get a device that matches.
func keptForDisplay(j *model.Job, d *model.Device) bool {
	return d.Display && !strings.HasPrefix(j.Selector, "model in")
}

// drawCard is draw.Card with the devices of this file.
func (o *oracle) drawCard(t *rapid.T, id int) *model.Device {
	d := draw.Card(t, id)
	if _, known := d.Label("model"); !known {
		labels := rapid.SampledFrom([][]model.Label{
			nil,
			{{Key: "compute_cap", Value: "8.9"}, {Key: "model", Value: "4060"}, {Key: "vram", Value: "8188M"}},
			{{Key: "compute_cap", Value: "7.0"}, {Key: "model", Value: "V100"}, {Key: "vram", Value: "32768M"}},
		}).Draw(t, "weak card")
		d.Declared = append(d.Declared, labels...)
		slices.SortFunc(d.Declared, func(a, b model.Label) int { return cmp.Compare(a.Key, b.Key) })
	}
	if !o.teams.weak {
		return d
	}
	d.Display = isT400(d) && rapid.Bool().Draw(t, "display")
	d.SparedUsers = d.FailedUsers[:rapid.IntRange(0, len(d.FailedUsers)).Draw(t, "spared")]
	return d
}

func isT400(d *model.Device) bool {
	name, _ := d.Label("model")
	return name == "T400"
}

// changeCard changes whether a small card is a display card, or else whether a device is full.
func (p *preemption) changeCard(d model.Device) {
	if !p.teams.weak || !isT400(&d) {
		p.toggleFull(d)
		return
	}
	d.Display = !d.Display
	p.put(&d)
	p.s.PutDevice(&d)
}

func TestDisplayCardsAreSmallBesideFiveTimesTheirMemory(t *testing.T) {
	const slice = " slice"
	for _, c := range []struct {
		memories []string
		want     []string
	}{
		{[]string{"4096M", "49140M", "49140M"}, []string{"g0"}},
		{[]string{"40536M", "8188M", "7680M", "8200M"}, []string{"g1", "g2", "g3"}},
		{[]string{"8192M", "32768M"}, nil},
		{[]string{"10240M", "81559M"}, nil},
		{[]string{"4096M", "20470M"}, []string{"g0"}},
		{[]string{"4096M", "16G"}, nil},
		{[]string{"512M", "24G"}, []string{"g0"}},
		{[]string{"", "much", "80G"}, nil},
		{[]string{"4096M"}, nil},
		{[]string{"4864M" + slice, "80G"}, nil},
		{[]string{"4096M", "9728M" + slice}, nil},
		{[]string{"4096M", "9728M" + slice, "9728M" + slice, "9728M" + slice}, []string{"g0"}},
	} {
		var devices []*model.Device
		for i, text := range c.memories {
			d := &model.Device{Name: fmt.Sprint("g", i)}
			memory, sliced := strings.CutSuffix(text, slice)
			if sliced {
				d.Detected = []model.Label{{Key: model.MIGLabel, Value: "on"}, {Key: "pci", Value: "0000:01:00.0"}}
			}
			if memory != "" {
				d.Detected = append(d.Detected, model.Label{Key: "vram", Value: memory})
			}
			devices = append(devices, d)
		}
		var got []string
		for _, d := range DisplayCards(devices) {
			got = append(got, d.Name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("among %q, the display cards are %v, want %v", c.memories, got, c.want)
		}
	}
}
