package container

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// keepChecks is how long a record stays after it was last renewed. It outlasts the use of most
// images, because only the record of a download tells it from a local build once access is denied.
const keepChecks = 365 * 24 * time.Hour

// Checks is what the jobs of a host share about their checks for newer images. Each job has its own
// shim, so the records are files. A record that is lost or cannot be written costs another check,
// and lets a job run the host's copy, with a notice, if the registry denies access.
type Checks struct {
	Dir string // "": nothing is shared

	timeout time.Duration // for tests; 0: registryTimeout
}

// path returns the file of a record.
func (c Checks) path(key string) string {
	return filepath.Join(c.Dir, fmt.Sprintf("%x", sha256.Sum256([]byte(key))))
}

// note records a fact or renews its record, and removes the expired ones.
func (c Checks) note(fact string) {
	if c.Dir == "" || os.MkdirAll(c.Dir, 0o700) != nil {
		return
	}
	entries, _ := os.ReadDir(c.Dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > keepChecks {
			_ = os.Remove(filepath.Join(c.Dir, entry.Name()))
		}
	}
	_ = os.WriteFile(c.path(fact), nil, 0o600) // the truncation renews its time
}

// noted reports whether a fact was recorded within a period.
func (c Checks) noted(fact string, period time.Duration) bool {
	info, err := os.Stat(c.path(fact))
	return c.Dir != "" && err == nil && time.Since(info.ModTime()).Abs() < period
}
