package controller

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"rcd/fsm/command"
	"rcd/internal/localsock"
	"rcd/model"
	"rcd/wire"
)

// refuseOnFullDisk returns a rejection if the disk is full and cmd is a new request that queues a
// job, or sets or starts a service. Otherwise it returns the zero Result. Rejecting cmd before it
// reaches the Raft log saves the remaining space for kills, deletions and host reports.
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
		if r.ID != "" && view.RequestFor(r.Scope, r.ID) != nil { // a retry must get the original result
			return command.Result{}
		}
	}
	return command.Result{Code: wire.CodeDiskFull, Message: c.fullDiskTextFor(submitterOf(decoded.Body))}
}

// addsWork reports whether a command queues a job. File transfer jobs do not count, because users
// need them to download results before deleting them.
func addsWork(body any) bool {
	switch b := body.(type) {
	case *command.JobEnqueue:
		return slices.ContainsFunc(b.Jobs, func(j model.JobSpec) bool { return j.Kind != model.KindCopy })
	case *command.ServiceSet, *command.ServiceStart:
		return true
	}
	return false
}

// submitterOf returns the user who submits the jobs of a command, or "".
func submitterOf(body any) string {
	if b, ok := body.(*command.JobEnqueue); ok && len(b.Jobs) > 0 {
		return b.Jobs[0].Submitter
	}
	return ""
}

// fullDiskText returns the message of the full-disk alarm.
func (c *Controller) fullDiskText() string { return c.fullDiskTextFor("") }

// fullDiskTextFor returns a message that says which disk is full. reader is the user who will see
// it. If a GPU host shares the disk, the message also says what uses the most space.
func (c *Controller) fullDiskTextFor(reader string) string {
	text := fmt.Sprintf("controller %s accepts no new jobs, because the disk of %s is full; ", c.config.NodeID, c.config.DataDir)
	id := c.node.DiskID()
	for _, d := range lowDisks(c.hub.Contacts()) {
		if cause := d.cause(c.machine.View().Job); id != "" && d.disk.ID == id && cause.use.User != "" {
			if cause.use.User == reader && cause.job == nil {
				return text + cause.largestText() + "; " + cause.ownerAdvice(d.hosts[0])
			}
			return text + cause.remedyFor(reader)
		}
	}
	return text + "free space on that disk. Users can still stop jobs and delete their own results and volumes"
}

// remedyFor returns a message that says who uses the most disk space and how to free some. reader
// is the user who will see the message. Only a job's owner is shown the commands that delete the
// job's files.
func (c diskCause) remedyFor(reader string) string {
	j, text := c.job, c.largestText()
	switch {
	case j == nil, reader != j.Submitter && j.State.Terminal():
		return strings.Join(c.sentences(), ". ")
	case reader != j.Submitter:
		return strings.Join(c.sentences(), ". ") + ". An administrator can also stop it: rc kill " + j.ID()
	case c.outside:
		return fmt.Sprintf("%s. Stop it with rc kill %s, then delete those files", text, j.ID())
	case j.State.Terminal():
		return fmt.Sprintf("%s. If you no longer need its files, delete them: rc files %s --delete", text, j.ID())
	case j.Kind != model.KindJob || !j.HasDirectory():
		return fmt.Sprintf("%s. To stop it, run: rc kill %s", text, j.ID())
	}
	return fmt.Sprintf("%s. To stop it and delete its files, run: rc kill %s; rc wait %[2]s; rc files %[2]s --delete", text, j.ID())
}

// socketRetry is the pause between two attempts to create the socket on a full disk.
const socketRetry = time.Second

// listenDespiteFullDisk is like localsock.Listen, but succeeds on a full disk. The listener then
// creates the Unix socket once there is space. Until then, administrators connect over the network
// with a credentials file that was written in advance (see package adminkey).
func listenDespiteFullDisk(path string) (net.Listener, error) {
	l, err := localsock.Listen(path)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return &lateListener{path: path, closed: make(chan struct{})}, nil
	}
	return l, err
}

// lateListener is a listener whose Unix socket is created by Accept, as soon as that is possible.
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

// open returns the socket, creating it if necessary, or nil if it cannot be created.
func (l *lateListener) open() net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.socket == nil && !l.isClosed() {
		l.socket, _ = localsock.Listen(l.path) // an alarm already reports the full disk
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
