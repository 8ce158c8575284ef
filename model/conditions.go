package model

import "slices"

// OutsideUse records whether a process outside rc used a GPU during a job. Several readings are
// combined by taking the highest value.
type OutsideUse uint8

// The values are persisted: append only.
const (
	OutsideNotRead OutsideUse = 0 // the GPU's process list was never read
	OutsideNone    OutsideUse = 1
	OutsideUnsure  OutsideUse = 2 // it is unclear whether a process belongs to the job
	OutsideSeen    OutsideUse = 3
)

// GPUConditions describes the clock speed, throttling and outside use of one NVIDIA GPU during a
// job. Times are estimates: each sample stands for the time since the previous one.
type GPUConditions struct {
	Name string `cbor:"1,keyasint"` // the device's name on its host
	// MinMHz and MaxMHz are the range of the multiprocessor (SM) clock under load, or 0 if it was
	// not measured.
	MinMHz uint32 `cbor:"2,keyasint,omitempty"`
	MaxMHz uint32 `cbor:"3,keyasint,omitempty"`
	// SampledS is how long the throttling state was known, and ThrottledS is how much of that time
	// the GPU was throttled. PowerS, HeatS and HardwareS give the time for each cause, and can
	// overlap.
	SampledS   uint32 `cbor:"4,keyasint,omitempty"`
	ThrottledS uint32 `cbor:"5,keyasint,omitempty"`
	PowerS     uint32 `cbor:"6,keyasint,omitempty"`
	HeatS      uint32 `cbor:"7,keyasint,omitempty"`
	HardwareS  uint32 `cbor:"8,keyasint,omitempty"`

	Outside OutsideUse `cbor:"9,keyasint,omitempty"`
	// Outsider names the first process outside rc that was seen using the GPU, such as "python (pid
	// 4711, 2 GiB)". If none was seen, it can name a process of the desktop environment instead.
	Outsider string `cbor:"10,keyasint,omitempty"`
}

// Conditions returns the conditions of each NVIDIA GPU. r may be nil. The caller must not modify the slice.
func (r *Resources) Conditions() []GPUConditions {
	if r == nil || r.GPUs == nil {
		return nil
	}
	return *r.GPUs
}

// Disturbed reports whether heat or hardware has throttled a GPU, or a process outside rc has used one. The
// power limit does not count, because most GPUs reach it under full load. r may be nil.
func (r *Resources) Disturbed() bool {
	return slices.ContainsFunc(r.Conditions(), func(c GPUConditions) bool {
		return c.HeatS > 0 || c.HardwareS > 0 || c.Outside == OutsideSeen
	})
}
