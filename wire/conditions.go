package wire

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/model"
)

// GPUConditions records what may have affected a job's speed on one NVIDIA GPU: clock speeds,
// throttling and use by other programs. A value that was not measured is omitted.
type GPUConditions struct {
	// Name is the device's name on its host, such as gpu0.
	Name string `cbor:"1,keyasint" json:"name"`
	// MinClockMHz is the lowest streaming multiprocessor (SM) clock speed seen under load.
	MinClockMHz uint32 `cbor:"2,keyasint,omitempty" json:"min_clock_mhz,omitempty"`
	// MaxClockMHz is the highest SM clock speed seen under load.
	MaxClockMHz uint32 `cbor:"3,keyasint,omitempty" json:"max_clock_mhz,omitempty"`
	// Throttled records how long the driver lowered the clock speed, and why.
	Throttled *Throttled `cbor:"4,keyasint,omitempty" json:"throttled,omitempty"`
	// UsedOutside is whether a process outside rc has used the GPU.
	UsedOutside *bool `cbor:"5,keyasint,omitempty" json:"used_outside,omitempty"`
	// OutsideProcess names the first process outside rc that used the GPU. If there was none, it
	// may name a small desktop process, which does not set UsedOutside.
	OutsideProcess string `cbor:"6,keyasint,omitempty" json:"outside_process,omitempty"`
}

// Throttled estimates how long a GPU was throttled. The times for different reasons can overlap.
type Throttled struct {
	// Seconds is the time throttled for any reason. Unlike the per-reason fields, it includes
	// thermal and hardware slowdowns while the GPU was idle.
	Seconds uint32 `cbor:"1,keyasint" json:"seconds"`
	// SampledSeconds is the time that the samples cover.
	SampledSeconds uint32 `cbor:"2,keyasint" json:"sampled_seconds"`
	// PowerSeconds is the time at the power limit.
	PowerSeconds uint32 `cbor:"3,keyasint" json:"power_seconds"`
	// HeatSeconds is the time in which the GPU or its memory was too hot.
	HeatSeconds uint32 `cbor:"4,keyasint" json:"heat_seconds"`
	// HardwareSeconds is the time spent in other hardware slowdowns, such as a power brake
	// triggered by the power supply.
	HardwareSeconds uint32 `cbor:"5,keyasint" json:"hardware_seconds"`
}

const notMeasured = "not measured"

// conditionsOf converts all to its API form. It returns nil if all is empty.
func conditionsOf(all []model.GPUConditions) *[]GPUConditions {
	if len(all) == 0 {
		return nil
	}
	list := make([]GPUConditions, len(all))
	for i, c := range all {
		list[i] = GPUConditions{Name: c.Name, MinClockMHz: c.MinMHz, MaxClockMHz: c.MaxMHz, OutsideProcess: c.Outsider}
		if c.SampledS > 0 {
			list[i].Throttled = &Throttled{Seconds: c.ThrottledS, SampledSeconds: c.SampledS, PowerSeconds: c.PowerS, HeatSeconds: c.HeatS, HardwareSeconds: c.HardwareS}
		}
		if c.Outside == model.OutsideNone || c.Outside == model.OutsideSeen {
			list[i].UsedOutside = new(c.Outside == model.OutsideSeen)
		}
	}
	return &list
}

// Conditions returns the clock speeds, throttling and outside use of each NVIDIA GPU. u may be nil.
func (u *Used) Conditions() []GPUConditions {
	if u == nil || u.GPUs == nil {
		return nil
	}
	return *u.GPUs
}

// ConditionFigures returns name and value pairs for display that describe each GPU's clock speeds,
// throttling and outside use. Unlike Figures, it also lists values that were not measured.
func (u *Used) ConditionFigures() (all [][2]string) {
	for _, c := range u.Conditions() {
		all = append(all,
			[2]string{"clock of " + c.Name, c.clockText()},
			[2]string{"throttling of " + c.Name, c.Throttled.text()},
			[2]string{"outside use of " + c.Name, c.outsideText()})
	}
	return all
}

func (c GPUConditions) clockText() string {
	switch c.MaxClockMHz {
	case 0:
		return notMeasured
	case c.MinClockMHz:
		return fmt.Sprintf("%d MHz under load", c.MaxClockMHz)
	}
	return fmt.Sprintf("%d to %d MHz under load", c.MinClockMHz, c.MaxClockMHz)
}

func (c GPUConditions) outsideText() string {
	switch {
	case c.OutsideProcess != "":
		return c.OutsideProcess
	case c.UsedOutside == nil:
		return notMeasured
	case *c.UsedOutside:
		return "an unknown process"
	}
	return "none"
}

func (t *Throttled) text() string {
	switch {
	case t == nil:
		return notMeasured
	case t.Seconds == 0:
		return "none"
	}
	var reasons []string
	for _, r := range []struct {
		name    string
		seconds uint32
	}{{"heat", t.HeatSeconds}, {"hardware", t.HardwareSeconds}, {"power limit", t.PowerSeconds}} {
		if r.seconds > 0 {
			reasons = append(reasons, r.name+" "+secondsText(r.seconds))
		}
	}
	if t.Seconds > t.HeatSeconds+t.HardwareSeconds+t.PowerSeconds {
		reasons = append(reasons, "heat or hardware while idle")
	}
	return fmt.Sprintf("about %s (%s)", secondsText(t.Seconds), strings.Join(reasons, ", "))
}

func secondsText(n uint32) string { return (time.Duration(n) * time.Second).String() }

// Disturbance returns a one-line summary of the GPUs that were throttled by heat or hardware, or
// used by a process outside rc. It returns "" if there are none. Pass either one job or, for a
// multi-node job, the Job of each host.
func Disturbance(jobs ...Job) string {
	var heat, hardware, outside []string
	for _, j := range jobs {
		for _, c := range j.Used.Conditions() {
			name := c.Name
			if host, _, found := strings.Cut(j.DeviceID, ":"); found && len(jobs) > 1 {
				name = model.DeviceID(host, name)
			}
			if c.Throttled != nil && c.Throttled.HeatSeconds > 0 {
				heat = append(heat, name)
			}
			if c.Throttled != nil && c.Throttled.HardwareSeconds > 0 {
				hardware = append(hardware, name)
			}
			if c.UsedOutside != nil && *c.UsedOutside {
				outside = append(outside, name)
			}
		}
	}
	return strings.Join(slices.Concat(
		disturbed("heat throttled", heat), disturbed("hardware throttled", hardware), disturbed("a process outside rc used", outside)), "; ")
}

// disturbed returns the part of Disturbance for one cause, or nil if gpus is empty.
func disturbed(cause string, gpus []string) []string {
	switch len(gpus) {
	case 0:
		return nil
	case 1, 2:
		return []string{cause + " " + strings.Join(gpus, " and ")}
	}
	return []string{fmt.Sprintf("%s %d GPUs", cause, len(gpus))}
}
