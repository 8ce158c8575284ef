package model

import "slices"

// OutsideUse is whether a process outside rc has used a GPU during a job. The result of several
// readings is the highest one.
type OutsideUse uint8

// The values are persisted: append only.
const (
	OutsideNotRead OutsideUse = 0 // no reading had the processes of the GPU
	OutsideNone    OutsideUse = 1
	OutsideUnsure  OutsideUse = 2 // a process could not be assigned to the job, or to anything else
	OutsideSeen    OutsideUse = 3
)

// GPUConditions are the conditions under which a job has run on one NVIDIA GPU. Times are estimates: each
// sample counts for the seconds since the one before.
type GPUConditions struct {
	Name string `cbor:"1,keyasint"` // of the device on its host
	// MinMHz and MaxMHz are the range of the clock of the multiprocessors under load; 0: not measured.
	MinMHz uint32 `cbor:"2,keyasint,omitempty"`
	MaxMHz uint32 `cbor:"3,keyasint,omitempty"`
	// SampledS is the time for which it is known whether the GPU was throttled, and ThrottledS the part of
	// it in which it was. The times of the reasons can overlap.
	SampledS   uint32 `cbor:"4,keyasint,omitempty"`
	ThrottledS uint32 `cbor:"5,keyasint,omitempty"`
	PowerS     uint32 `cbor:"6,keyasint,omitempty"`
	HeatS      uint32 `cbor:"7,keyasint,omitempty"`
	HardwareS  uint32 `cbor:"8,keyasint,omitempty"`

	Outside OutsideUse `cbor:"9,keyasint,omitempty"`
	// Outsider names the process that made Outside OutsideSeen, else one of a desktop: "python (pid 4711, 2 GiB)".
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
