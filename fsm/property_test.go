package fsm

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"rcd/fsm/command"
	"rcd/internal/testing/seed"
)

var (
	entriesFlag = flag.Int("fsm.entries", 200_000, "total number of entries in the random streams")
	seedFlag    = flag.Uint64("fsm.seed", 0, "seed of the first random stream; 0: RC_SEED, or 1")
)

// streamEntries is the length of one random stream. Several short streams give short logs of
// failures.
const streamEntries = 25_000

// seedOf returns the seed of a test. It logs the seed first, because t.Failed is false during a panic.
func seedOf(t *testing.T) uint64 {
	t.Helper()
	first := cmp.Or(*seedFlag, seed.Of(t))
	t.Logf("run again with -fsm.seed=%d", first)
	return first
}

type seeded struct{ *rand.Rand }

func (s seeded) upTo(n int) int { return s.IntN(n) }

type drawn struct{ t *rapid.T }

func (d drawn) upTo(n int) int { return rapid.IntRange(0, n-1).Draw(d.t, "n") }

// TestLawsHoldAtEveryIndex applies long random streams of registrations, submits, kills, faults,
// failovers and clock steps. It checks the rows of each entry, and sometimes the whole state. A
// second machine in another process, with another GOMAXPROCS and time zone, applies the same log
// and restores snapshots in between. Both must have equal digests at every index.
func TestLawsHoldAtEveryIndex(t *testing.T) {
	if os.Getenv(replayEnv) != "" {
		replayHere(t)
		return
	}
	total := *entriesFlag
	if testing.Short() {
		total = min(total, 2*streamEntries)
	}
	first := seedOf(t)
	for n := 0; n*streamEntries < total; n++ {
		seed, entries := first+uint64(n), min(total-n*streamEntries, streamEntries)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			lawsHold(t, seed, entries)
		})
	}
}

func lawsHold(t *testing.T, seed uint64, entries int) {
	t.Logf("run this stream again with: go test ./fsm -run TestLawsHold -fsm.seed=%d -fsm.entries=%d", seed, entries)
	s := drawStream(t, seeded{rand.New(rand.NewPCG(seed, 1))}, 8, firstLevel, entries)
	l := s.l
	t.Logf("the stream begins at feature level %d", l.m.View().FeatureLevel())
	digests := digestsOf(t, l.entries)
	for range entries {
		l.check = len(digests)%1000 == 999 // the cost of a full check grows with the state
		s.step()
		if err := l.m.CheckEntry(); err != nil {
			t.Fatalf("index %d: %v", l.index, err)
		}
		digests = append(digests, l.m.Digest())
	}
	if err := l.m.Check(); err != nil {
		t.Fatal(err)
	}
	replayElsewhere(t, l.entries, digests)
	if entries == streamEntries {
		l.load.judge(t)
	}
}

// digestsOf returns the digest after each entry of a log.
func digestsOf(t *testing.T, entries []logged) (digests []Digest) {
	t.Helper()
	m := New(Options{PanicOnInvariant: true})
	for _, e := range entries {
		if _, _, err := m.Apply(e.index, e.term, e.data); err != nil {
			t.Fatal(err)
		}
		digests = append(digests, m.Digest())
	}
	return digests
}

// TestLawsHoldAcrossUpgrades upgrades a busy cluster from each feature level to the next one, and
// then to the highest. Two other machines restore snapshots from just before and just after each
// upgrade, as restarted controllers do, and must decide the same.
func TestLawsHoldAcrossUpgrades(t *testing.T) {
	seed := seedOf(t)
	for first := uint32(firstLevel); first < featureLevel; first++ {
		t.Run(fmt.Sprint("level=", first), func(t *testing.T) {
			l := beganAt(t, first)
			s := newStream(seeded{rand.New(rand.NewPCG(seed, uint64(first)))}, l, 3)
			s.work()
			for _, level := range slices.Compact([]uint32{first + 1, featureLevel}) {
				l.lead()
				before := restored(t, l.m)
				l.raiseTo(level)
				after := restored(t, l.m)
				s.work()
				l.wantSameOn(before)
				l.wantSameOn(after)
			}
		})
	}
}

// work applies a short series of entries. Where the feature level allows, they include multi-device
// and preemptible jobs.
func (s *stream) work() {
	for range 80 {
		if s.canRequeue() {
			s.stepWithIdleDevices()
		} else {
			s.step()
		}
	}
}

// wantSameOn applies the entries that another machine lacks, and compares the digests.
func (l *log) wantSameOn(other *Machine) {
	l.tb.Helper()
	from := other.Index()
	for _, e := range l.entries[from:] {
		if _, _, err := other.Apply(e.index, e.term, e.data); err != nil {
			l.tb.Fatal(err)
		}
	}
	if other.Digest() != l.m.Digest() {
		l.tb.Fatalf("the digest is %s, and %s after a snapshot of index %d", l.m.Digest(), other.Digest(), from)
	}
}

// judge fails a stream that contained too little.
func (c *load) judge(t *testing.T) {
	t.Helper()
	for e := command.EventEpoch; e < command.EventInvariant; e++ {
		if c.events[e] == 0 {
			t.Errorf("event %d never happened", e)
		}
	}
	for _, e := range []command.EventKind{command.EventHoldSilent, command.EventHoldContact, command.EventHoldEnding} {
		if c.events[e] == 0 {
			t.Errorf("event %d never happened", e)
		}
	}
	for _, code := range []command.Code{
		command.HoldEnded, command.HostSilent, command.NoHost, command.OK, command.StaleEpoch, command.BadRequest, command.BadSelector, command.NoMatchingDevice,
		command.RuntimeAboveLimit, command.NotPlaced, command.KeyReused, command.NotJobOwner, command.NotCancellable,
		command.DeviceNotCleared, command.StaleInstance, command.StaleLease, command.AlreadyEnded, command.SettingRefused,
	} {
		if c.codes[code] == 0 {
			t.Errorf("code %q never occurred", code)
		}
	}
	if c.mostQueue < 100 {
		t.Errorf("%d jobs were queued at most, want 100", c.mostQueue)
	}
}

func restored(t testing.TB, m *Machine) *Machine {
	t.Helper()
	var first, second bytes.Buffer
	n, err := m.Snapshot().WriteTo(&first)
	if err != nil || n != int64(first.Len()) {
		t.Fatalf("snapshot: %d bytes of %d: %v", n, first.Len(), err)
	}
	again := New(m.options)
	if err := again.Restore(bytes.NewReader(first.Bytes())); err != nil {
		t.Fatal(err)
	}
	if again.Digest() != m.Digest() || again.Index() != m.Index() {
		t.Fatalf("restored %s from %s", again.View(), m.View())
	}
	if err := again.Check(); err != nil {
		t.Fatal(err)
	}
	if _, err := again.Snapshot().WriteTo(&second); err != nil || !bytes.Equal(first.Bytes(), second.Bytes()) {
		t.Fatalf("the snapshot of a restored state has other bytes (%v)", err)
	}
	return again
}

// TestShortStreams does the same with rapid, which minimizes failures.
func TestShortStreams(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		entries := rapid.IntRange(1, 40).Draw(rt, "entries")
		s := drawStream(t, drawn{rt}, 3, firstLevel, entries)
		for range entries {
			s.step()
		}
		restored(t, s.l.m)
	})
}
