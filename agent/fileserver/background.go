package fileserver

import (
	"context"
	"errors"
	"time"

	"rcd/agent/proc"
)

// idleAfter is how long a host counts as busy after its last job. That is enough for a few measurements
// of what the job has written.
const idleAfter = 5 * time.Minute

var errLeftAlone = errors.New("the path is left to the automounter")

// NoteJob records that the host has a job now.
func (m *Monitor) NoteJob() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastJob = time.Now()
}

// noteMeasurement records that the agent has measured the file system at a mount point. Such
// measurements keep it mounted anyway, so background requests need not avoid it.
func (m *Monitor) noteMeasurement(point string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.measured[point] = time.Now()
}

// isIdle reports whether neither a job nor the agent has recently needed the mount at a point.
func (m *Monitor) isIdle(point string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.lastJob) > idleAfter && time.Since(m.measured[point]) > idleAfter
}

// LeavesAlone reports whether periodic work must skip a path; see Request.Background.
func (m *Monitor) LeavesAlone(ctx context.Context, user *proc.User, path string) bool {
	found, err := m.probe(ctx, Request{User: user, Path: path, Background: true})
	return err != nil || found.State == LeftAlone
}

// disturbsAutomounter reports whether accessing a path would mount a file system, or keep an idle
// share mounted. It reads only the mount table, because each lookup of a path restarts the timeout
// of its automount (Linux, Documentation/filesystems/autofs.rst, "last_used").
func (p *probe) disturbsAutomounter(path string) bool {
	mount := p.table.Containing(path)
	if mount.IsAutomounter() {
		return true
	}
	return !mount.IsLocal() && p.table.IsAutomounted(mount) && p.isIdle(mount.Point)
}
