package shim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/seed"
	"rcd/model"
)

// frail is a connection that breaks after a number of received bytes.
type frail struct {
	net.Conn
	budget int
}

func (f *frail) Read(p []byte) (int, error) {
	if f.budget <= 0 {
		_ = f.Conn.Close()
		return 0, io.ErrUnexpectedEOF
	}
	n, err := f.Conn.Read(p[:min(len(p), f.budget)])
	f.budget -= n
	return n, err
}

// frailListener accepts frail connections.
type frailListener struct {
	net.Listener
	budget   func() int
	accepted int
}

func (l *frailListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.accepted++
	return &frail{Conn: conn, budget: l.budget()}, nil
}

// station is a shim's server in this process, with a pipe instead of a job.
type station struct {
	h        *Handle
	attached *attachment
	listener *frailListener
	pipe     *os.File // the input of the process
	stop     func()   // ends the server and the input
}

func newStation(t *testing.T, budget func() int) *station {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	dir := t.TempDir()
	inner, err := listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	spec := specOf("cat")
	spec.Stdio = model.StdioPipe
	attached, err := newAttachment(spec, log)
	if err != nil {
		t.Fatal(err)
	}
	s := &station{h: newHandle(dir, order{Spec: spec}, log), attached: attached, listener: &frailListener{Listener: inner, budget: budget}}
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	if err := unix.SetNonblock(pipe[1], true); err != nil {
		t.Fatal(err)
	}
	s.pipe = os.NewFile(uintptr(pipe[0]), "stdin")
	attached.feeder.start(pipe[1])
	srv := &server{board: newBoard(), hello: helloBody{Version: protocolVersion, Job: spec.Job}, attached: attached, log: log}
	var served sync.WaitGroup
	served.Go(func() { srv.run(s.listener) })
	s.stop = sync.OnceFunc(func() {
		attached.end()
		srv.board.change(func(st *Status) { st.Phase = Ended })
		_ = inner.Close()
		served.Wait()
	})
	t.Cleanup(func() { s.stop(); _ = s.pipe.Close() })
	return s
}

func TestAnInputSurvivesLostConnections(t *testing.T) {
	rng := seed.Rand(t, 2)
	s := newStation(t, func() int { return rng.IntN(40_000) })
	want := make([]byte, 500_000)
	for i := range want {
		want[i] = byte(i % 251)
	}
	got := make(chan []byte, 1)
	go func() { all, _ := io.ReadAll(s.pipe); got <- all }()
	in := input(t, s.h, 1)
	for at := 0; at < len(want); at += 5000 {
		write(t, in, int64(at), want[at:at+5000])
	}
	if err := in.CloseInput(in.Next()); err != nil {
		t.Fatal(err)
	}
	select {
	case all := <-got:
		if !bytes.Equal(all, want) {
			t.Errorf("%d bytes arrived of %d, or other ones", len(all), len(want))
		}
	case <-time.After(waitTimeout):
		t.Fatal("the input does not end")
	}
	acked(t, in, int64(len(want)))
	in.Close()
	s.stop()
	if s.listener.accepted < 10 {
		t.Errorf("only %d connections, so the test proves nothing", s.listener.accepted)
	}
}

// talk is a writer that exchanges single messages with the shim.
type talk struct {
	t    *testing.T
	conn net.Conn
}

