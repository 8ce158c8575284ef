package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/internal/text/textfmt"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// Limits of the requests for the current use of GPUs, one for each job on a page.
const (
	maxSampledJobs = 64
	sampledAtOnce  = 16
	sampleTimeout  = time.Second // for all of them
)

// occupancy is what neighbouring devices of a host have in common, so that a job with eight GPUs is shown once.
type occupancy struct {
	State       wire.Availability
	Held        bool   // its job is a hold
	Cause       string // of the state, unless that is a job
	Process     string // that uses the device outside rc
	JobID       string
	ReservedFor string
	ClaimedFor  string
}

func occupancyOf(d *wire.DeviceView) occupancy {
	o := occupancy{State: wire.AvailabilityOf(d), Held: d.Kind == "hold", JobID: d.JobID, ReservedFor: d.ReservedFor, ClaimedFor: d.ClaimedFor}
	switch {
	case o.State == wire.DeviceQuarantined && d.ReturnsByItself:
		o.Cause = d.QuarantineReason + " (returns to service automatically)"
	case o.State == wire.DeviceQuarantined:
		o.Cause = d.QuarantineReason
	case d.NotDeclared:
		o.Cause = "its host no longer reports it"
	case d.BlockedBy != "":
		o.Cause = "waits for the job on " + d.BlockedBy + ", which uses the same GPU"
	case o.State == wire.DeviceUsedOutside:
		o.Process = d.UsedOutside
	case o.State == wire.DeviceFull:
		o.Cause = "used outside rc by " + d.UsedOutside
	case o.State == wire.DeviceDisplay:
		o.Cause = "a display GPU, only for jobs that request it by name or model"
	case o.State == wire.DeviceForeign:
		o.Cause = "only for members of group " + d.Group
	case o.State == wire.DeviceFree && d.Suspect != "":
		o.Cause = "may be faulty: " + d.Suspect
	}
	return o
}

// Class returns the class that has the colours of the state.
func (o occupancy) Class() string {
	switch {
	case o.State == wire.DeviceFree:
		return "good"
	case o.State == wire.DeviceBusy && o.Held:
		return "hold"
	case o.State == wire.DeviceBusy:
		return "job"
	case o.State == wire.DeviceQuarantined:
		return "bad"
	}
	return "warn"
}

// deviceGroup is neighbouring devices with the same occupancy.
type deviceGroup struct {
	occupancy
	Devices []deviceLine
	Job     *wire.Job // what the devices and the timeline know of the job or hold, or nil
	// EndsBy and IdleSince are those of the period of the job.
	EndsBy, IdleSince *time.Time
	// Divided is set if the group stands for the parts of one GPU. Devices then has only that GPU's ID.
	Divided *dividedGPU
}

// deviceLine is the hardware of a device with its current use.
type deviceLine struct {
	ID, Name string
	hardware
	Use wire.GPUUse // zero if it is not known
}

// hardware is the kind of a device, from its labels. What they lack is "".
type hardware struct {
	Model, Memory string
	Part          bool // of a divided GPU; Memory is the limit of the part
}

// labelValues returns the value of each label by its key.
func labelValues(labels []wire.Label) map[string]string {
	values := map[string]string{}
	for _, l := range labels {
		if _, known := values[l.Key]; !known || l.Source == "detected" { // as in selectors
			values[l.Key] = l.Value
		}
	}
	return values
}

func hardwareOf(d *wire.Device) hardware {
	values := labelValues(d.Labels)
	h := hardware{Model: strings.TrimSpace(cmp.Or(values["model"], values["gpu"]) + " " + values["profile"]), Memory: values["vram"]}
	_, h.Part = values[model.PartLabel]
	for unit, shift := range map[string]int{"M": 20, "G": 30} {
		if number, found := strings.CutSuffix(values["vram"], unit); found {
			if n, err := strconv.ParseUint(number, 10, 32); err == nil {
				h.Memory = wire.MemoryText(n << shift)
			}
		}
	}
	if whole, err := typed.Size(values[model.WholeVRAMLabel]); h.Part && err == nil && whole > 0 {
		_, parts := model.GPUOf(d.ID)
		h.Memory = wire.MemoryText(model.PartBytes(uint64(whole), parts)) // the label vram is rounded down
	}
	return h
}

// activity is what the jobs on devices do now, by the ID of the device.
type activity struct {
	periods map[string]wire.Period // of the job that has the device
	uses    map[string]wire.GPUUse
	partial bool // there are more jobs than maxSampledJobs
}

