package model

import "slices"

// Check is a test that a host repeats on a faulty device to see whether the fault has cleared. A
// device returns to service automatically when the checks for all its faults pass (invariant 7 in
// DESIGN.md).
type Check uint8

// These values are persisted, so only add new ones at the end.
const (
	CheckNone      Check = 0 // only an operator can clear the fault
	CheckLeftovers Check = 1 // no process or memory of an ended job is on the GPU
	CheckDriver    Check = 2 // the driver lists the GPU, and programs can use it
	// CheckProcesses passes when no process of an ended job remains on the host. This concerns the
	// whole machine, so the host reports it in a separate message (Proof) instead of in a
	// per-device PassedCheck.
	CheckProcesses Check = 3
	// CheckRecovery passes when the driver requests no recovery action for the GPU.
	CheckRecovery Check = 4
)

// PassedCheck is a host's report that one of its devices has passed a Check.
type PassedCheck struct {
	Device string `cbor:"1,keyasint"` // the device's name on the host
	Check  Check  `cbor:"2,keyasint"`
}

// AwaitsChecks reports whether the device is out of service only for faults that its host can
// retest, so that it can return without an operator.
func (d *Device) AwaitsChecks() bool {
	return d.Reason == ReasonFault && !slices.ContainsFunc(d.Faults, func(f Fault) bool { return f.Check == CheckNone })
}

// AnsweredBy reports whether the checks in passed allow the device to return to service. That
// requires that the device is out of service only because of faults, and that passed includes the
// Check for each fault.
func (d *Device) AnsweredBy(passed []PassedCheck) bool {
	open := func(f Fault) bool { return !slices.Contains(passed, PassedCheck{Device: d.Name, Check: f.Check}) }
	return d.AwaitsChecks() && !slices.ContainsFunc(d.Faults, open)
}

// Resources is a job's measured resource usage. A value that was not measured is 0.
type Resources struct {
	// GPUSamples is the number of utilization readings across all the job's GPUs, and GPUPercentSum
	// is their sum.
	GPUSamples    uint64 `cbor:"1,keyasint,omitempty"`
	GPUPercentSum uint64 `cbor:"2,keyasint,omitempty"`
	// PeakGPUBytes is the most memory that was in use on one GPU of the job.
	PeakGPUBytes uint64 `cbor:"3,keyasint,omitempty"`
	// PeakHostBytes is the job's peak use of host memory.
	PeakHostBytes uint64 `cbor:"4,keyasint,omitempty"`
	// GPUs is a pointer so that Resources stays comparable. Use Conditions to read it.
	GPUs *[]GPUConditions `cbor:"290,keyasint,omitempty"`
}

// MeanGPUPercent returns the mean GPU utilization from 0 to 100, or false if it was not measured.
func (r Resources) MeanGPUPercent() (int, bool) {
	if r.GPUSamples == 0 {
		return 0, false
	}
	return int(min((r.GPUPercentSum+r.GPUSamples/2)/r.GPUSamples, 100)), true
}

// Device labels that agents set automatically, and that affect the scheduler or the clients.
const (
	// NVLinkLabel has the same value on the GPUs of a host that NVLink connects. Other GPUs lack it.
	NVLinkLabel = "nvlink"
	// MIGLabel is "on" if the device is a partition of an NVIDIA GPU (Multi-Instance GPU).
	// ProfileLabel then gives the partition's size.
	MIGLabel     = "mig"
	ProfileLabel = "profile"
	// UsedOutsideLabel names a process that uses the GPU but does not belong to an rc job, such as
	// "python (pid 4711)". A GPU without such a process does not have this label.
	UsedOutsideLabel = "used_outside"
	// FullLabel is like UsedOutsideLabel, but is present only while processes outside rc use more
	// than half of the GPU's memory.
	FullLabel = "rcd_full"
	// SharesLabel lists the host resources of which each job can use only a limited share, such as
	// "cpu+memory+pids". It is SharesNone if the host enforces no such limits.
	SharesLabel = "shares"
	SharesNone  = "none"
	// PythonLabelPrefix and a minor version, as in python3.12, form the label of a host whose jobs have
	// that Python in their PATH. The value is "true".
	PythonLabelPrefix = "python"
)

// Full reports whether processes outside rc leave too little GPU memory for the next job. It
// returns false while the device is allocated to a job or interactive reservation that rc cannot
// preempt (see Lease.Stoppable), because the user who has the device may have started those
// processes.
func (d *Device) Full() bool {
	if d.Lease != 0 && d.Victim == nil {
		return false
	}
	_, full := find(d.Detected, FullLabel)
	return full
}

// GPULabels returns the labels that agents detect for a GPU. CPU slots have none of them.
func GPULabels() []string {
	return []string{
		"vram", "vram_free", "vendor", "model", "driver", "cuda", "uuid", "pci", "numa", "compute_cap", "ecc", "power_limit", "unified_memory", "gfx",
		NVLinkLabel, MIGLabel, ProfileLabel, UsedOutsideLabel, FullLabel,
	}
}
