package rig

import (
	"context"
	"fmt"
	"net"
	"sync"

	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// input is the input that a job has received.
type input struct {
	length int64
	writer uint64 // the writer that may type
}

// serveAttached handles a stream that attaches to a job. A simulated job prints its input, and ends
// with its input if it has a pipe.
func (h *Host) serveAttached(ctx context.Context, conn net.Conn, offset int64, open wire.StreamOpen, j *hostJob) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	options := relay.SendOptions{}
	var acking sync.WaitGroup
	if open.TakeOver || open.Writer > 0 {
		h.mu.Lock()
		writer := open.Writer
		if open.TakeOver {
			writer = j.input.writer + 1
		}
		j.input.writer = max(j.input.writer, writer)
		j.wake()
		h.mu.Unlock()
		window := min(open.Window, wire.MaxInputWindow)
		options.Input = func(frame wire.Frame) error { return h.typed(j, writer, max(int64(window), wire.InputWindow), frame) }
		acking.Go(func() { h.ack(ctx, conn, j, window) })
	}
	_ = relay.Send(ctx, conn, offset, &hostSource{host: h, job: j, next: offset, follow: open.Follow}, options)
	cancel()
	acking.Wait()
}

func (h *Host) typed(j *hostJob, writer uint64, window int64, frame wire.Frame) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := j.input.length - frame.Offset
	switch {
	case writer < j.input.writer || frame.Type == wire.FrameResize || j.outcome != nil:
		return nil
	case known < 0 || frame.Type == wire.FrameEOF && known > 0:
		return fmt.Errorf("%w: input at offset %d, want %d", relay.ErrProtocol, frame.Offset, j.input.length)
	case frame.Offset+int64(len(frame.Payload)) > j.consumed()+window:
		return fmt.Errorf("%w: more than %d bytes of input without an ack", relay.ErrProtocol, window)
	case frame.Type == wire.FrameEOF && j.process != nil:
		j.process.eof = true
		j.wake()
		return nil
	case frame.Type == wire.FrameEOF && j.start.Stdio == model.StdioPipe:
		j.end(model.Outcome{End: model.EndExited, ExitCode: new(int32)})
		h.notify()
		return nil
	case known >= int64(len(frame.Payload)):
		return nil
	}
	j.input.length += int64(len(frame.Payload)) - known
	if j.process != nil {
		j.process.pending = append(j.process.pending, frame.Payload[known:]...)
	} else {
		j.output = append(j.output, frame.Payload[known:]...)
	}
	j.wake()
	return nil
}

// consumed returns the length of the input that the job has read, which the host acknowledges.
func (j *hostJob) consumed() int64 {
	if j.process == nil {
		return j.input.length
	}
	return j.input.length - int64(len(j.process.pending))
}

func (h *Host) ack(ctx context.Context, conn net.Conn, j *hostJob, window uint32) {
	for {
		h.mu.Lock()
		at, writer, grown := j.consumed(), j.input.writer, j.grown
		h.mu.Unlock()
		if wire.WriteFrame(conn, wire.AckFrame(wire.StreamStdin, at, wire.StreamAck{Writer: writer, Window: window})) != nil {
			return
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return
		}
	}
}
