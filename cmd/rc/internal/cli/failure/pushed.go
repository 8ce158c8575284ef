package failure

import "rcd/internal/files/edits"

// Pushed is the outcome of rc push. Paths are sorted, and relative to Directory.
type Pushed struct {
	Directory string    `json:"directory"`
	Written   []string  `json:"written"`
	Bytes     int64     `json:"bytes"`
	Skipped   []Skipped `json:"skipped"`
}

// Skipped is a file that at least one rank did not accept.
type Skipped struct {
	Path   string        `json:"path"`
	Reason edits.Verdict `json:"reason"`
}
