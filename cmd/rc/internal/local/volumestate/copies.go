package volumestate

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"rcd/model"
)

// Copies describes the copies of one volume. A volume is identified by its directory, with {user}
// expanded, which is the same on all its hosts and never changes.
type Copies struct {
	// Hosts are the hosts that currently have the volume. The list is empty if rc has recorded
	// nothing.
	Hosts []string `json:"hosts,omitempty"`
	// Left are the hosts from which the volume was moved.
	Left []string `json:"left,omitempty"`
	// Moves counts how often the volume has left a host. It may have returned since.
	Moves int `json:"moves,omitempty"`
	// Outdated are the hosts whose copy has missed a sync, or has received only part of it.
	Outdated []string `json:"outdated,omitempty"`
	// Synced are the hosts that the volume's entry listed at the last sync. An entry on another
	// branch can list other hosts.
	Synced []string `json:"synced,omitempty"`
}

// MissedSync reports whether the copy on host may be outdated: the last sync did not complete there,
// or ran without rc knowing of that copy.
func (c Copies) MissedSync(host string) bool {
	wasOverlooked := len(c.Synced) > 0 && !slices.Contains(c.Synced, host) && !slices.Contains(c.Hosts, host)
	return wasOverlooked || slices.Contains(c.Outdated, host)
}

// MarkCurrent records that the copy on host has received the current files.
func (c *Copies) MarkCurrent(host string) {
	c.Outdated = slices.DeleteFunc(c.Outdated, func(other string) bool { return other == host })
	if c.MissedSync(host) {
		c.Synced = append(c.Synced, host)
	}
}

// MoveTo records that the volume has moved from the hosts in from, and is now only on those in to.
func (c *Copies) MoveTo(from, to []string) {
	isTarget := func(host string) bool { return slices.Contains(to, host) }
	leaving := slices.DeleteFunc(slices.Concat(c.Hosts, from), isTarget)
	if len(leaving) > 0 {
		c.Moves++
	}
	left := slices.DeleteFunc(slices.Concat(c.Left, leaving), isTarget)
	c.Left = slices.Compact(slices.Sorted(slices.Values(left)))
	c.Hosts = slices.Clone(to)
	c.Outdated = slices.DeleteFunc(c.Outdated, func(host string) bool { return !isTarget(host) })
}

// Follow returns v at its current location, if v names a host that the volume has left. Such a
// reference can come from an older job, or from .rc.yaml.
func (c Copies) Follow(v model.Volume) model.Volume {
	hasLeft := func(host string) bool { return slices.Contains(c.Left, host) }
	if len(c.Hosts) > 0 && slices.ContainsFunc(v.Hosts, hasLeft) {
		v.Hosts = slices.Clone(c.Hosts)
	}
	return v
}

// Copies returns what is recorded about the volume in dir.
func (s *Store) Copies(dir string) (Copies, error) { return read[Copies](s, copiesName(dir)) }

// UpdateCopies durably changes what is recorded about the volume in dir.
func (s *Store) UpdateCopies(ctx context.Context, dir string, change func(*Copies)) error {
	return update(ctx, s, copiesName(dir), change)
}

func copiesName(dir string) string { return fileName(dir) + ".copies" }

// ForgetManifest deletes this machine's copy of a volume's manifest. Call it when the volume has
// lost files that the manifest lists. rc then asks for a sync when the user next submits a job.
func (s *Store) ForgetManifest(dir string) error {
	if err := os.Remove(s.ManifestFile(dir)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ManifestFile returns the path for the local copy of a volume's manifest. The file's parent
// directory does not exist until the store is first written to.
func (s *Store) ManifestFile(dir string) string {
	return filepath.Join(s.dir, fileName(dir)+".manifest")
}
