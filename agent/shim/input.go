package shim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"rcd/internal/net/backlog"
	"rcd/model"
	"rcd/wire"
)

// Errors of an Input. After all of them each byte was written at most once and in order; Acked
// returns how many were written.
var (
	// ErrNoInput means that the stdin of the job is /dev/null.
	ErrNoInput = errors.New("the job accepts no input")
	// ErrOtherWriter means that a writer with a higher number has taken over the input.
	ErrOtherWriter = errors.New("another writer has taken over the job's input")
	// ErrInputElsewhere means that the shim has received data from a previous Input with the same
	// number. The caller can open the input again.
	ErrInputElsewhere = errors.New("the same writer has sent input on another connection")
	// ErrInputGone means that the process has closed the input, or that the input or the job has
	// ended.
	ErrInputGone = errors.New("the job's input is closed")
	// ErrInputOffset means that data was written beyond Next.
	ErrInputOffset = errors.New("wrong offset of the job's input")
)

const (
	// inputChunk is the maximum size of input in one message.
	inputChunk = 64 << 10
	// rawChunk is the maximum size of input after one message.
	rawChunk = wire.MaxFramePayload
	// inputBuffer is how much input an Input buffers that the shim has not accepted: as much as a
	// writer may send without an ack.
	inputBuffer = wire.MaxInputWindow
)

// Input is a writer's access to the input of a job. It reconnects to the shim by itself without
// losing or repeating data. Safe for concurrent use. It must be closed, which does not close the
// input of the job.
type Input struct {
	h      *Handle
	writer uint64
	cancel context.CancelFunc
	done   chan struct{}
	wakeup chan struct{} // capacity 1; wakes the goroutine that sends

	mu      sync.Mutex
	changed chan struct{}  // guarded by mu; closed and replaced at each change
	opened  bool           // guarded by mu; the shim has accepted this writer
	state   inputStateBody // guarded by mu; last received state
	buf     backlog.Bytes  // guarded by mu; starts at state.Accepted, at most capacity
	ending  bool           // guarded by mu; the input ends after buf
	size    Size           // guarded by mu; requested terminal size, zero if none
	err     error          // guarded by mu; why it has ended
}

// Input opens the job's input for a writer and returns when the shim has accepted it. A writer with
// a higher number than all before takes over the input. All writers share one sequence of offsets:
// a new writer continues at Next, and one that returns under its old number may repeat data that is
// not acked. Errors: ErrNoInput, ErrOtherWriter, ErrInputGone, or that of ctx. The Input ends with
// ctx.
func (h *Handle) Input(ctx context.Context, writer uint64) (*Input, error) {
	in, err := h.newInput(ctx, writer)
	if err != nil {
		return nil, err
	}
	if err := in.awaitOpen(); err != nil {
		in.Close()
		return nil, err
	}
	return in, nil
}

// newInput returns an Input that the shim has not accepted yet.
func (h *Handle) newInput(ctx context.Context, writer uint64) (*Input, error) {
	if !h.order.Spec.hasInput() {
		return nil, ErrNoInput
	}
	ctx, cancel := context.WithCancel(ctx)
	in := &Input{h: h, writer: writer, cancel: cancel, done: make(chan struct{}), wakeup: make(chan struct{}, 1), changed: make(chan struct{})}
	go in.run(ctx)
	return in, nil
}

// awaitOpen waits until the shim has accepted or rejected the writer.
func (in *Input) awaitOpen() error {
	for {
		in.mu.Lock()
		opened, err, changed := in.opened, in.err, in.changed
		in.mu.Unlock()
		if opened || err != nil {
			return err
		}
		<-changed // also closed when ctx ends
	}
}

// capacity returns the limit of buf: inputBuffer, or the larger window of a copy.
func (in *Input) capacity() int {
	if in.h.order.Spec.Kind == model.KindCopy {
		return wire.CopyInputWindow
	}
	return inputBuffer
}

// Next returns the offset of the next byte to write.
func (in *Input) Next() int64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.next()
}

// next is Next for callers that hold mu.
func (in *Input) next() int64 { return in.state.Accepted + int64(in.buf.Len()) }

// Acked returns the offset up to which the input was written to the process. Data between Acked and
// Next is lost only with the job or, before the shim has accepted it, with this process.
func (in *Input) Acked() int64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.state.Written
}

// Wait returns Acked when it exceeds since. The error is why the input has ended, or that of ctx.
func (in *Input) Wait(ctx context.Context, since int64) (int64, error) {
	for {
		in.mu.Lock()
		acked, err, changed := in.state.Written, in.err, in.changed
		in.mu.Unlock()
		if acked > since {
			return acked, nil
		}
		if err != nil {
			return acked, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return acked, ctx.Err()
		}
	}
}

// Write adds p, which starts at offset, to the input. Bytes before Next are skipped. It blocks
// while inputBuffer bytes are buffered, and returns when all of p is buffered; see Acked for what
// was written to the process. After an error of ctx the same call can be repeated. Other errors:
// ErrInputOffset, and why the input has ended. It does not retain p.
func (in *Input) Write(ctx context.Context, offset int64, p []byte) error {
	for {
		in.mu.Lock()
		known, room, err, changed := in.next()-offset, in.capacity()-in.buf.Len(), in.err, in.changed
		if err == nil && known >= 0 && known < int64(len(p)) && in.ending {
			err = ErrInputGone
		}
		switch {
		case err != nil, known >= int64(len(p)):
			in.mu.Unlock()
			return err
		case known < 0:
			in.mu.Unlock()
			return fmt.Errorf("%w: at %d, and %d is next", ErrInputOffset, offset, offset+known)
		case room > 0:
			n := min(int64(room), int64(len(p))-known)
			in.buf.Add(p[known : known+n])
			in.mu.Unlock()
			in.wake()
			continue
		}
		in.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// CloseInput marks the end of the input at offset, which must be Next. The pipe of the job is
// closed when everything is written. It can be repeated, and has no effect on a terminal. Errors:
// ErrInputOffset, and why the input has ended.
func (in *Input) CloseInput(offset int64) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err != nil {
		return in.err
	}
	if next := in.next(); offset != next {
		return fmt.Errorf("%w: the end at %d, and %d is next", ErrInputOffset, offset, next)
	}
	in.ending = !in.h.order.Spec.hasTerminal()
	in.wake()
	return nil
}

// Resize sets the size of the job's terminal. It returns immediately; the last size counts.
func (in *Input) Resize(size Size) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.size = size
	in.wake()
}

