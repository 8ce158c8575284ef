package wire

import (
	"fmt"
	"strings"
)

// Card describes a set of identical GPUs that a job uses, based on the devices' current labels
// (properties such as model and vram). A field is omitted if the devices lack that label.
type Card struct {
	Count int    `json:"count"`
	Model string `json:"model,omitempty"`
	// MemoryGiB is the nominal memory of each GPU, as used in product names and selectors: 80 for
	// vram=81559M.
	MemoryGiB int64 `json:"memory_gib,omitempty"`
	// Part is set if the job has a part of a divided GPU. MemoryGiB is then the memory of the part.
	Part       bool   `json:"part,omitempty"`
	Vendor     string `json:"vendor,omitempty"`
	ComputeCap string `json:"compute_cap,omitempty"`
	// CUDA is the newest CUDA version that the first GPU's driver supports.
	CUDA string `json:"cuda,omitempty"`
}

// String returns a text such as "RTX 4090, 24G", "2 x RTX 4090, 24G" or "A100, 19G part".
func (c Card) String() string {
	var parts []string
	if c.Model != "" {
		parts = append(parts, ShortModel(c.Model))
	}
	switch {
	case c.Part:
		parts = append(parts, fmt.Sprint(c.MemoryGiB, "G part"))
	case c.MemoryGiB != 0:
		parts = append(parts, fmt.Sprint(c.MemoryGiB, "G"))
	}
	if c.Count > 1 {
		return fmt.Sprint(c.Count, " x ", strings.Join(parts, ", "))
	}
	return strings.Join(parts, ", ")
}

// CardsText describes a job's GPUs for display, or returns "" if none is known.
func CardsText(cards []Card) string {
	var texts []string
	for _, c := range cards {
		texts = append(texts, c.String())
	}
	return strings.Join(texts, "; ")
}

// ShortModel returns a GPU model name without its brand prefixes. The short name still matches in a
// selector.
func ShortModel(name string) string {
	for _, brand := range []string{"NVIDIA ", "GeForce ", "Tesla ", "AMD ", "Instinct ", "Radeon "} {
		name = strings.TrimPrefix(name, brand)
	}
	return name
}

// GPULoad is the current load on a GPU from all programs, including those outside rc. It is never
// stored in the Raft log. A value is omitted if the driver does not report it.
type GPULoad struct {
	// Utilization is the percentage of a recent second during which the GPU was busy.
	Utilization *int `cbor:"1,keyasint,omitempty" json:"utilization,omitempty"`
	// MemoryUsed and MemorySize are in bytes.
	MemoryUsed *uint64 `cbor:"2,keyasint,omitempty" json:"memory_used,omitempty"`
	MemorySize uint64  `cbor:"3,keyasint,omitempty" json:"memory_size,omitempty"`
}

// DividedText returns the error message for a request that names a divided GPU instead of a device.
// part is the ID of one of its parts.
func DividedText(gpu, part string) string {
	return fmt.Sprintf("%s is divided into parts; name one of them, such as %s", gpu, part)
}
