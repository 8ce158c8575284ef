package agent

import (
	"bufio"
	"context"
	"maps"
	"net"
	"os"
	"time"

	"rcd/agent/config"
	"rcd/agent/workdir"
	"rcd/internal/disk/room"
	"rcd/model"
	"rcd/wire"
)

// To list results that are only on the host, rc files starts a copy job, which provides the
// ownership check and the connection to the client.

// attachResultsPipe creates the pipe for the result listing and passes its path to a copy job.
func (a *agent) attachResultsPipe(j *job, start *wire.StartJob, w workdir.Job) {
	var err error
	pipe := a.memoryPipe(j)
	if pipe != "" {
		err = workdir.ResultsPipeAt(pipe, w)
	} else {
		pipe, err = a.files.ResultsPipe(w, j.job)
	}
	if err != nil {
		a.log.Warn("a copy cannot list the results of its job", "job", j.job, "err", err) // it may only transfer files
		return
	}
	start.Env = maps.Collect(maps.All(start.Env))
	start.Env[room.ResultsEnv] = pipe
}

// serveResults serves a copy job's result listing pipe in the background until the job ends.
func (a *agent) serveResults(j *job) {
	if j.kind != model.KindCopy || j.filesOf == 0 {
		return
	}
	a.wait.Go(func() {
		ctx, cancel := a.contextOf(j)
		defer cancel()
		if pipe := a.memoryPipe(j); pipe != "" {
			spec := j.handle.Spec()
			w := a.workdirOf(&spec.StartJob, config.Account{User: spec.User})
			w.Number = j.filesOf // a shim does not store it
			a.files.ServeResultsAt(ctx, pipe, a.files.Path(w), a.settings().KeepDirectories)
			return
		}
		a.files.ServeResults(ctx, j.filesOf, j.job, a.settings().KeepDirectories)
	})
}

// removeResultsPipe deletes the pipe of an ended copy from memory. Package workdir deletes those on disk.
func (a *agent) removeResultsPipe(j *job) {
	if pipe := a.memoryPipe(j); pipe != "" {
		_ = os.Remove(pipe) // it may have been read, or never created
	}
}

// sendResultsSize sends the size of the results in the directory with a number.
func (a *agent) sendResultsSize(ctx context.Context, conn net.Conn, directory uint64) {
	defer func() { _ = conn.Close() }()
	size := a.files.Count(ctx, directory)
	size.KeptMS = a.settings().KeepDirectories.Milliseconds()
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	_ = wire.WriteFrame(conn, wire.HostResultsFrame(size)) // the reader may be gone
}

// deleteWait is how long a request waits for its deletion. The leader waits 3 s for the response.
const deleteWait = 2 * time.Second

// deleteResults deletes the directories of jobs, and sends an outcome for each order. Deletions that
// take long continue after the response.
func (a *agent) deleteResults(conn net.Conn, orders []wire.DeleteOrder) {
	defer func() { _ = conn.Close() }()
	outcomes, finished := make(chan wire.HostResults, len(orders)), make(chan struct{})
	a.wait.Go(func() {
		defer close(finished)
		release, closeClient := a.releaser()
		defer closeClient()
		a.files.DeleteAll(a.ctx, orders, release, func(state string, freed int64) {
			outcomes <- wire.HostResults{State: state, Bytes: freed}
		})
		a.janitor.RemoveLargeCopies(a.ctx)
	})
	select {
	case <-finished:
	case <-time.After(deleteWait):
	}
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	out, done := bufio.NewWriter(conn), len(outcomes)
	for i := range orders {
		outcome := wire.HostResults{State: wire.DeletionRunning}
		if i < done {
			outcome = <-outcomes
		}
		_ = wire.WriteFrame(out, wire.HostResultsFrame(outcome)) // the reader may be gone
	}
	_ = out.Flush()
}

// mayReturn reports whether the lease table may return a job to the queue without a retry. The caller holds mu.
func (j *job) mayReturn(o model.Outcome) bool {
	if j.hold != 0 || j.killing.Reason != "" {
		return j.hold == 0 && j.killing.Cause.Returns()
	}
	return j.handle != nil && j.handle.Spec().Requeue && (o.Warned || o.End == model.EndTimedOut)
}

// keepFiles keeps the directory of a job that may return to the queue, and reports whether it does. It waits
// for the file system.
func (a *agent) keepFiles(j *job, o model.Outcome) bool {
	a.mu.Lock()
	returns := j.mayReturn(o)
	a.mu.Unlock()
	if returns {
		a.files.Returns(j.ownFiles())
		a.wakeFiles() // syncs the files for the next attempt
	}
	return returns
}
