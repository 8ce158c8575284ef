package wire

import (
	"fmt"
	"strings"
)

// Card describes the GPUs of a job that are of one kind, by the present labels of their devices. A field is
// omitted if they lack its label.
type Card struct {
	Count int    `json:"count"`
	Model string `json:"model,omitempty"`
	// MemoryGiB is the memory of each, as in the name of the card and in a selector: 80 for vram=81559M.
	MemoryGiB  int64  `json:"memory_gib,omitempty"`
	Vendor     string `json:"vendor,omitempty"`
	ComputeCap string `json:"compute_cap,omitempty"`
	// CUDA is the newest version that the driver of the first one supports.
	CUDA string `json:"cuda,omitempty"`
}

// String returns a text such as "RTX 4090, 24G" or "2 x RTX 4090, 24G".
func (c Card) String() string {
	var parts []string
	if c.Model != "" {
		parts = append(parts, ShortModel(c.Model))
	}
	if c.MemoryGiB != 0 {
		parts = append(parts, fmt.Sprint(c.MemoryGiB, "G"))
	}
	if c.Count > 1 {
		return fmt.Sprint(c.Count, " x ", strings.Join(parts, ", "))
	}
	return strings.Join(parts, ", ")
}

// CardsText returns the cards of a job for display, or "" if none is known.
func CardsText(cards []Card) string {
	var texts []string
	for _, c := range cards {
		texts = append(texts, c.String())
	}
	return strings.Join(texts, "; ")
}

// ShortModel returns a model without its brand. A selector still finds it by the rest.
func ShortModel(name string) string {
	for _, brand := range []string{"NVIDIA ", "GeForce ", "Tesla ", "AMD ", "Instinct ", "Radeon "} {
		name = strings.TrimPrefix(name, brand)
	}
	return name
}

// GPULoad is the current use of a GPU by all programs, also those outside rc. It is never in the log. A figure
// is omitted if the driver does not report it.
type GPULoad struct {
	// Utilization is the part of a recent second in which the GPU computed, in percent.
	Utilization *int `cbor:"1,keyasint,omitempty" json:"utilization,omitempty"`
	// MemoryUsed and MemorySize are in bytes.
	MemoryUsed *uint64 `cbor:"2,keyasint,omitempty" json:"memory_used,omitempty"`
	MemorySize uint64  `cbor:"3,keyasint,omitempty" json:"memory_size,omitempty"`
}
