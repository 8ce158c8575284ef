package shim

import (
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// This file keeps a job from starting while one of its volumes is a mix of two versions. The client
// cannot do that for a job that is already queued, or that comes from another machine.

const (
	syncPoll = 200 * time.Millisecond
	// syncGrace is how long a waiting job lets rc volume sync reconnect, as after a leader election.
	syncGrace = 5 * time.Second
)

type syncState uint8

const (
	syncNone syncState = iota
	syncLive
	syncAbandoned
)

// syncProbe is the state of the first volume that a job cannot use yet.
type syncProbe struct {
	state syncState
	path  string
}

// managedRoot returns the directory of the managed volume that contains the absolute path dir, or "".
func managedRoot(dir string) string {
	elements := strings.Split(dir, "/")
	for end := 4; end <= len(elements); end++ {
		if volumedir.IsManaged(strings.Join(elements[end-4:end], "/")) {
			return strings.Join(elements[:end], "/")
		}
	}
	return ""
}

func syncStateOf(dir string) syncState {
	// A link must not lead the shim to a device, such as a terminal that could then send it signals.
	const flags = os.O_RDONLY | unix.O_NONBLOCK | unix.O_NOFOLLOW | unix.O_NOCTTY
	// The shared lock keeps a sync from beginning between the two checks.
	if lock, err := os.OpenFile(volumedir.SyncLockFile(dir), flags, 0); err == nil {
		defer func() { _ = lock.Close() }()
		if unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) == unix.EWOULDBLOCK {
			return syncLive
		}
	}
	if volumedir.IsHalfSynced(dir) {
		return syncAbandoned
	}
	return syncNone
}

// probeSyncs checks the volumes in the background, because their file systems can hang.
func probeSyncs(user *proc.User, volumes model.Volumes) <-chan syncProbe {
	result := make(chan syncProbe, 1)
	go func() {
		var found syncProbe
		_ = user.Do(func() error { // the launch reports an unusable account
			for _, v := range volumes {
				if found = (syncProbe{syncStateOf(managedRoot(v.Dir)), v.Path}); found.state != syncNone {
					break
				}
			}
			return nil
		})
		result <- found
	}()
	return result
}

// awaitSyncs waits until no volume of the job is being synced. It returns the job's result if a
// kill arrives first, or if a sync was abandoned. An abandoned sync makes the host refuse the job,
// as an unresponsive share does, so that the job waits in the queue instead of occupying its
// devices. awaitSyncs calls started before a long wait.
func (s *supervisor) awaitSyncs(writer *spool.Writer, started func()) *Result {
	spec := s.order.Spec
	var managed model.Volumes
	for _, v := range spec.Volumes {
		if managedRoot(v.Dir) != "" {
			managed = append(managed, v)
		}
	}
	if len(managed) == 0 {
		return nil
	}
	var lastLive time.Time
	var pause <-chan time.Time
	probed, hung := probeSyncs(spec.User, managed), time.After(launchTimeout)
	for {
		select {
		case kill := <-s.kills:
			return s.killedEarly(kill)
		case order := <-s.limits:
			s.moveLimit(order)
		case <-pause:
			probed, hung = probeSyncs(spec.User, managed), time.After(launchTimeout)
		case <-hung:
			return new(s.unresponsive(fmt.Errorf("the directory of volume %q %w", managed[0].Path, proc.ErrNoResponse)))
		case found := <-probed:
			switch {
			case found.state == syncNone:
				return nil
			case found.state == syncAbandoned && time.Since(lastLive) > syncGrace:
				return new(s.unresponsive(fmt.Errorf("a sync of volume %q was interrupted on %s; unless you have done so, repeat it in the same checkout: rc volume sync %s",
					found.path, spec.Site.Host, textfmt.ShellWord(spec.typedPath(found.path)))))
			case found.state == syncLive && lastLive.IsZero():
				debug.SetGCPercent(gcPercent) // turn garbage collection on, since a sync can take hours
				started()                     // so that the agent forwards the message below
				output := &earlyOutput{writer: writer, board: s.board, terminal: spec.Stdio == model.StdioTTY}
				_, _ = io.WriteString(output, fmt.Sprintf("rc: waiting for the sync of volume %q\n", found.path)) // never fails
				lastLive = time.Now()
			case found.state == syncLive:
				lastLive = time.Now()
			}
			pause, hung = time.After(syncPoll), nil
		}
	}
}
