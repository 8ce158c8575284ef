package fileserver

import (
	"context"
	"sync/atomic"

	"rcd/agent/mounttable"
	"rcd/internal/disk/room"
)

// Disk is the file system that contains a path, or will contain it.
type Disk struct {
	Mount mounttable.Mount
	room.Disk
	ID string // the result of room.Disk.ID
}

// Measure is like Check, but reports no fault, because no job needs the path now. The disk is nil if
// the path is inaccessible, or if its file system is missing, hangs or is skipped (LeftAlone).
func (m *Monitor) Measure(ctx context.Context, r Request) (Finding, *Disk) {
	var disk atomic.Pointer[Disk] // a probe that hangs outlives this call
	found, err := m.run(ctx, &probe{Request: r, disk: &disk})
	if err != nil || found.State == Unmounted || found.State == Unresponsive {
		return found, nil
	}
	measured := disk.Load()
	if measured != nil && !r.Background {
		m.noteMeasurement(measured.Mount.Point)
	}
	return found, measured
}

// measure stores the disk of the path, which resolve has followed as far as it exists.
func (p *probe) measure() error {
	return p.call(p.Path, func() error {
		disk, err := room.Stat(p.Path)
		if err == nil {
			p.disk.Store(&Disk{Mount: p.mount, Disk: disk, ID: disk.ID()})
		}
		return err
	})
}