// Close ends the Input and waits for its goroutine. Data that the shim has not accepted is lost.
func (in *Input) Close() {
	in.cancel()
	<-in.done
}

func (in *Input) wake() {
	select {
	case in.wakeup <- struct{}{}:
	default:
	}
}

// run keeps a connection to the shim until the input has ended.
func (in *Input) run(ctx context.Context) {
	defer close(in.done)
	for pause := firstRedial; ; pause = min(pause*2, lastRedial) {
		conn, err := dial(in.h.dir)
		if err == nil {
			if in.connected(ctx, conn) {
				pause = firstRedial
			}
		}
		select {
		case <-ctx.Done():
			in.fail(ctx.Err())
		case <-in.h.ended:
			in.fail(ErrInputGone)
		case <-time.After(pause):
		}
		in.mu.Lock()
		err = in.err
		in.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (in *Input) fail(err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.err == nil {
		in.err = err
	}
	close(in.changed)
	in.changed = make(chan struct{})
}

// connected serves one connection until it ends, and reports whether the shim has accepted the
// writer on it.
func (in *Input) connected(ctx context.Context, conn net.Conn) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	m, err := receive(conn)
	if err != nil || m.Type != typeHello || m.Hello == nil || m.Hello.Job != in.h.order.Spec.Job || m.Hello.Version != protocolVersion {
		return false
	}
	if send(conn, message{Type: typeOpenInput, OpenInput: &openInputBody{Writer: in.writer}}) != nil || !in.receive(conn) {
		return false
	}
	if socket, ok := conn.(*net.UnixConn); ok {
		_ = socket.SetWriteBuffer(inputBuffer) // the default is smaller than a rawChunk, which is only slower
	}
	var receiving sync.WaitGroup
	defer receiving.Wait()
	defer cancel()
	receiving.Go(func() {
		defer cancel()
		for in.receive(conn) {
		}
	})
	in.send(ctx, conn)
	return true
}

// receive handles the next state of the input and skips job statuses. It returns false if the
// connection or the input has ended.
func (in *Input) receive(conn net.Conn) bool {
	for {
		m, err := receive(conn)
		switch {
		case err != nil:
			return false
		case m.Type == typeStatus:
		case m.Type == typeInputState && m.InputState != nil:
			return in.update(*m.InputState)
		default:
			return false
		}
	}
}

// update applies a state from the shim, and reports whether the input is still open.
func (in *Input) update(state inputStateBody) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	taken := state.Accepted - in.state.Accepted
	switch {
	case !in.opened:
	case taken < 0 || taken > int64(in.buf.Len()):
		// The shim has received data that this Input never had.
		in.err = ErrInputElsewhere
	default:
		in.buf.Drop(int(taken))
	}
	switch {
	case state.Code == inputTaken:
		in.err = ErrOtherWriter
	case state.Code != "":
		in.err = ErrInputGone
	}
	in.opened = in.opened || in.err == nil
	in.state, in.ending = state, in.ending || state.Ended
	close(in.changed)
	in.changed = make(chan struct{})
	in.wake()
	return in.err == nil
}

// sent records what was sent on one connection.
type sent struct {
	offset int64
	size   Size
	ended  bool
	data   []byte // of the last message
}

// send sends pending messages and pings until ctx ends or the connection fails.
func (in *Input) send(ctx context.Context, conn net.Conn) {
	ping := time.NewTicker(keepalive)
	defer ping.Stop()
	var done sent
	for {
		if m, ok := in.nextMessage(&done); ok {
			if send(conn, m) != nil {
				return
			}
			continue
		}
		select {
		case <-in.wakeup:
		case <-ping.C:
			if send(conn, message{Type: typePing}) != nil {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// nextMessage returns the next message to send and records it as sent.
func (in *Input) nextMessage(done *sent) (message, bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	done.offset = max(done.offset, in.state.Accepted)
	end := min(in.next(), in.state.Limit)
	switch {
	case in.size != Size{} && done.size != in.size:
		done.size = in.size
		return message{Type: typeResize, Resize: &resizeBody{Cols: in.size.Cols, Rows: in.size.Rows}}, true
	case done.offset < end:
		body, at := &inputBody{Offset: done.offset}, int(done.offset-in.state.Accepted)
		n := len(in.buf.From(at, min(inputChunk, int(end-done.offset))))
		if in.state.Raw {
			n = min(rawChunk, int(end-done.offset))
			body.Raw = n
		}
		done.data = in.buf.Append(done.data[:0], at, n)
		done.offset += int64(n)
		body.Data = done.data
		return message{Type: typeInput, Input: body}, true
	case in.ending && !done.ended && done.offset == in.next() && !in.state.Ended:
		done.ended = true
		return message{Type: typeEndInput, EndInput: &endInputBody{Offset: done.offset}}, true
	}
	return message{}, false
}
