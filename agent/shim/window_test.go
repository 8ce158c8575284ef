package shim

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/spool"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// heldLimit is the maximum output of a paused job: the window and the last read beyond it.
const heldLimit = outputWindow + pumpChunk

// awaitHeld waits until a job is paused, and fails if it continues.
func awaitHeld(t *testing.T, h *Handle, read int64) {
	t.Helper()
	status := awaitOutput(t, h, read+outputWindow)
	for range 20 {
		time.Sleep(10 * time.Millisecond)
		status = h.Status()
		if status.Phase != Running || status.Output > read+heldLimit {
			t.Fatalf("%+v while only %d bytes are read", status, read)
		}
	}
}

// readOn reads n bytes, or to the end if n is negative, and reports the progress.
func readOn(t *testing.T, h *Handle, r *spool.Reader, n int, sum io.Writer) {
	t.Helper()
	for n != 0 {
		rec, err := r.Next()
		if errors.Is(err, spool.ErrNothingYet) {
			select {
			case <-h.Done():
				result, _ := h.Result()
				r.Finish(int64(result.OutputLength))
			case <-time.After(time.Millisecond):
			}
			continue
		}
		if errors.Is(err, io.EOF) && n < 0 {
			return
		}
		if err != nil || rec.Gap != nil {
			t.Fatalf("at %d: gap %+v, %v", r.Offset(), rec.Gap, err)
		}
		_, _ = sum.Write(rec.Data)
		h.Consumed(r.Offset())
		if n > 0 {
			n = max(0, n-len(rec.Data))
		}
	}
}

func TestAnAttachedJobIsHeldBackByItsReaderAndNothingIsDropped(t *testing.T) {
	const lines = 600_000 // 4 MB
	want, length := sha256.New(), 0
	for i := 1; i <= lines; i++ {
		line := strconv.Itoa(i) + "\n"
		length += len(line)
		_, _ = io.WriteString(want, line)
	}
	for _, bound := range []int64{0, spool.MinBound} {
		t.Run(strconv.FormatInt(bound, 10), func(t *testing.T) {
			t.Parallel()
			cfg := on(t, model.StdioPipe, acting(t, "lines "+strconv.Itoa(lines)))
			cfg.Spec.OutputBound = bound
			cfg.Spec.IdleTimeoutS = 5 // long enough for a busy machine
			h := start(t, cfg)
			awaitHeld(t, h, 0)
			<-time.After(cfg.Spec.idleTimeout() + 500*time.Millisecond) // a pause does not count as idle time
			letGo(h)                                                    // the next agent finds the same state
			h, err := Adopt(cfg.Dir, cfg.Log)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { finish(t, h) })
			r, err := h.OpenOutput(0)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			sum := sha256.New()
			readOn(t, h, r, 600_000, sum)
			awaitHeld(t, h, h.consumed)
			readOn(t, h, r, -1, sum)
			result := await(t, h)
			wantEnd(t, result, model.EndExited, 0, "")
			if digest := hex.EncodeToString(sum.Sum(nil)); digest != hex.EncodeToString(want.Sum(nil)) || digest != hex.EncodeToString(result.OutputDigest) || result.OutputLength != uint64(length) {
				t.Errorf("bound %d: read %d of %d bytes, or other ones", bound, r.Offset(), length)
			}
		})
	}
}

