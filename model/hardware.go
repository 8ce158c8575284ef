package model

import "slices"

// Check is a test that a host repeats on a device, and that answers a fault. A device returns to the
// pool by itself when the checks of all its faults pass (law 7).
type Check uint8

// The checks are persisted: append only.
const (
	CheckNone      Check = 0 // only an operator can answer the fault
	CheckLeftovers Check = 1 // no process or memory of an ended job is on the GPU
	CheckDriver    Check = 2 // the driver lists the GPU, and programs can use it
	// CheckProcesses: no process of an ended job is on the host. A Proof answers it, not a PassedCheck.
	CheckProcesses Check = 3
	// CheckRecovery: the driver requests no action for the GPU.
	CheckRecovery Check = 4
)

// PassedCheck is a check that passes on a device.
type PassedCheck struct {
	Device string `cbor:"1,keyasint"` // its name on the host
	Check  Check  `cbor:"2,keyasint"`
}

// AwaitsChecks reports whether the device is in quarantine only for faults that a check of its host can
// answer.
func (d *Device) AwaitsChecks() bool {
	return d.Reason == ReasonFault && !slices.ContainsFunc(d.Faults, func(f Fault) bool { return f.Check == CheckNone })
}

// AnsweredBy reports whether these checks of its host answer all faults of a device in quarantine.
func (d *Device) AnsweredBy(passed []PassedCheck) bool {
	open := func(f Fault) bool { return !slices.Contains(passed, PassedCheck{Device: d.Name, Check: f.Check}) }
	return d.AwaitsChecks() && !slices.ContainsFunc(d.Faults, open)
}

// Resources is what a job has used. A value that was not measured is 0.
type Resources struct {
	// GPUSamples is the number of readings of the utilisation, over all GPUs of the job, and
	// GPUPercentSum their sum.
	GPUSamples    uint64 `cbor:"1,keyasint,omitempty"`
	GPUPercentSum uint64 `cbor:"2,keyasint,omitempty"`
	// PeakGPUBytes is the most memory that was in use on one GPU of the job.
	PeakGPUBytes uint64 `cbor:"3,keyasint,omitempty"`
	// PeakHostBytes is the most memory of the host that the job has used at once.
	PeakHostBytes uint64 `cbor:"4,keyasint,omitempty"`
	// GPUs is read with Conditions. It is a pointer, so that Resources is comparable.
	GPUs *[]GPUConditions `cbor:"290,keyasint,omitempty"`
}

// MeanGPUPercent returns the mean utilisation of the GPUs from 0 to 100, or false if it was not measured.
func (r Resources) MeanGPUPercent() (int, bool) {
	if r.GPUSamples == 0 {
		return 0, false
	}
	return int(min((r.GPUPercentSum+r.GPUSamples/2)/r.GPUSamples, 100)), true
}

// Labels that an agent detects, and on which the scheduler or the clients act.
const (
	// NVLinkLabel has the same value on the GPUs of a host that NVLink connects. Other GPUs lack it.
	NVLinkLabel = "nvlink"
	// MIGLabel is "on" for a slice of a GPU, whose size is in ProfileLabel.
	MIGLabel     = "mig"
	ProfileLabel = "profile"
	// UsedOutsideLabel names the process that uses a GPU without a lease, such as "python (pid 4711)".
	// Other GPUs lack it.
	UsedOutsideLabel = "used_outside"
	// FullLabel is like UsedOutsideLabel, while such processes have more than half of the memory of a GPU.
	FullLabel = "rcd_full"
	// SharesLabel lists the resources whose shares the host enforces, such as "cpu+memory+pids", or is
	// SharesNone.
	SharesLabel = "shares"
	SharesNone  = "none"
)

// Full reports whether processes outside rc leave too little memory for the next job. That is not known
// during the lease of an ordinary job or a hold, whose owner may have started them.
func (d *Device) Full() bool {
	if d.Lease != 0 && d.Victim == nil {
		return false
	}
	_, full := find(d.Detected, FullLabel)
	return full
}

// GPULabels returns the labels that agents detect for a GPU. No slot has them.
func GPULabels() []string {
	return []string{
		"vram", "vram_free", "vendor", "model", "driver", "cuda", "uuid", "pci", "numa", "compute_cap", "ecc", "power_limit", "unified_memory", "gfx",
		NVLinkLabel, MIGLabel, ProfileLabel, UsedOutsideLabel, FullLabel,
	}
}