// activityOf returns the activity on devices. It omits the use of GPUs whose hosts do not respond in time.
func (v *visit) activityOf(devices []wire.DeviceView, t *wire.Timeline) activity {
	a := activity{periods: map[string]wire.Period{}, uses: map[string]wire.GPUUse{}}
	holders := map[string]string{}
	var jobs []string
	for _, d := range devices {
		holders[d.Device.ID] = d.JobID
		if d.JobID == "" || d.Device.State == "unknown" || v.stale || slices.Contains(jobs, d.JobID) {
			continue
		}
		if a.partial = len(jobs) == maxSampledJobs; !a.partial {
			jobs = append(jobs, d.JobID)
		}
	}
	for _, lane := range t.Devices {
		for _, p := range lane.Periods {
			if p.JobID != "" && p.JobID == holders[lane.DeviceID] && p.Kind != wire.PeriodExpected {
				a.periods[lane.DeviceID] = p
			}
		}
	}
	ctx, cancel := context.WithTimeout(v.ctx, sampleTimeout)
	defer cancel()
	uses, turns := make([][]wire.GPUUse, len(jobs)), make(chan struct{}, sampledAtOnce)
	var wait sync.WaitGroup
	for i, id := range jobs {
		turns <- struct{}{}
		wait.Go(func() {
			defer func() { <-turns }()
			uses[i], _ = v.GPUs(ctx, id) // the page is useful without them
		})
	}
	wait.Wait()
	for _, use := range slices.Concat(uses...) {
		a.uses[use.Device] = use
	}
	return a
}

// groupsOf returns the devices of a host in the order of their numbers.
func (a activity) groupsOf(devices []wire.DeviceView, now time.Time) (groups []deviceGroup) {
	for _, d := range slices.SortedStableFunc(slices.Values(devices), byNumber) {
		if o := occupancyOf(&d); len(groups) == 0 || groups[len(groups)-1].occupancy != o {
			g := deviceGroup{occupancy: o}
			if d.JobID != "" {
				p := a.periods[d.Device.ID]
				g.EndsBy, g.IdleSince = p.End, p.IdleSince
				if p.Start.IsZero() {
					p.Start = now.Add(-time.Duration(d.ElapsedSeconds) * time.Second)
				}
				g.Job = &wire.Job{ID: d.JobID, Kind: d.Kind, Submitter: d.Holder, Reason: d.Reason, Command: d.Command, Name: p.Name, Array: p.Array, StartedAt: &p.Start}
				g.Job.Preemptible, g.Job.Preemption = d.Preemptible, d.Preemption
			}
			groups = append(groups, g)
		}
		g := &groups[len(groups)-1]
		g.Devices = append(g.Devices, deviceLine{d.Device.ID, d.Device.Name, hardwareOf(&d.Device), a.uses[d.Device.ID]})
	}
	return groups
}

func byNumber(a, b wire.DeviceView) int { return compareDevices(a.Device.ID, b.Device.ID) }

// compareDevices orders the IDs of a host's devices: gpu2 before gpu10, and parts in the place of
// their GPU.
func compareDevices(a, b string) int {
	const digits = "0123456789"
	numerically := func(x, y string) int { return cmp.Or(len(x)-len(y), strings.Compare(x, y)) }
	x, _ := model.GPUOf(a)
	y, _ := model.GPUOf(b)
	return cmp.Or(strings.Compare(strings.TrimRight(x, digits), strings.TrimRight(y, digits)), numerically(x, y), numerically(a, b))
}

// inventory returns the hardware of devices, such as "8 × NVIDIA H200, 140.4 GiB", and whether all are the same.
func inventory(devices []wire.DeviceView) (text string, uniform bool) {
	var kinds []hardware
	count := map[hardware]int{}
	for _, d := range devices {
		h := hardwareOf(&d.Device)
		if count[h]++; count[h] == 1 {
			kinds = append(kinds, h)
		}
	}
	var parts []string
	for _, h := range kinds {
		switch name := strings.Trim(h.Model+", "+h.Memory, ", "); {
		case h.Part:
			parts = append(parts, fmt.Sprintf("%s of %s, %s each", textfmt.Count(count[h], "part"), cmp.Or(h.Model, "a GPU"), h.Memory))
		case name != "":
			parts = append(parts, fmt.Sprintf("%d × %s", count[h], name))
		}
	}
	return strings.Join(parts, "; "), len(kinds) <= 1
}
