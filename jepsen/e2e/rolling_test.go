package e2e

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// The messages that rc run may print on stderr during restarts of the controllers: the state of the
// queue, the device, and one line for each interruption of its output.
var (
	runTalk = []*regexp.Regexp{
		regexp.MustCompile(`^rc: queued at position \d+ for vram>=40G$`),
		regexp.MustCompile(`^rc: .+; (starts within [\w ]+|no estimated start)(\. Or stop your own job: rc kill j-\d+)?$`),
		regexp.MustCompile(`^rc: job j-\d+ assigned to box:gpu\d+ \(80G\)$`),
		regexp.MustCompile(`^rc: (no controller responds \(.+\)|host box is not connected); retrying for up to 5m$`), // on a busy machine
	}
	runNotice = []*regexp.Regexp{
		regexp.MustCompile(`^rc: lost connection to \S+; reconnected (to \S+ )?after \S+$`),
		regexp.MustCompile(`^rc: the leader changed; reconnected to \S+ after \S+$`),
	}
)

func anyMatch(patterns []*regexp.Regexp, line string) bool {
	for _, p := range patterns {
		if p.MatchString(line) {
			return true
		}
	}
	return false
}

// runLoad contains clients that run one job after another until they are stopped.
type runLoad struct {
	c       *Cluster
	stop    chan struct{}
	once    sync.Once // closes stop
	wg      sync.WaitGroup
	began   atomic.Int64 // started runs
	ended   atomic.Int64
	notices atomic.Int64
	// restarts is the number of restarts, and so the maximum of notices in one run.
	restarts int
}

func (w *runLoad) start(t *testing.T, clients int) {
	t.Cleanup(w.end) // also when the test fails
	for i := range clients {
		w.wg.Go(func() {
			for round := 0; ; round++ {
				select {
				case <-w.stop:
					return
				default:
					w.one(t, fmt.Sprintf("mark-%d-%d", i, round))
				}
			}
		})
	}
}

// end stops the clients and waits for their runs.
func (w *runLoad) end() {
	w.once.Do(func() { close(w.stop) })
	w.wg.Wait()
}

// one runs a job of about 0.3 s. Several jobs are queued for each device.
func (w *runLoad) one(t *testing.T, mark string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd, stdout, stderr := w.c.RC(ctx, "run", "--select", "vram>=40G", "--", "sh", "-c",
		fmt.Sprintf("echo begin %s; sleep 0.3; echo aside %s >&2; echo end %s", mark, mark, mark))
	w.began.Add(1)
	err := cmd.Run()
	w.ended.Add(1)
	if want := fmt.Sprintf("begin %s\nend %s\n", mark, mark); err != nil || stdout.String() != want {
		t.Errorf("rc run of %s: %v, stdout %q\n%s", mark, err, stdout, stderr)
		return
	}
	asides, notices := 0, 0
	for line := range strings.Lines(stderr.String()) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case line == "aside "+mark:
			asides++
		case anyMatch(runNotice, line):
			notices++
		case !anyMatch(runTalk, line):
			t.Errorf("rc run of %s printed %q; all of stderr:\n%s", mark, line, stderr)
		}
	}
	if asides != 1 || notices > w.restarts {
		t.Errorf("rc run of %s: its own line on stderr %d times, %d notices:\n%s", mark, asides, notices, stderr)
	}
	w.notices.Add(int64(notices))
}

// steady waits until runs of openStream of the clients have ended since the last restart and most clients
// have one in progress.
func (w *runLoad) steady(clients int) {
	w.c.t.Helper()
	since := w.ended.Load()
	w.c.Eventually("runs between two restarts", func() error {
		ended, under := w.ended.Load()-since, w.began.Load()-w.ended.Load()
		if ended < int64(clients/2) || under < int64(clients*4/5) {
			return fmt.Errorf("%d have ended, %d are in progress", ended, under)
		}
		return nil
	})
}

// ready waits until a node reports that it is ready.
func (c *Cluster) ready(n *Node) {
	c.t.Helper()
	c.Eventually(n.ID+" ready", func() error {
		status, body, err := c.Get(n, "/readyz")
		if err != nil || status != http.StatusOK {
			return fmt.Errorf("%d %s %v", status, body, err)
		}
		return nil
	})
}

// Each controller is restarted with SIGTERM, and then again with kill -9, while fifty clients
// submit, queue, read and end jobs.
// It keeps the machine busy, so it does not run beside others.
func TestRollingRestartWithFiftyConcurrentRuns(t *testing.T) {
	if !*long {
		t.Skip("run it with -e2e.long; TestRollingRestartsCauseNoError has the same restarts with 20 clients")
	}
	const clients = 50
	c := Start(t, bin, Options{Controllers: 3, Devices: 8})
	w := &runLoad{c: c, stop: make(chan struct{}), restarts: 2 * len(c.Nodes)}
	w.start(t, clients)
	for _, how := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		begun, before := time.Now(), w.ended.Load()
		for _, n := range c.Nodes {
			w.steady(clients)
			n.End(how)
			n.Start(t)
			c.ready(n)
		}
		t.Logf("%v of %d controllers: %v, %d runs", how, len(c.Nodes), time.Since(begun).Round(time.Millisecond), w.ended.Load()-before)
	}
	w.steady(clients)
	w.end()
	if n := w.ended.Load(); n < 3*clients {
		t.Errorf("%d runs: the load was too small", n)
	}
	t.Logf("%d runs, %d notices", w.ended.Load(), w.notices.Load())
}
