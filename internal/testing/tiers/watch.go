package tiers

import (
	"bufio"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// every calls f at an interval until stop is called, which waits for a call in progress.
func every(interval time.Duration, f func()) (stop func()) {
	stopped := make(chan struct{})
	var caller sync.WaitGroup
	caller.Go(func() {
		for {
			select {
			case <-time.After(interval):
				f()
			case <-stopped:
				return
			}
		}
	})
	return func() {
		close(stopped)
		caller.Wait()
	}
}

// A watch follows the output of a run, to name a test that hangs long before the run's timeout.
type watch struct {
	output  *bufio.Reader
	partial string // a line whose end is not written yet
	usual   time.Duration
	tests   map[string]*runningTest
}

// A runningTest is a test or subtest that has started and not ended.
type runningTest struct {
	name   string
	paused bool          // by t.Parallel
	took   time.Duration // without the time of its subtests
	limit  time.Duration // when it is named next
}

func newWatch(output io.Reader, usual time.Duration) *watch {
	return &watch{output: bufio.NewReader(output), usual: usual, tests: map[string]*runningTest{}}
}

// transition matches the lines with which -test.v=test2json reports the state of a test.
var transition = regexp.MustCompile(`\x16\s*(?:===|---) (RUN|PAUSE|CONT|PASS|FAIL|SKIP):? +(\S+)`)

// advance adds time to the tests that run now. It returns those that have exceeded the usual time, and
// returns them again each time that it has doubled.
func (w *watch) advance(elapsed time.Duration) (slow []runningTest) {
	w.read()
	names := slices.Sorted(maps.Keys(w.tests))
	for _, name := range names {
		t := w.tests[name]
		if t.paused || slices.ContainsFunc(names, func(other string) bool { return strings.HasPrefix(other, name+"/") }) {
			continue
		}
		t.took += elapsed
		if t.took >= t.limit {
			t.limit *= 2
			slow = append(slow, *t)
		}
	}
	return slow
}

// read applies the lines that the run has written since the last call.
func (w *watch) read() {
	for {
		text, err := w.output.ReadString('\n')
		w.partial += text
		if err != nil {
			return
		}
		match := transition.FindStringSubmatch(w.partial)
		w.partial = ""
		if match == nil {
			continue
		}
		switch state, name := match[1], match[2]; state {
		case "RUN", "PAUSE", "CONT":
			w.tests[name] = &runningTest{name: name, paused: state == "PAUSE", limit: w.usual}
		default:
			delete(w.tests, name)
		}
	}
}
