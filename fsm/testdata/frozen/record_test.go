package fsm

// scripts/freeze-logs compiles this file with the tests of a released commit, so it can use only
// what all releases have. fsm/apply_frozen_test.go describes the format that it writes.

import (
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"rcd/fsm/command"
)

var (
	recordCommit = flag.String("record.commit", "", "the released commit")
	recordTo     = flag.String("record.to", "", "the file for the frozen logs")
)

// A test of the release is stopped at these limits, which keep the replay within a few seconds.
const (
	recordedEntries = 600
	recordedBytes   = 150_000
)

// lowerReport is command.Lower, if the release has it.
var lowerReport = func(body any, level uint32) {}

var recorder = logRecorder{tests: map[string]*recordedTest{}}

// logRecorder collects the entries that tests and stories apply.
type logRecorder struct {
	story testing.TB // of the story that is playing, or nil

	mu    sync.Mutex // guards tests
	tests map[string]*recordedTest
}

type recordedTest struct {
	logs           map[any][]logged // by their *log or *player
	entries, bytes int
}

func (r *logRecorder) add(tb testing.TB, source any, e logged) {
	if tb == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	test := r.tests[tb.Name()]
	if test == nil {
		test = &recordedTest{logs: map[any][]logged{}}
		r.tests[tb.Name()] = test
	}
	test.entries++
	test.bytes += len(e.data)
	tooLong := test.entries > recordedEntries || test.bytes > recordedBytes
	if tooLong && !strings.HasPrefix(tb.Name(), "TestWholeLogs") {
		tb.SkipNow()
	}
	test.logs[source] = append(test.logs[source], e)
}

func TestMain(m *testing.M) {
	m.Run()
	if err := recorder.write(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// TestRecordedStreams adds random streams at the level of the release. Every second one reaches it
// by an upgrade of a busy cluster.
func TestRecordedStreams(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newLog(t)
			l.lead()
			l.check = false
			s := newStream(seeded{rand.New(rand.NewPCG(seed, featureLevel))}, l, 3)
			for _, level := range []uint32{featureLevel - uint32(seed%2), featureLevel} {
				l.lead()
				l.apply(commandsToRaise(level)...)
				for range 200 {
					s.step()
				}
			}
		})
	}
}

// write stores each log at its own level, at the level of the release, and at the level below. The
// tests of a new rule thus also fix what happens without the rule.
func (r *logRecorder) write() error {
	var text bytes.Buffer
	fmt.Fprintf(&text, "release %s %d\n", *recordCommit, featureLevel)
	written := map[string]bool{"": true}
	for _, name := range slices.Sorted(maps.Keys(r.tests)) {
		logs := slices.SortedFunc(maps.Values(r.tests[name].logs), func(a, b []logged) int {
			return slices.CompareFunc(a, b, func(a, b logged) int { return bytes.Compare(a.data, b.data) })
		})
		for i, entries := range logs {
			_, own := freezeLog(entries, firstLevel, featureLevel)
			for _, level := range []uint32{own, featureLevel - 1, featureLevel} {
				first := uint32(firstLevel)
				if level > own {
					first = level
				}
				if lines, reached := freezeLog(entries, first, level); !written[lines] {
					written[lines] = true
					fmt.Fprintf(&text, "log %s#%d %d\n%s", name, i, reached, lines)
				}
			}
		}
	}
	var packed bytes.Buffer
	out := mustRecord(gzip.NewWriterLevel(&packed, gzip.BestCompression))
	_, err := text.WriteTo(out)
	return errors.Join(err, out.Close(), os.WriteFile(*recordTo, packed.Bytes(), 0o644))
}

// freezeLog applies the entries to a new cluster that begins at the level first and does not rise
// above last. It returns the lines of the log and the level at its end.
func freezeLog(entries []logged, first, last uint32) (string, uint32) {
	var lines strings.Builder
	m := New(Options{})
	for _, e := range entries {
		entry, commands, err := decode(e.data)
		if err != nil {
			panic(err)
		}
		level := m.View().FeatureLevel()
		var admitted [][]byte
		for i, c := range commands {
			if raise, ok := c.Body.(*command.FeatureRaise); ok {
				raise.Level = min(raise.Level, last)
			}
			// Like the leader, pass only what the level permits.
			lowerReport(c.Body, level)
			if c.Skip {
				admitted = append(admitted, entry.Commands[i])
			} else if command.Level(c.Body) <= level {
				admitted = append(admitted, mustRecord(c.Encode()))
			}
		}
		if level < first {
			admitted = append(admitted, commandsToRaise(first)...)
		}
		if len(admitted) == 0 {
			continue
		}
		data := mustRecord(command.EncodeEntry(entry.Term, entry.Stamp, admitted))
		if _, _, err := m.Apply(e.index, e.term, data); err != nil {
			break // the test has replaced its machine, and repeats an index
		}
		fmt.Fprintf(&lines, "%d %d %x %.8s\n", e.index, e.term, data, m.Digest())
	}
	return lines.String(), m.View().FeatureLevel()
}

// atReleaseLevel raises a log to the level of the release, if it is below. Up to 0.10.0, logs begin
// at the first level.
func atReleaseLevel(l *log) *log {
	if l.m.View().FeatureLevel() < featureLevel {
		l.apply(commandsToRaise(featureLevel)...)
	}
	return l
}

// commandsToRaise returns commands that raise the feature level and leave no controller on record.
func commandsToRaise(level uint32) [][]byte {
	return [][]byte{
		mustRecord(command.Encode(command.Request{}, &command.MemberPut{ID: "frozen", Supports: level})),
		mustRecord(command.Encode(command.Request{}, &command.FeatureRaise{Level: level})),
		mustRecord(command.Encode(command.Request{}, &command.MemberRemove{ID: "frozen"})),
	}
}

func mustRecord[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