func (s *station) talk(t *testing.T, writer uint64) *talk {
	t.Helper()
	conn, err := dial(s.h.dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	c := &talk{t, conn}
	c.send(message{Type: typeOpenInput, OpenInput: &openInputBody{Writer: writer}})
	return c
}

func (c *talk) send(m message) {
	c.t.Helper()
	if err := send(c.conn, m); err != nil {
		c.t.Fatal(err)
	}
}

func (c *talk) input(offset int64, text string) {
	c.t.Helper()
	c.send(message{Type: typeInput, Input: &inputBody{Offset: offset, Data: []byte(text)}})
}

// await returns the next state that ok accepts.
func (c *talk) await(ok func(inputStateBody) bool) inputStateBody {
	c.t.Helper()
	for {
		m, err := receive(c.conn)
		if err != nil {
			c.t.Fatal(err)
		}
		if m.InputState != nil && ok(*m.InputState) {
			return *m.InputState
		}
	}
}

func (c *talk) hungUp() bool {
	for {
		if _, err := receive(c.conn); err != nil {
			return !errors.Is(err, os.ErrDeadlineExceeded)
		}
	}
}

func anyState(inputStateBody) bool { return true }

func written(n int64) func(inputStateBody) bool {
	return func(s inputStateBody) bool { return s.Written == n }
}

// pipeBuffer is what a pipe holds by default.
const pipeBuffer = 64 << 10

func unlimited() int { return 1 << 40 }

func TestTheShimTakesEachByteOfInputOnce(t *testing.T) {
	s := newStation(t, unlimited)
	c := s.talk(t, 5)
	if got, want := c.await(anyState), (inputStateBody{Writer: 5, Limit: feederBuffer}); got != want {
		t.Errorf("at the start %+v, want %+v", got, want)
	}
	c.input(0, "abc")
	c.await(written(3))
	c.input(0, "abc") // repeated, and acked again
	if got := c.await(anyState); got.Written != 3 || got.Accepted != 3 || got.Code != "" {
		t.Errorf("after a repetition %+v", got)
	}
	c.input(1, "bcde") // half of it repeated
	c.await(written(5))
	d := s.talk(t, 5) // reconnected
	if got := d.await(anyState); got.Written != 5 {
		t.Errorf("on another connection %+v", got)
	}
	e := s.talk(t, 4)
	if got := e.await(anyState); got.Code != inputTaken || got.Writer != 5 || !e.hungUp() {
		t.Errorf("a lower writer: %+v", got)
	}
	f := s.talk(t, 6)
	if got := f.await(anyState); got.Code != "" || got.Writer != 6 || got.Accepted != 5 {
		t.Errorf("a higher writer: %+v", got)
	}
	if got := c.await(func(s inputStateBody) bool { return s.Writer == 6 }); got.Code != inputTaken || !c.hungUp() || !d.hungUp() {
		t.Errorf("the replaced one: %+v", got)
	}
	f.input(5, "f")
	f.await(written(6))
	f.send(message{Type: typeEndInput, EndInput: &endInputBody{Offset: 6}})
	f.send(message{Type: typeEndInput, EndInput: &endInputBody{Offset: 6}})
	if all, err := io.ReadAll(s.pipe); err != nil || string(all) != "abcdef" {
		t.Errorf("the process received %q, %v", all, err)
	}
	if got := f.await(func(s inputStateBody) bool { return s.Ended }); got.Written != 6 {
		t.Errorf("at the end %+v", got)
	}
}

func TestTheShimDisconnectsAfterInvalidInput(t *testing.T) {
	s := newStation(t, unlimited)
	open := message{Type: typeOpenInput, OpenInput: &openInputBody{Writer: 1}}
	data := func(offset int64, n int) message {
		return message{Type: typeInput, Input: &inputBody{Offset: offset, Data: make([]byte, n)}}
	}
	for name, say := range map[string][]message{
		"a hole":                 {open, data(1, 1)},
		"a negative offset":      {open, data(-1, 3)},
		"input before it opens":  {data(0, 1)},
		"resize before it opens": {{Type: typeResize, Resize: &resizeBody{80, 24}}},
		"opened twice":           {open, open},
		"an end at a hole":       {open, {Type: typeEndInput, EndInput: &endInputBody{Offset: 9}}},
		"no body":                {open, {Type: typeInput}},
	} {
		conn, err := dial(s.h.dir)
		if err != nil {
			t.Fatal(err)
		}
		c := &talk{t, conn}
		for _, m := range say {
			c.send(m)
		}
		if !c.hungUp() {
			t.Errorf("%s: the shim keeps the connection", name)
		}
		_ = conn.Close()
	}
	// The limit is the size of the pipe and of the shim's buffer.
	c := s.talk(t, 1)
	for at := int64(0); at < pipeBuffer+2*feederBuffer; at += 8192 {
		if send(c.conn, data(at, 8192)) != nil {
			break
		}
	}
	if !c.hungUp() {
		t.Error("input beyond the limit: the shim keeps the connection")
	}
	if state, _ := s.attached.feeder.state(1); state.Accepted > pipeBuffer+feederBuffer+8192 || state.Accepted < feederBuffer {
		t.Errorf("accepted %+v", state)
	}
}

func TestTheEndOfTheJobIsTheEndOfItsInput(t *testing.T) {
	s := newStation(t, unlimited)
	c := s.talk(t, 1)
	c.await(anyState)
	s.stop()
	if got := c.await(anyState); got.Code != inputGone || !c.hungUp() {
		t.Errorf("%+v", got)
	}
}

// The test launches a job like the supervisor.
func TestASizeFromBeforeTheStartIsTheTerminalsInitialSize(t *testing.T) {
	needsTerminal(t)
	spec := specOf("stty", "size")
	spec.Stdio, spec.Env[model.TTYSizeEnv] = model.StdioTTY, "100x30"
	attached, err := newAttachment(spec, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if got := attached.size(); got != (Size{100, 30}) {
		t.Errorf("size %v", got)
	}
	srv := &server{board: newBoard(), attached: attached, log: slog.New(slog.DiscardHandler)}
	l := &line{opened: make(chan struct{}, 1)}
	for _, m := range []message{
		{Type: typeOpenInput, OpenInput: &openInputBody{Writer: 2}},
		{Type: typeResize, Resize: &resizeBody{Cols: 0, Rows: 9}}, // no size
		{Type: typeResize, Resize: &resizeBody{Cols: 132, Rows: 50}},
	} {
		if !srv.handleAttached(l, m) {
			t.Fatalf("refused: %+v", m)
		}
	}
	job, err := launch(spec, nil, attached.size(), func(string) {}, syscall.ForkExec)
	if err != nil {
		t.Fatal(err)
	}
	defer job.closeOurs()
	var status unix.WaitStatus
	for {
		if _, err = unix.Wait4(job.id.PID, &status, 0, nil); !errors.Is(err, unix.EINTR) {
			break
		}
	}
	room := make([]byte, 100)
	n, err := unix.Read(job.stdout, room)
	if got := string(room[:max(0, n)]); got != "50 132\r\n" || status.ExitStatus() != 0 {
		t.Errorf("%q, %v, exit %d", got, err, status.ExitStatus())
	}
}

func TestOpeningAnInputEndsWithItsContext(t *testing.T) {
	s := newStation(t, func() int { return 0 })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := s.h.Input(ctx, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
}