func TestATerminalIsHeldBackToo(t *testing.T) {
	t.Parallel()
	h := start(t, on(t, model.StdioTTY, acting(t, "lines 300000")))
	awaitHeld(t, h, 0)
	r, err := h.OpenOutput(0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var all strings.Builder
	readOn(t, h, r, -1, &all)
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	if lines := strings.Split(all.String(), "\r\n"); len(lines) != 300_001 || lines[299_999] != "300000" {
		t.Errorf("%d lines", len(lines))
	}
}

func TestAJobThatIsHeldBackCanBeKilledAndItsLastOutputIsThere(t *testing.T) {
	h := start(t, on(t, model.StdioPipe, acting(t, "lines 600000")))
	awaitHeld(t, h, 0)
	pipe, err := unix.Open(fmt.Sprintf("/proc/%d/fd/1", h.Status().Job.PID), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	poll.True(t, "output in the pipe", func() bool {
		n, err := unix.IoctlGetInt(pipe, unix.TIOCINQ)
		return err == nil && n > pumpChunk/2
	})
	_ = unix.Close(pipe)
	h.Kill(model.Kill{Reason: "enough"})
	result := await(t, h)
	wantEnd(t, result, model.EndKilled, 143, "enough")
	all, _, _ := output(t, h)
	if uint64(len(all)) != result.OutputLength || len(all) < outputWindow+pumpChunk/2 {
		t.Errorf("%d bytes of output, %d in the result: output in the pipe was lost", len(all), result.OutputLength)
	}
}

func TestALogJobIsNeverHeldBack(t *testing.T) {
	wantEnd(t, await(t, start(t, acting(t, "lines 600000"))), model.EndExited, 0, "")
}

// Output that does not exist cannot have been read.
func TestTheShimBelievesNoReaderBeyondTheOutput(t *testing.T) {
	s := &server{board: newBoard(), attached: &attachment{}, log: slog.New(slog.DiscardHandler)}
	s.board.grow(1000)
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() { defer close(done); s.receiveOrders(t.Context(), far, &line{}) }()
	for _, offset := range []int64{1 << 40, -1} {
		for _, m := range []message{{Type: typeConsumed, Consumed: &consumedBody{Offset: offset}}, {Type: typePing}} {
			if err := send(near, m); err != nil { // the ping is handled after the first message
				t.Fatal(err)
			}
		}
		if got := s.attached.readers.at(); got != 1000 {
			t.Errorf("readers at %d of 1000, after %d was reported", got, offset)
		}
	}
	_ = near.Close()
	<-done
}

// Without its directory the spool rejects writes, as on a full disk.
func TestOutputOfAnAttachedJobWaitsForTheDisk(t *testing.T) {
	for _, lost := range []bool{false, true} {
		dir := t.TempDir() + "/out"
		writer, err := spool.Create(dir, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		var pipe [2]int
		if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
		p, err := newPump(writer, newBoard(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		p.holdBack(&readers{}, outputWindow, func() bool { return lost })
		p.start(streams{stdout: pipe[0], stderr: -1})
		if _, err := unix.Write(pipe[1], []byte("all of it")); err != nil {
			t.Fatal(err)
		}
		_ = unix.Close(pipe[1])
		if !lost {
			poll.True(t, "the job is held back", p.held.Load)
			if p.idle() != 0 || p.board.now().Output != 0 {
				t.Errorf("idle for %v, %+v", p.idle(), p.board.now())
			}
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		p.finish()
		_ = writer.Close()
		if writer.Length() != 9 {
			t.Errorf("lost %v: length %d", lost, writer.Length())
		}
		if lost {
			continue
		}
		r, err := spool.Open(dir, 0)
		if err != nil {
			t.Fatal(err)
		}
		if rec, err := r.Next(); err != nil || string(rec.Data) != "all of it" {
			t.Errorf("stored %q, %v", rec.Data, err)
		}
		_ = r.Close()
	}
}

// A disk that stalls does not make a job idle.
func TestTimeForAWriteIsNotIdle(t *testing.T) {
	dir := t.TempDir()
	writer, err := spool.Create(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	first := filepath.Join(dir, "00000000000000000000.seg.tmp") // opening a FIFO waits for its reader
	if err := unix.Mkfifo(first, 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := newPump(writer, newBoard(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	p.start(streams{stdout: pipe[0], stderr: -1})
	if _, err := unix.Write(pipe[1], []byte("text")); err != nil {
		t.Fatal(err)
	}
	poll.True(t, "the write", p.held.Load)
	if idle := p.idle(); idle != 0 {
		t.Errorf("idle for %v", idle)
	}
	disk, err := os.Open(first)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	poll.True(t, "the end of the write", func() bool { return p.board.now().Output == 4 })
	_ = unix.Close(pipe[1])
	p.finish()
}

// The remaining output of an ended job may have to wait for the disk longer than the pump waits for
// other processes with the pipe.
func TestADiskThatRefusesAtTheEndCostsAnAttachedJobNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/out"
	writer, err := spool.Create(dir, spool.MinBound) // each chunk is a segment, which needs the directory
	if err != nil {
		t.Fatal(err)
	}
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	if _, err := unix.FcntlInt(uintptr(pipe[1]), unix.F_SETPIPE_SZ, 4*pumpChunk); err != nil {
		t.Skip(err)
	}
	for range 64 {
		if _, err := unix.Write(pipe[1], make([]byte, 4096)); err != nil {
			t.Fatal(err)
		}
	}
	_ = unix.Close(pipe[1])
	b := newBoard()
	p, err := newPump(writer, b, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	p.holdBack(&readers{}, outputWindow, func() bool { return false })
	shut(&p.stop[1]) // the job has ended
	b.mu.Lock()      // blocks the pump after its first chunk
	p.start(streams{stdout: pipe[0], stderr: -1})
	poll.True(t, "something is stored", func() bool { entries, err := os.ReadDir(dir); return err == nil && len(entries) > 0 })
	if err := os.Rename(dir, dir+"-away"); err != nil {
		t.Fatal(err)
	}
	b.mu.Unlock()
	time.Sleep(3 * storePause)
	if err := os.Rename(dir+"-away", dir); err != nil {
		t.Fatal(err)
	}
	p.finish()
	_ = writer.Close()
	if writer.Length() != 4*pumpChunk {
		t.Errorf("%d of %d bytes", writer.Length(), 4*pumpChunk)
	}
}

func TestOnlyTheWindowOfACopyGrows(t *testing.T) {
	for name, c := range map[string]struct {
		kind   model.JobKind
		window int64
	}{
		"copy": {model.KindCopy, 2 << 20}, // a quarter of the spool
		"pipe": {model.KindJob, 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := on(t, model.StdioPipe, acting(t, "lines 100000000"))
			cfg.Spec.Kind, cfg.Spec.OutputBound = c.kind, 8<<20
			h := start(t, cfg)
			var read, most int64
			// A busy machine can need more rounds, because it is a slow reader.
			for round := 0; round < 5 || (most < c.window && round < 100); round++ {
				awaitOutput(t, h, read+outputWindow)
				time.Sleep(50 * time.Millisecond)
				output := h.Status().Output
				most = max(most, output-read)
				read = output
				h.Consumed(read)
			}
			if most < c.window || most > c.window+pumpChunk {
				t.Errorf("up to %d bytes in flight, want %d", most, c.window)
			}
		})
	}
}

func TestTheWindowOfACopyFollowsTheSpeedOfItsReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r readers
		spec := Spec{OutputBound: 32 << 20}
		spec.Kind = model.KindCopy
		window := func() int64 { return r.limit(spec.maxWindow()) - r.at() }
		for trip, want := range []int64{1, 1, 2, 4, 8, 8, 8} {
			if got := window(); got != want<<20 {
				t.Fatalf("%d bytes in flight in round trip %d, want %d MiB", got, trip, want)
			}
			time.Sleep(60 * time.Millisecond)
			r.advance(r.at() + window())
		}
		for range 10 { // 1 MB/s
			time.Sleep(250 * time.Millisecond)
			r.advance(r.at() + consumedStep)
		}
		if got := window(); got != outputWindow {
			t.Errorf("%d bytes in flight for a slow reader, want %d", got, outputWindow)
		}
	})
}
