package shim

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/spool"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

func TestPipesAreReadInTheOrderInWhichTheyBecameReady(t *testing.T) {
	// Each part is written to the descriptor whose number it begins with. The first write blocks the pump, so
	// that both pipes are ready when it continues.
	for _, parts := range []string{"1a 1b 2c", "1a 2b 1c", "2a 1b 2c", "2a 2b 1c", "2a 2b\nc 1d", "2\r50% 2\r100%\n 1result\n 2\r0%"} {
		var order string
		dir := t.TempDir()
		writer, err := spool.Create(dir, 0)
		if err != nil {
			t.Fatal(err)
		}
		s, err := openStreams(Spec{}, Size{})
		if err != nil {
			t.Fatal(err)
		}
		b := newBoard()
		p, err := newPump(writer, b, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		b.mu.Lock()
		p.start(s)
		for part := range strings.SplitSeq(parts, " ") {
			order += part[1:]
			if _, err := unix.Write(int(s.files()[part[0]-'0']), []byte(part[1:])); err != nil {
				t.Fatal(err)
			}
			poll.True(t, "the first read", p.held.Load)
		}
		s.closeJobs()
		b.mu.Unlock()
		p.finish()
		if err := writer.Close(); err != nil {
			t.Fatal(err)
		}
		if got := spooled(t, dir, len(order)); got != order {
			t.Errorf("stored %q, want %q", got, order)
		}
	}
}

// spooled returns the first bytes of a spool, of both streams.
func spooled(t *testing.T, dir string, size int) (all string) {
	t.Helper()
	r, err := spool.Open(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	for len(all) < size {
		record, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		all += string(record.Data)
	}
	return all
}

func TestOnePipeKeepsTheExactOrder(t *testing.T) {
	const lines = 2000
	var want strings.Builder
	for i := range lines {
		fmt.Fprintln(&want, i)
	}
	for _, stdio := range []model.Stdio{model.StdioLogs, model.StdioPipe, model.StdioStdin} {
		cfg := on(t, stdio, acting(t, fmt.Sprint("alternate ", lines)))
		cfg.Spec.OnePipe = true
		h := start(t, cfg)
		wantEnd(t, await(t, h), model.EndExited, 0, "")
		if _, stdout, stderr := output(t, h); stdout != want.String() || stderr != "" {
			t.Errorf("stdio %q: stdout begins with %.40q, and stderr with %.40q", stdio, stdout, stderr)
		}
	}
}
