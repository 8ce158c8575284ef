package streams

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"rcd/agent/shim"
	"rcd/agent/spool"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// appearTimeout is how long a stream waits for a job that is not on this host yet. The stream may
// arrive before the order to start; the leader repeats orders every 5 s until the job is reported. A
// busy cluster whose controllers are restarted can need more than 20 s.
const appearTimeout = time.Minute

// Reasons why a stream ends before the output of the job.
const (
	reasonOutputGone  = "output is no longer on the host"
	reasonStillRuns   = "the job is still running"
	reasonNotStarted  = "the job has not started"
	reasonNeverOutput = "the job never ran"
)

// Serve sends the output of a job from an offset, after the caller has read open from conn. It
// returns when the stream has ended.
func (srv *Server) Serve(ctx context.Context, conn net.Conn, number uint64, offset int64, open wire.StreamOpen) {
	source := &output{server: srv, job: number, offset: offset, follow: open.Follow, lease: open.Lease}
	defer source.close()
	if open.Attempt != 0 && !source.openEnded(open.Attempt) {
		_ = relay.Refuse(conn, wire.StreamError{Code: wire.CodeNotFound, Message: reasonOutputGone}) // the leader may have disconnected
		return
	}
	if open.Attach {
		srv.serveAttached(ctx, conn, source, open)
		return
	}
	if err := relay.Send(ctx, conn, offset, source, relay.SendOptions{}); err != nil {
		srv.log.Debug("byte stream ended", "job", number, "err", err)
	}
}

// output reads the output of one job as a relay.Source. It waits until the job exists and runs. New
// output wakes it without polling.
type output struct {
	server *Server
	job    uint64
	offset int64
	follow bool
	lease  uint64 // see wire.StreamOpen
	// opened, if set, is closed when handle is set; then joined is called. The client acks the
	// output itself.
	opened chan struct{}
	joined func()
	silent bool // the client receives no output, only the end of the job

	handle  *shim.Handle
	reader  *spool.Reader
	release func()
	earlier bool // handle is that of an earlier attempt, whose output another one continues
}

func (o *output) close() {
	if o.reader != nil {
		o.reader.Close()
	}
	if o.release != nil {
		o.release()
	}
}

// Next implements relay.Source.
func (o *output) Next(ctx context.Context) (relay.Record, error) {
	if o.reader == nil {
		end, err := o.open(ctx)
		if end != nil || err != nil {
			return end, err
		}
	}
	for {
		// Get the status before reading the spool: output that is written in between changes the
		// status, and then Wait returns immediately.
		status := o.handle.Status()
		if o.silent && status.Phase != shim.Ended {
			if _, err := o.handle.Wait(ctx, status); err != nil {
				return nil, context.Cause(ctx)
			}
			continue
		}
		if o.silent {
			return relay.End{Length: o.offset, StreamEnd: wire.StreamEnd{Complete: true}}, nil
		}
		if status.Phase == shim.Ended {
			result, err := o.handle.Result()
			if err != nil {
				return o.incomplete(reasonOutputGone), nil
			}
			o.reader.Finish(int64(result.OutputLength))
		}
		record, err := o.reader.Next()
		switch {
		case err == nil && record.Gap != nil:
			o.offset = record.Gap.To
			return relay.Gap{From: record.Gap.From, To: record.Gap.To, Cause: record.Gap.Cause}, nil
		case err == nil:
			o.offset = record.End()
			return relay.Data{
				Offset: record.Offset, Stream: wire.Stream(record.Stream), Bytes: record.Data,
				Times: []wire.Stamp{{Offset: record.Offset, MS: record.MS}},
			}, nil
		case errors.Is(err, io.EOF) && o.earlier:
			o.close()
			o.reader, o.release = nil, nil
			return o.Next(ctx)
		case errors.Is(err, io.EOF):
			return o.end(), nil
		case !errors.Is(err, spool.ErrNothingYet):
			return nil, err
		case !o.follow:
			return o.incomplete(reasonStillRuns), nil
		}
		if _, err := o.handle.Wait(ctx, status); err != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// end returns the end of the stream, with the length from the job's result.
func (o *output) end() relay.Record {
	result, err := o.handle.Result()
	if err != nil {
		return o.incomplete(reasonOutputGone)
	}
	if o.offset != int64(result.OutputLength) {
		return o.incomplete("the requested offset is beyond the end of the output")
	}
	state := endState(result.Outcome)
	if result.Background != "" || result.Warned || o.server.host.Disturbed(o.handle) {
		state = "" // a client that knows the state would not read the job, which has the details
	}
	return relay.End{Length: o.offset, StreamEnd: wire.StreamEnd{State: state, Digest: hex.EncodeToString(result.OutputDigest), Complete: true}}
}

// endState returns the state of a job for the end of its stream. The state in the lease table is
// authoritative.
func endState(o model.Outcome) string { return o.End.State(o.ExitCode).String() }

func (o *output) incomplete(reason string) relay.Record {
	return relay.End{Length: o.offset, StreamEnd: wire.StreamEnd{Reason: reason}}
}

// open sets the handle of the job. If the stream follows the job, it waits for it. It returns a
// record if the stream ends here.
func (o *output) open(ctx context.Context) (relay.Record, error) {
	timeout := time.NewTimer(appearTimeout)
	defer timeout.Stop()
	for {
		found, wake, err := o.server.host.Latest(o.job)
		if err != nil {
			return nil, err
		}
		found = o.attempt(found)
		switch {
		case found.Handle != nil:
			o.handle, o.release = found.Handle, found.Release
			if o.opened != nil {
				close(o.opened)
				o.joined()
			}
			o.reader, err = found.Handle.OpenOutput(o.offset)
			if errors.Is(err, os.ErrNotExist) {
				return o.incomplete(reasonOutputGone), nil
			}
			return nil, err
		case found.Outcome != nil && found.Outcome.OutputKnown && o.offset == 0:
			return relay.End{StreamEnd: wire.StreamEnd{State: endState(*found.Outcome), Complete: true, Reason: reasonNeverOutput}}, nil
		case found.Outcome != nil:
			return o.incomplete(reasonOutputGone), nil
		case !o.follow && found.Known:
			return o.incomplete(reasonNotStarted), nil
		case !o.follow:
			return o.incomplete(reasonOutputGone), nil
		}
		expired := timeout.C
		if found.Known {
			expired = nil // the job waits for its device
		}
		select {
		case <-wake:
		case <-expired:
			return o.incomplete(reasonOutputGone), nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
