package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"rcd/model"
	"rcd/model/selector"
)

// This file has the oracle's rules for Scheduler.UseTimeLimits, and examples with limits and parts.

// brevity ranks the time limit that a job inherits from a device; smaller is better.
func (o *oracle) brevity(j *model.Job, d *model.Device) int64 {
	if !o.timeLimits || j.RuntimeRequested || d.MaxRuntimeS == 0 {
		return 0
	}
	return unlimited - d.MaxRuntimeS
}

// skipsAsShort reports whether a job without a limit waits for other devices than a short one.
func (o *oracle) skipsAsShort(j *model.Job, d *model.Device) bool {
	isShort := func(d *model.Device) bool { return d.MaxRuntimeS != 0 && d.MaxRuntimeS <= 3600 }
	if !o.timeLimits || j.RuntimeRequested || j.Pinned != "" || !isShort(d) {
		return false
	}
	needs, own, others := needsOf(j), 0, 0
	for _, devices := range o.hosts(func(e *model.Device) bool {
		return !isShort(e) && !e.Absent && o.access(j, e) != model.AccessNone && o.selects(j, e, selector.Selector.MatchStable)
	}) {
		switch {
		case len(devices) < needs.perHost:
		case o.access(j, devices[0]) == model.AccessOwn:
			own++
		default:
			others++
		}
	}
	if q := quotaWith(o.quotas, j.Submitter, hasMax); q != nil && !j.Preemptible {
		others = min(others, int(q.Max)/needs.perHost)
	}
	return own+others >= needs.hosts
}

// drawCeiling gives a device a ceiling on either side of ShortS, or none.
func (o *oracle) drawCeiling(t *rapid.T, d *model.Device) {
	if o.timeLimits {
		d.MaxRuntimeS = rapid.SampledFrom([]int64{0, 0, 200, 3600, 3601, 7200}).Draw(t, "ceiling")
	}
}

// changeCeiling changes the ceiling of a device that no job has claimed.
func (p *preemption) changeCeiling(d model.Device) {
	if d.Claimant() == 0 {
		p.drawCeiling(p.t, &d)
		p.put(&d)
		p.s.PutDevice(&d)
	}
}

// gpuWith returns a free GPU. A name such as g0-1of4 makes it a part of a GPU with wholeVRAM.
func gpuWith(id string, ceilingS int64, vram, wholeVRAM string) *model.Device {
	host, name := model.SplitDeviceID(id)
	d := &model.Device{ID: id, Host: host, Name: name, State: model.DeviceReady, MaxRuntimeS: ceilingS}
	if wholeVRAM != "" {
		d.Declared = []model.Label{{Key: model.WholeVRAMLabel, Value: wholeVRAM}, {Key: model.PartLabel, Value: "true"}}
	}
	d.Declared = append(d.Declared, model.Label{Key: "vram", Value: vram})
	return d
}

func TestTheLongestLimitRanksBeforePartsAndSizes(t *testing.T) {
	whole := func(id string, ceilingS int64, vram string) *model.Device { return gpuWith(id, ceilingS, vram, "") }
	part := func(id string, ceilingS int64, vram string) *model.Device { return gpuWith(id, ceilingS, vram, "80G") }
	for name, c := range map[string]struct {
		devices []*model.Device
		spec    model.JobSpec
		want    string
	}{
		"no limit is longest": {[]*model.Device{whole("a:0", 7*day, "24G"), whole("a:1", 0, "80G")}, model.JobSpec{}, "a:1"},
		"among limits":        {[]*model.Device{whole("a:0", 3, "24G"), whole("a:1", 60, "80G"), whole("a:2", 60, "48G")}, model.JobSpec{}, "a:2"},
		"a stated limit":      {[]*model.Device{whole("a:0", 0, "80G"), whole("a:1", day, "24G")}, model.JobSpec{MaxRuntimeS: 60}, "a:1"},
		"a set": {
			[]*model.Device{whole("a:0", day, "24G"), whole("a:1", 2*day, "24G"), whole("a:2", 0, "80G")},
			model.JobSpec{Count: 2}, "a:1 a:2",
		},
		"several hosts": {
			[]*model.Device{whole("a:0", day, "24G"), whole("b:0", 0, "24G"), whole("c:0", 2*day, "24G")},
			model.JobSpec{Hosts: 2}, "b:0 c:0",
		},
		"a part before a smaller GPU": {
			[]*model.Device{whole("a:0", day, "24G"), part("a:1-1of2", day, "38G")}, model.JobSpec{VRAMBytes: 1 << 30}, "a:1-1of2",
		},
		"a small part is not weak": {
			[]*model.Device{part("a:0-1of4", 0, "19G"), part("a:1-1of16", 0, "4G")}, model.JobSpec{VRAMBytes: 1 << 30}, "a:1-1of16",
		},
		"a longer limit before a part": {
			[]*model.Device{part("a:0-1of2", day, "38G"), whole("a:1", 0, "80G")}, model.JobSpec{VRAMBytes: 1 << 30}, "a:1",
		},
	} {
		s := New(nil)
		s.Hardware, s.Units = true, true
		s.UseSizes()
		s.UseWeakCards()
		s.UseTimeLimits()
		for _, d := range c.devices {
			s.PutDevice(d)
		}
		j := &model.Job{Number: 1, JobSpec: c.spec, RuntimeRequested: c.spec.MaxRuntimeS != 0}
		j.Selector = "vram"
		j.SelectHosts()
		j.Selector, _, _ = strings.Cut(j.Selector, ","+model.ProtocolLabel) // these devices have no agent
		s.Add(j)
		if _, got := s.Next(0); strings.Join(got, " ") != c.want {
			t.Errorf("%s: the job gets %v, want %s", name, got, c.want)
		}
	}
}

func TestDividingAGPUChangesNoDisplayCard(t *testing.T) {
	for _, gib := range []uint64{8, 39, 40, 80} {
		size, small := fmt.Sprint(gib, "G"), gpuWith("a:small", 0, "8G", "")
		want := DisplayCards([]*model.Device{small, gpuWith("a:0", 0, size, "")})
		for parts := 2; model.PartBytes(gib<<30, parts) >= model.MinPartBytes && parts <= model.MaxParts; parts++ {
			devices := []*model.Device{small}
			for _, id := range model.PartNames("a:0", parts) {
				devices = append(devices, gpuWith(id, 0, model.PartVRAM(gib<<30, parts), size))
			}
			if got := DisplayCards(devices); !slices.Equal(got, want) {
				t.Errorf("%s in %d parts: %d display cards, want %d", size, parts, len(got), len(want))
			}
		}
	}
	if got := DisplayCards([]*model.Device{gpuWith("a:0-1of2", 0, "3G", "8G"), gpuWith("a:1", 0, "80G", "")}); got != nil {
		t.Errorf("the part %s is a display card", got[0].ID)
	}
}
