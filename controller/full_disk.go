package controller

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"rcd/controller/diskcause"
	"rcd/fsm/command"
	"rcd/internal/net/localsock"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// refuseOnFullDisk returns a rejection if the disk is full and cmd is a new request that
// fullDiskRefusal rejects. Otherwise it returns the zero Result. Rejecting cmd before it
// reaches the Raft log saves the remaining space for kills, deletions and host reports.
func (c *Controller) refuseOnFullDisk(cmd []byte) command.Result {
	if !c.node.DiskFull() {
		return command.Result{}
	}
	decoded, err := command.Decode(cmd)
	if err != nil {
		return command.Result{}
	}
	message := c.fullDiskRefusal(decoded.Body, c.node.ReserveHalfUsed())
	if message.IsZero() {
		return command.Result{}
	}
	view := c.machine.View()
	for _, r := range []command.Request{decoded.Request, decoded.Also} {
		if r.ID != "" && view.RequestFor(r.Scope, r.ID) != nil { // a retry must get the original result
			return command.Result{}
		}
	}
	return command.Result{Code: wire.CodeDiskFull, Message: message.Text, Steps: message.Steps}
}

// fullDiskRefusal returns why a controller with a full disk rejects a command, or zero if it accepts it.
// rc fetch --watch submits transfers without end, so those of a job's files get only the first half of the
// reserved space. Other transfers are always accepted, because rc volume clear is one.
func (c *Controller) fullDiskRefusal(body any, reserveHalfUsed bool) suggest.Message {
	switch {
	case addsWork(body):
		return c.fullDiskTextFor(submitterOf(body))
	case reserveHalfUsed && copiesJobFiles(body):
		return suggest.Textf("controller %s has stopped transfers of job files, because the disk of %s is full; "+
			"free space with rc files --delete or rc volume clear, or download with rc cp HOST:PATH", c.config.NodeID, c.config.DataDir).
			With(steps.ShowStatus)
	}
	return suggest.Message{}
}

// copiesJobFiles reports whether a command starts or records a transfer of a job's files. A page of
// results is served even if its record is rejected.
func copiesJobFiles(body any) bool {
	if _, records := body.(*command.ResultsRead); records {
		return true
	}
	b, ok := body.(*command.JobEnqueue)
	return ok && slices.ContainsFunc(b.Jobs, func(j model.JobSpec) bool { return j.Kind == model.KindCopy && j.Of != 0 })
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

// fullDiskAlarm returns the alarm that this controller's disk is full. If a GPU host shares the
// disk, the alarm says what uses the most space.
func (c *Controller) fullDiskAlarm(since time.Time) wire.Alarm {
	next, details := "Free space on that disk", ""
	if d, cause := c.ownDiskCause(); d != nil {
		next, details = cause.Text(), "rc describe "+d.hosts[0]
	}
	alarm := newAlarm(wire.AlarmDiskFull, since, "controller "+c.config.NodeID+" accepts no new jobs",
		fmt.Sprintf(", because the disk of %s is full. %s", c.config.DataDir, next))
	alarm.Command = details
	return alarm
}

// groupByFullDisk marks the alarms that a controller's full disk causes as part of its disk_full
// alarm, so that rc status shows a single problem. It does nothing if there is no such alarm.
func groupByFullDisk(alarms []wire.Alarm, controller string) {
	if !slices.ContainsFunc(alarms, func(a wire.Alarm) bool { return a.Code == wire.AlarmDiskFull }) {
		return
	}
	for i, a := range alarms {
		if a.Code == wire.AlarmOutputCopies || a.Code == wire.AlarmBundlesNotStored {
			alarms[i].PartOf = controller
		}
	}
}

// fullDiskTextFor returns the message for rejecting a submission because this controller's disk is
// full. reader is the submitter. Unlike the alarm, the message says who can free space, and how.
func (c *Controller) fullDiskTextFor(reader string) suggest.Message {
	if d, cause := c.ownDiskCause(); d != nil {
		return cause.RemedyFor(reader, d.hosts[0]).Within(c.refusesJobsText()+cause.Text()+". ", "")
	}
	return suggest.Text(c.refusesJobsText() + freeOwnDisk).With(steps.ShowStatus)
}

const freeOwnDisk = "free space on that disk. Users can still stop jobs and delete their own results and volumes"

func (c *Controller) refusesJobsText() string {
	return fmt.Sprintf("controller %s accepts no new jobs, because the disk of %s is full; ", c.config.NodeID, c.config.DataDir)
}

// ownDiskCause returns this controller's disk as a GPU host on the same machine reports it. The
// disk is nil if there is no such host, or no user is responsible for the lack of space.
func (c *Controller) ownDiskCause() (*lowDisk, diskcause.Cause) {
	view := c.machine.View()
	for _, d := range lowDisks(c.hub.Contacts(), view) {
		if cause := diskcause.Of(d.Disk, view.Job); d.is(c.node.DiskID()) && cause.User() != "" {
			return d, cause
		}
	}
	return nil, diskcause.Cause{}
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
