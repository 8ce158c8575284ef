package fileserver

import (
	"context"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
	"rcd/agent/proc"
	"rcd/internal/files/volumedir"
	"rcd/model"
)

const (
	// Timeout is how long one access may take before its share counts as unresponsive.
	Timeout = 10 * time.Second
	// recheckEvery is the pause between two checks of a faulty directory.
	recheckEvery = 3 * time.Second
	// forgetAfter is how long a fault or a mount point is remembered after a job last needed it.
	forgetAfter = 24 * time.Hour
	// maxWatches limits the faults that are watched. The oldest one makes room for a new one.
	maxWatches = 32
)

// State is the result of a check.
type State uint8

// The states of a path.
const (
	Usable       State = iota
	Unusable           // it does not exist, or the account has no access
	Unmounted          // it is on the local disk, beneath the mount point of a file system that is not mounted
	Unresponsive       // it is on a share that hangs or fails, or that the automounter cannot mount
	LeftAlone          // it was not examined; see Request.Background
)

// Request is a path to check.
type Request struct {
	User *proc.User // nil for the agent's own user
	Path string     // absolute
	// Access is the permissions that the user needs, such as unix.R_OK.
	Access uint32
	// Shared means that several hosts should have the directory, so Finding.Bare applies.
	Shared bool
	// Background marks periodic work that no job waits for. The path is then LeftAlone if an access
	// would trigger an automounter, or keep an otherwise unused share from being unmounted.
	Background bool
}

// Finding describes a path.
type Finding struct {
	State State
	// Point is the mount point of an Unmounted or Unresponsive file system. It is empty for a user's own
	// mount, whose path is private, and whose failure is no fault of the host.
	Point string
	// Exists reports whether the path was found, possibly beneath an Unmounted mount point.
	Exists bool
	// Bare means that the path is an empty directory on a local disk, as an unused mount point is.
	Bare bool
	// Automounts means that an automounter can mount file systems inside the directory.
	Automounts bool
}

// watch is a path that is checked repeatedly, until its fault is gone.
type watch struct {
	Request
	found  Finding
	needed time.Time
	// first and last identify the earliest and the latest job that was refused because of this
	// directory. They are set only for a volume.
	first, last model.JobVolume
}

// watchKey is either the mount point of a faulty file system, or an account and its unusable directory.
type watchKey struct {
	path     string
	uid      uint32
	isVolume bool
}

// Monitor is safe for concurrent use. Nothing waits for its probes, because an access that hangs
// cannot be interrupted.
type Monitor struct {
	report func(model.MountFaults)
	// Tests replace these accesses to the host.
	readTable func() (mounttable.Table, error)
	readFstab func() map[string]bool
	statfs    func(path string) error

	mu       sync.Mutex           // guards the fields below, and orders the calls of report
	accesses map[string]*access   // in progress, by share
	expected map[string]time.Time // until when a file system is expected at a mount point
	watches  map[watchKey]*watch
	lastJob  time.Time            // see NoteJob
	measured map[string]time.Time // by mount point, the last measurement without Request.Background
}

// New returns a monitor that passes the host's faults to report whenever they may have changed.
// report must not block, or call the monitor.
func New(report func(model.MountFaults)) *Monitor {
	return &Monitor{
		report: report, readTable: mounttable.Read,
		readFstab: func() map[string]bool {
			text, _ := os.ReadFile("/etc/fstab") // containers have none
			return mounttable.ParseFstab(string(text))
		},
		statfs:   func(path string) error { return unix.Statfs(path, new(unix.Statfs_t)) },
		accesses: map[string]*access{}, expected: map[string]time.Time{}, watches: map[watchKey]*watch{},
		measured: map[string]time.Time{},
		lastJob:  time.Now(), // so that a restarted agent measures the shares that are still mounted
	}
}

// Check examines a path, and reports a faulty file system until it is repaired. It returns
// immediately for a share that already hangs. It fails only if ctx ends.
func (m *Monitor) Check(ctx context.Context, r Request) (Finding, error) {
	found, err := m.probe(ctx, r)
	if found.Point != "" {
		m.mu.Lock()
		defer m.mu.Unlock()
		w := m.watchAt(watchKey{path: found.Point})
		w.Request, w.found = r, found
		m.report(m.faults())
	}
	return found, err
}

// Unmounted returns the mount points on local disks where a file system is listed in /etc/fstab or
// otherwise expected, but is not mounted. It does not access the mount points.
func (m *Monitor) Unmounted() volumedir.Unmounted {
	points := volumedir.Unmounted{}
	m.mu.Lock()
	for point := range m.expected {
		points[point] = false
	}
	m.mu.Unlock()
	maps.Copy(points, m.readFstab())
	table, _ := m.readTable() // without it, no disk counts as local
	maps.DeleteFunc(points, func(point string, _ bool) bool {
		mount := table.Containing(point)
		return mount.Point == point || !mount.IsLocal()
	})
	return points
}

// Suspect starts watching a volume of a job that the host has refused. If the next check finds the
// volume's directory unusable, the monitor reports the volume until the directory is usable again.
func (m *Monitor) Suspect(r Request, volume model.JobVolume) {
	key := watchKey{path: r.Path, isVolume: true}
	if r.User != nil {
		key.uid = r.User.UID
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.watchAt(key)
	w.Request, w.last = r, volume
	if w.first.Job == 0 {
		w.first = volume
	}
}

// watchAt creates or renews a watch. The caller holds mu.
func (m *Monitor) watchAt(key watchKey) *watch {
	if m.watches[key] == nil {
		if len(m.watches) == maxWatches {
			byAge := func(a, b watchKey) int { return m.watches[a].needed.Compare(m.watches[b].needed) }
			delete(m.watches, slices.MinFunc(slices.Collect(maps.Keys(m.watches)), byAge))
		}
		m.watches[key] = &watch{}
	}
	m.watches[key].needed = time.Now()
	return m.watches[key]
}

// faults returns what the watches have found. The caller holds mu.
func (m *Monitor) faults() (faults model.MountFaults) {
	for key, w := range m.watches {
		switch {
		case key.isVolume && w.found.State == Unusable:
			faults.Volumes = append(faults.Volumes, w.first, w.last)
		case key.isVolume:
		case w.found.State == Unmounted:
			faults.Unmounted = append(faults.Unmounted, key.path)
		case w.found.State == Unresponsive:
			faults.Unresponsive = append(faults.Unresponsive, key.path)
		}
	}
	return faults
}

// Run checks the watched paths until ctx ends. hasJobs reports whether the host is running jobs.
func (m *Monitor) Run(ctx context.Context, hasJobs func() bool) {
	for {
		select {
		case <-time.After(recheckEvery):
			if hasJobs() {
				m.NoteJob()
			}
			m.recheck(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (m *Monitor) recheck(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.expected, func(_ string, until time.Time) bool { return time.Now().After(until) })
	maps.DeleteFunc(m.measured, func(_ string, at time.Time) bool { return time.Since(at) > idleAfter })
	for key, w := range m.watches {
		request := w.Request // never Background: only an access shows that a fault is repaired
		probes.Go(func() {
			if found, err := m.probe(ctx, request); err == nil {
				m.update(key, found)
			}
		})
	}
}

func (m *Monitor) update(key watchKey, found Finding) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.watches[key]
	if w == nil {
		return
	}
	w.found = found
	repaired := found.Point == ""
	if key.isVolume {
		repaired = found.State == Usable
	}
	if repaired || time.Since(w.needed) > forgetAfter {
		delete(m.watches, key)
	}
	m.report(m.faults())
}
