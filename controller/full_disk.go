package controller

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"rcd/fsm/command"
	"rcd/internal/bundle/store"
	"rcd/internal/localsock"
	"rcd/model"
	"rcd/wire"
)

// refuseOnFullDisk rejects a command that adds work while the disk is full, so that the room in the Raft log is left
// for kills, deletions and the reports of hosts. No entry is written for it.
func (c *Controller) refuseOnFullDisk(cmd []byte) command.Result {
	if !c.node.DiskFull() {
		return command.Result{}
	}
	decoded, err := command.Decode(cmd)
	if err != nil || !addsWork(decoded.Body) {
		return command.Result{}
	}
	view := c.machine.View()
	for _, r := range []command.Request{decoded.Request, decoded.Also} {
		if r.ID != "" && view.RequestFor(r.Scope, r.ID) != nil { // a repetition must get the first result
			return command.Result{}
		}
	}
	return command.Result{Code: wire.CodeDiskFull, Message: c.fullDiskText()}
}

// addsWork reports whether a command queues a job. A copy does not count: it can save results before their deletion.
func addsWork(body any) bool {
	switch b := body.(type) {
	case *command.JobEnqueue:
		return slices.ContainsFunc(b.Jobs, func(j model.JobSpec) bool { return j.Kind != model.KindCopy })
	case *command.ServiceSet, *command.ServiceStart:
		return true
	}
	return false
}

// fullDiskText names the full disk, and the job that uses the most of it if a host shares it.
func (c *Controller) fullDiskText() string {
	text := fmt.Sprintf("controller %s accepts no new jobs, because the disk of %s is full; ", c.config.NodeID, c.config.DataDir)
	id := c.node.DiskID()
	for _, h := range c.hub.Contacts() {
		low := h.LowDisk
		sameDisk := low != nil && id != "" && low.ID == id
		if h.Attached && sameDisk && low.Largest != nil {
			return text + largestText(*low, c.machine.View().Job)
		}
	}
	return text + "rc kill and rc files --delete still work; free some space on that disk"
}

// largestText names the job that uses the most of a disk, and ends with the commands that free its room.
func largestText(low wire.LowDisk, jobs func(uint64) *model.Job) string {
	largest := low.Largest
	id, size, j := model.JobID(largest.Job), store.Size(largest.Bytes), jobs(largest.Job)
	switch {
	case j == nil:
		return fmt.Sprintf("the directory %s of a past job uses the most, %s; delete it on the host", id, size)
	case low.Outside:
		return fmt.Sprintf("%s's job %s uses the most, %s in files that it writes outside of rc's directories; stop it with rc kill %[2]s, then delete them", j.Submitter, id, size)
	case j.State.Terminal():
		return fmt.Sprintf("%s's job %s uses the most, %s; to delete its files: rc files %[2]s --delete", j.Submitter, id, size)
	case j.Kind != model.KindJob || !j.HasDirectory():
		return fmt.Sprintf("%s's %s %s uses the most, %s; to stop it: rc kill %[3]s", j.Submitter, j.Kind, id, size)
	}
	return fmt.Sprintf("%s's job %s uses the most, %s; to stop it and delete its files: rc kill %[2]s; rc wait %[2]s; rc files %[2]s --delete", j.Submitter, id, size)
}

// socketRetry is the pause between two attempts to create the socket on a full disk.
const socketRetry = time.Second

// listenDespiteFullDisk is localsock.Listen. If the disk has no room for the socket, the listener creates it when
// there is, and administrators use the key of package adminkey until then.
func listenDespiteFullDisk(path string) (net.Listener, error) {
	l, err := localsock.Listen(path)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return &lateListener{path: path, closed: make(chan struct{})}, nil
	}
	return l, err
}

// lateListener is a socket that Accept creates as soon as it can.
type lateListener struct {
	path   string
	closed chan struct{}

	mu     sync.Mutex // guards socket, and the closing of closed
	socket net.Listener
}

func (l *lateListener) Addr() net.Addr { return &net.UnixAddr{Name: l.path, Net: "unix"} }

func (l *lateListener) Accept() (net.Conn, error) {
	for {
		if socket := l.open(); socket != nil {
			return socket.Accept()
		}
		select {
		case <-l.closed:
			return nil, net.ErrClosed
		case <-time.After(socketRetry):
		}
	}
}

// open returns nil while there is no socket.
func (l *lateListener) open() net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.socket == nil && !l.isClosed() {
		l.socket, _ = localsock.Listen(l.path) // the alarm reports the disk
	}
	return l.socket
}

func (l *lateListener) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

func (l *lateListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed() {
		return net.ErrClosed
	}
	close(l.closed)
	if l.socket == nil {
		return nil
	}
	return l.socket.Close()
}
