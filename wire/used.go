package wire

import (
	"fmt"
	"slices"

	"rcd/model"
)

// Used is a job's GPU and host resource usage. A value that was not measured is omitted.
type Used struct {
	// MeanGPUPercent is the mean utilization of the job's GPUs, from 0 to 100, including idle
	// periods.
	MeanGPUPercent *int `cbor:"1,keyasint,omitempty" json:"mean_gpu_percent,omitempty"`
	// PeakGPUBytes is the most memory that was in use on any one of the job's GPUs.
	PeakGPUBytes uint64 `cbor:"2,keyasint,omitempty" json:"peak_gpu_bytes,omitempty"`
	// PeakHostBytes is the job's peak host memory usage.
	PeakHostBytes uint64 `cbor:"3,keyasint,omitempty" json:"peak_host_bytes,omitempty"`
	// GPUs has the clock speeds, throttling and outside use of each of the job's NVIDIA GPUs.
	GPUs *[]GPUConditions `cbor:"290,keyasint,omitempty" json:"gpus,omitempty"`
}

// UsedOf converts r to its API form. It returns nil if r is nil or contains no measurements.
func UsedOf(r *model.Resources) *Used {
	if r == nil {
		return nil
	}
	used := Used{PeakGPUBytes: r.PeakGPUBytes, PeakHostBytes: r.PeakHostBytes, GPUs: conditionsOf(r.Conditions())}
	if percent, measured := r.MeanGPUPercent(); measured {
		used.MeanGPUPercent = &percent
	}
	if used == (Used{}) {
		return nil
	}
	return &used
}

// UsedSoFar returns the usage so far of the running job on these GPUs, or nil if its host has not
// reported any.
func UsedSoFar(gpus []GPUUse) *Used {
	if i := slices.IndexFunc(gpus, func(g GPUUse) bool { return g.JobUsed != nil }); i >= 0 {
		return gpus[i].JobUsed
	}
	return nil
}

// Figures returns the name and value of each measurement, formatted for display. u may be nil.
func (u *Used) Figures() (all [][2]string) {
	if u == nil {
		return nil
	}
	if u.MeanGPUPercent != nil {
		all = append(all, [2]string{"mean GPU utilization", fmt.Sprintf("%d %%", *u.MeanGPUPercent)})
	}
	if u.PeakGPUBytes != 0 {
		all = append(all, [2]string{"peak GPU memory", MemoryText(u.PeakGPUBytes)})
	}
	if u.PeakHostBytes != 0 {
		all = append(all, [2]string{"peak host memory", MemoryText(u.PeakHostBytes)})
	}
	return all
}

// MemoryText formats a size in powers of 1024, the units that selectors use. It rounds up to a
// whole MiB, so that only zero is shown as 0.
func MemoryText(n uint64) string {
	if n < 1<<30 {
		return fmt.Sprintf("%d MiB", (n+1<<20-1)>>20)
	}
	return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
}
