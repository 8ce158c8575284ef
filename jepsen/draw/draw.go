// Package draw generates random clusters for property tests. The tests compare the scheduler with
// its oracle, and check that package fsm's explanations match the scheduler's decisions.
package draw

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pgregory.net/rapid"

	"rcd/model"
)

// keys are those of the labels that the selectors of Job use.
var keys = []string{"a", "b", "c", "d", "m_free"}

// Device returns a device in any state. Four IDs in a row are on one host: h0, h1 and so on.
func Device(t *rapid.T, id int) *model.Device {
	host := fmt.Sprint("h", id/4)
	d := &model.Device{ID: fmt.Sprintf("%s:%02d", host, id), Host: host, Name: fmt.Sprint(id)}
	d.State = rapid.SampledFrom([]model.DeviceState{model.DeviceReady, model.DeviceReady, model.DeviceBusy, model.DeviceUnknown}).Draw(t, "state")
	d.MaxRuntimeS = rapid.SampledFrom([]int64{0, 0, 0, 100, 200, 300}).Draw(t, "ceiling")
	d.Suspect = rapid.SampledFrom([]string{"", "", "", "why"}).Draw(t, "suspect")
	if d.Suspect != "" {
		d.PauseEndUptimeMS = rapid.SampledFrom([]int64{0, 300_000}).Draw(t, "pause end")
		d.FailedUsers = rapid.SampledFrom([][]string{nil, {"ann"}, {"ben"}, {"ann", "cid"}}).Draw(t, "failed users")
	}
	d.Drain = Drain(t)
	if d.State == model.DeviceBusy {
		d.Lease, d.FreeByMS = 1, End(t)
		d.Permanent = d.FreeByMS == 0 && rapid.Bool().Draw(t, "permanent")
	}
	if d.State != model.DeviceReady {
		d.Absent = rapid.IntRange(0, 3).Draw(t, "absent") == 0
	}
	for _, k := range keys {
		if rapid.Bool().Draw(t, "declared") {
			d.Declared = append(d.Declared, model.Label{Key: k, Value: rapid.SampledFrom([]string{"1", "2"}).Draw(t, "value")})
		}
		if rapid.IntRange(0, 3).Draw(t, "detected") == 0 {
			d.Detected = append(d.Detected, model.Label{Key: k, Value: "3"})
		}
	}
	if mode := rapid.SampledFrom([]string{"", "", "off", "on"}).Draw(t, "mig"); mode != "" {
		d.Detected = append(d.Detected, model.Label{Key: "mig", Value: mode})
	}
	if rack := rapid.SampledFrom([]string{"", "r1", "r1", "r2"}).Draw(t, "rack"); rack != "" {
		d.Declared = append(d.Declared, model.Label{Key: model.RackLabel, Value: rack})
	}
	d.Detected = append(d.Detected, model.Label{Key: model.ProtocolLabel, Value: rapid.SampledFrom([]string{"7", "7", "7", "6"}).Draw(t, "protocol")})
	return d
}

// Drain returns the drain of a host, mostly nil.
func Drain(t *rapid.T) *model.Drain {
	return rapid.SampledFrom([]*model.Drain{nil, nil, nil, nil, {}}).Draw(t, "drain")
}

// End returns the uptime by which a busy device is free, 0 if that is unknown.
func End(t *rapid.T) int64 {
	return rapid.SampledFrom([]int64{0, 50_000, 100_000, 200_000, 400_000, 800_000}).Draw(t, "free by")
}

// Job returns a queued job of ann, ben or cid, for the devices with IDs below 12.
func Job(t *rapid.T, number uint64) *model.Job {
	j := &model.Job{Number: number, QueueAtMS: int64(rapid.IntRange(0, 5).Draw(t, "at"))}
	j.Submitter = rapid.SampledFrom([]string{"ann", "ben", "cid"}).Draw(t, "submitter")
	switch rapid.IntRange(0, 5).Draw(t, "target") {
	case 0:
		id := rapid.IntRange(0, 12).Draw(t, "device")
		j.Pinned = fmt.Sprintf("h%d:%02d", id/4, id)
	case 1:
		id := 4*rapid.IntRange(0, 2).Draw(t, "host") + rapid.IntRange(0, 1).Draw(t, "device")
		j.Pinned, j.Count = fmt.Sprintf("h%d:%02d,h%[1]d:%02[3]d", id/4, id, id+2), 2
	case 2:
		j.Count = uint32(rapid.IntRange(1, 4).Draw(t, "count"))
		j.Hosts = uint32(rapid.IntRange(0, 3).Draw(t, "hosts"))
		fallthrough
	default:
		j.Selector = rapid.SampledFrom([]string{"a", "a>=2", "a=1", "b,c", "!d", "a in (1,3)", "c!=2", "d>=1,!a", "a,m_free>=2", "!zz", "mig=on"}).Draw(t, "selector")
	}
	if rapid.Bool().Draw(t, "asks") {
		j.RuntimeRequested, j.MaxRuntimeS = true, rapid.SampledFrom([]int64{5, 50, 100, 110, 200, 250, 300, 301, 400, 3600, 3601, 1e6}).Draw(t, "runtime")
	}
	j.Work = Source(t)
	return j
}

// Source returns from which host a job fetches files, mostly none.
func Source(t *rapid.T) *model.Work {
	return &model.Work{FetchFrom: rapid.SampledFrom([]string{"", "", "", "", "h0", "h1", "h2"}).Draw(t, "source")}
}

// Groups returns the groups that own some of the first four hosts, by name.
func Groups(t *rapid.T) []*model.Group {
	groups := map[string]*model.Group{}
	for i := range 4 {
		name := rapid.SampledFrom([]string{"", "", "ann", "ben"}).Draw(t, "owner")
		if name == "" {
			continue
		}
		groups[name] = cmp.Or(groups[name], &model.Group{Name: name, Members: []string{name}, NoGuests: rapid.IntRange(0, 3).Draw(t, "guests") == 0})
		groups[name].Hosts = append(groups[name].Hosts, fmt.Sprint("h", i))
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b *model.Group) int { return cmp.Compare(a.Name, b.Name) })
}

// Card returns a ready device, mostly with a model and a size.
func Card(t *rapid.T, id int) *model.Device {
	d := Device(t, id)
	d.State, d.Lease, d.FreeByMS, d.Absent, d.Drain, d.Permanent = model.DeviceReady, 0, 0, false, nil, false
	if rapid.IntRange(0, 2).Draw(t, "healthy") > 0 {
		d.Suspect, d.PauseEndUptimeMS, d.FailedUsers = "", 0, nil
	}
	kind := rapid.SampledFrom([][2]string{{"A10", "23028M"}, {"4090", "24564M"}, {"H100", "81559M"}, {"H100", "81559M"}, {"T400", "4096M"}, {}}).Draw(t, "card")
	if kind[0] != "" {
		d.Declared = append(d.Declared, model.Label{Key: "model", Value: kind[0]}, model.Label{Key: "vram", Value: kind[1]})
		slices.SortFunc(d.Declared, func(a, b model.Label) int { return cmp.Compare(a.Key, b.Key) })
	}
	return d
}
