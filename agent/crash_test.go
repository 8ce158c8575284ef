package agent

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
	"rcd/internal/testing/seed"
	"rcd/model"
	"rcd/wire"
)

var (
	restarts = flag.Int("agent.restarts", 0, "how often the agent is ended at random; 0: 8, and 200 with -agent.long")
)

// The test stops agents with SIGKILL and SIGTERM at random times, while jobs of each kind run one
// after the other on four devices.
func TestRestartsLoseNoExitCodeAndPutNoTwoLeasesOnADevice(t *testing.T) {
	times := *restarts
	if times == 0 && *long {
		times = 200
	} else if times == 0 {
		times = 8
	}
	t.Logf("%d restarts; again with -agent.restarts=%d", times, times)
	r := seed.Rand(t, 1)

	c := newControl(t)
	c.recordStarts()
	dir := dataDir(t)
	stop, fed := make(chan struct{}), make(chan uint64, 1)
	go func() { fed <- feed(c, stop) }()
	current := startProcess(t, c, dir, "")
	for i := 0; i < times || c.outcomeCount() < 2*times; i++ { // a run needs enough load
		if i%2 == 0 { // otherwise kill it right after the start
			c.attached(t)
		}
		time.Sleep(time.Duration(20+r.IntN(200)) * time.Millisecond) // random time of the kill
		current.end([]unix.Signal{unix.SIGKILL, unix.SIGTERM}[r.IntN(2)])
		current = startProcess(t, c, dir, "")
	}
	close(stop)
	total := <-fed
	for n := uint64(1); n <= total; n++ {
		o := c.outcome(t, n)
		if why := wrongEnd(n, o); why != "" {
			t.Errorf("job %d (%v): %s: %+v", n, kindOf(n), why, o)
		}
	}
	t.Logf("%d jobs", total)
	begun := c.started(t)
	for n := uint64(1); n <= total; n++ {
		// A job that is killed may have been killed before it began.
		if !slices.Contains(begun, n) && kindOf(n) != killed && kindOf(n) != hold {
			t.Errorf("job %d has never started", n)
		}
		if kindOf(n) != hold && n%10 == 0 {
			if text, err := wholeOutput(t, c, n); err != nil || kindOf(n) != killed && text != fmt.Sprintf("begin %d\nend %d\n", n, n) {
				t.Errorf("output of job %d: %q, %v", n, text, err)
			}
		}
	}
}

// kind is what a job of the load does.
type kind string

const (
	ordinary kind = "plain"   // exits
	leaving  kind = "leaving" // exits and leaves processes behind
	killed   kind = "killed"  // is killed, and exits with its own code
	hold     kind = "hold"    // a hold that is released
)

func kindOf(n uint64) kind { return []kind{ordinary, leaving, ordinary, killed, hold}[n%5] }

func codeOf(n uint64) int32 { return int32(n % 100) }

// feed keeps four devices busy until stop is closed, and returns the number of jobs.
func feed(c *control, stop chan struct{}) uint64 {
	ask := func(n uint64, device string) {
		on := func(s *wire.StartJob) { s.Devices = []string{device} }
		say := fmt.Sprintf("echo begin %d; sleep 0.0%d; ", n, n%7)
		leave := fmt.Sprintf("echo end %d; exit %d", n, codeOf(n))
		switch kindOf(n) {
		case ordinary:
			c.want(n, on, sh(say+leave)...)
		case leaving:
			c.want(n, on, sh(say+"sleep 60 & setsid sleep 60 & "+leave)...)
		case killed:
			c.want(n, on, sh(fmt.Sprintf("trap 'exit %d' TERM; while :; do sleep 0.01; done", codeOf(n)))...)
		case hold:
			c.want(n, func(s *wire.StartJob) { on(s); s.Kind = model.KindHold })
		}
	}
	on := map[string]uint64{}
	since := map[uint64]time.Time{}
	tick := time.NewTicker(3 * time.Millisecond)
	defer tick.Stop()
	for n := uint64(0); ; {
		for gpu := range 4 {
			device := fmt.Sprintf("box:gpu%d", gpu)
			if last := on[device]; last != 0 && c.wanted(last) {
				if k := kindOf(last); (k == killed || k == hold) && time.Since(since[last]) > 60*time.Millisecond {
					c.kill(last)
				}
				continue
			}
			n++
			on[device], since[n] = n, time.Now()
			ask(n, device)
		}
		select {
		case <-tick.C:
		case <-stop:
			for _, last := range on {
				if k := kindOf(last); k == killed || k == hold {
					c.kill(last)
				}
			}
			return n
		}
	}
}

// attached waits until the current agent is attached.
func (c *control) attached(t *testing.T) {
	c.mu.Lock()
	before := len(c.hellos)
	c.mu.Unlock()
	await.True(t, "agent attached", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.hellos) > before || c.hub.Attached("box")
	})
}

// outcomeCount returns the number of outcomes that the controller has.
func (c *control) outcomeCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.outcomes)
}

// wanted reports whether the controller expects a job to be running.
func (c *control) wanted(job uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.desired[job]
	return ok
}

// wrongEnd returns what is wrong with an outcome, "" if it is correct.
func wrongEnd(n uint64, o model.Outcome) string {
	code := int32(-1)
	if o.ExitCode != nil {
		code = *o.ExitCode
	}
	end := model.EndExited
	if k := kindOf(n); k == killed || k == hold {
		end = model.EndKilled
	}
	switch {
	case len(o.Faults) > 0:
		return "survivors"
	case o.End != end:
		return "ended another way"
	case end == model.EndExited && code != codeOf(n):
		return "not its exit code"
	case kindOf(n) == hold && o.ExitCode != nil && code != 143:
		return "not the code of a hold"
	case kindOf(n) == killed && o.ExitCode != nil && code != codeOf(n) && code != 143:
		return "not the exit code of its trap" // 143: before the trap was set
	case o.ExitCode == nil && (o.OutputLength != 0 || !strings.HasPrefix(o.Reason, "cancelled")):
		return "no exit code"
	}
	return ""
}
