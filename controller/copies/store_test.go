package copies

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/spool"
	"rcd/relay"
	"rcd/wire"
)

// disk is a simulated disk.
type disk struct{ size, free int64 }

func (d *disk) stat(string) (size, free int64, err error) { return d.size, d.free, nil }

const roomy = 1 << 40

func open(t *testing.T, dir string, limit int64) *Store {
	t.Helper()
	d := &disk{roomy, roomy}
	s, err := Open(context.Background(), Options{Dir: dir, Cluster: "c", Generation: 1, Limit: Limit{Bytes: limit}, Disk: d.stat})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// texts counts the calls of random, so that each has another seed.
var texts atomic.Uint64

func random(n int) []byte {
	rng := rand.New(rand.NewPCG(texts.Add(1), 1))
	p := make([]byte, n)
	for i := range p {
		p[i] = byte('a' + rng.IntN(26))
	}
	return p
}

func digestOf(p []byte) string {
	sum := sha256.Sum256(p)
	return hex.EncodeToString(sum[:])
}

// put copies an output. It completes the copy unless endedMS is 0.
func put(s *Store, job uint64, output []byte, endedMS int64) error {
	w, err := s.Begin(Key{Job: job, Lease: job})
	if err != nil {
		return err
	}
	defer w.Close()
	for at := w.Length(); at < int64(len(output)); at = w.Length() {
		piece := output[at:min(at+32<<10, int64(len(output)))]
		if err := w.Take(context.Background(), relay.Data{Offset: at, Stream: wire.StreamStderr, Bytes: piece}); err != nil {
			return err
		}
	}
	if endedMS == 0 {
		return nil
	}
	return w.Complete(digestOf(output), endedMS)
}

// read returns the bytes of a copy and its End.
func read(s *Store, job uint64, follow bool) (data []byte, gaps []relay.Gap, end relay.End, err error) {
	source, err := s.Open(Key{Job: job, Lease: job}, 0, follow)
	if err != nil {
		return nil, nil, end, err
	}
	defer source.Close()
	for {
		record, err := source.Next(context.Background())
		if err != nil {
			return data, gaps, end, err
		}
		switch r := record.(type) {
		case relay.Data:
			if r.Stream != wire.StreamStderr {
				return nil, nil, end, errors.New("another stream")
			}
			data = append(data, r.Bytes...)
		case relay.Gap:
			gaps = append(gaps, r)
		case relay.End:
			return data, gaps, r, nil
		}
	}
}

func TestACopyIsUnchangedAfterARestart(t *testing.T) {
	dir, output := t.TempDir(), random(300_000)
	s := open(t, dir, 1<<30)
	if err := put(s, 1, output, 10); err != nil {
		t.Fatal(err)
	}
	if err := put(s, 2, output[:100_000], 0); err != nil {
		t.Fatal(err)
	}
	before := s.Usage()
	for _, s := range []*Store{s, open(t, dir, 1<<30)} {
		data, gaps, end, err := read(s, 1, false)
		if err != nil || len(gaps) > 0 || !end.Complete || !bytes.Equal(data, output) {
			t.Errorf("complete: %d bytes, gaps %v, end %+v, %v", len(data), gaps, end, err)
		}
		data, _, end, err = read(s, 2, true) // without a Writing
		if err != nil || end.Complete || end.Length != 100_000 || !bytes.Equal(data, output[:100_000]) {
			t.Errorf("incomplete: %d bytes, end %+v, %v", len(data), end, err)
		}
		if u := s.Usage(); u != before || u.Jobs != 2 || u.Complete != 1 {
			t.Errorf("usage %+v, before %+v", u, before)
		}
	}
	s = open(t, dir, 1<<30)
	if err := put(s, 2, output, 11); err != nil {
		t.Fatal(err)
	}
	if data, _, end, err := read(s, 2, false); err != nil || !end.Complete || !bytes.Equal(data, output) {
		t.Errorf("continued: %d bytes, end %+v, %v", len(data), end, err)
	}
}

func TestCopiesOfAnotherClusterOrLeaseAreDeleted(t *testing.T) {
	dir := t.TempDir()
	if err := put(open(t, dir, 1<<30), 1, random(1000), 10); err != nil {
		t.Fatal(err)
	}
	// After rcd recover, the copies of the earlier generation may be the only ones.
	for _, o := range []Options{{Cluster: "d", Generation: 1}, {Cluster: "c", Generation: 2}} {
		want := 0
		if o.Cluster == "c" {
			want = 1
		}
		at := t.TempDir()
		if err := os.CopyFS(at, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		o.Dir, o.Limit = at, Limit{Bytes: 1 << 30}
		s, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		if left, _ := os.ReadDir(at); len(s.Jobs()) != want || len(left) != want {
			t.Errorf("%+v: %v is left, want %d copies", o, left, want)
		}
	}
	s := open(t, dir, 1<<30)
	if _, err := s.Begin(Key{Job: 1, Lease: 0}); !errors.Is(err, ErrNone) {
		t.Errorf("an earlier lease: %v", err)
	}
	w, err := s.Begin(Key{Job: 1, Lease: 2})
	if err != nil || w.Length() != 0 {
		t.Fatal("a later lease:", err)
	}
	w.Close()
	if _, err := s.Open(Key{Job: 1, Lease: 1}, 0, false); !errors.Is(err, ErrNone) {
		t.Errorf("the earlier lease is still read: %v", err)
	}
}

// TestDamageIsDetectedAndRepaired damages a copy in each way that a disk can.
func TestDamageIsDetectedAndRepaired(t *testing.T) {
	output := random(2 << 20)
	edit := func(change func(t *testing.T, dir string, segments []string)) func(t *testing.T) string {
		return func(t *testing.T) string {
			dir := t.TempDir()
			d := &disk{roomy, roomy}
			s, err := Open(context.Background(), Options{Dir: dir, Cluster: "c", Generation: 1, Limit: Limit{Bytes: 1 << 30}, PerJob: 4 << 20, Disk: d.stat})
			if err != nil {
				t.Fatal(err)
			}
			if err := put(s, 1, output, 10); err != nil {
				t.Fatal(err)
			}
			segments, err := filepath.Glob(filepath.Join(dir, "1", "*.seg"))
			if err != nil || len(segments) < 4 {
				t.Fatal(segments, err)
			}
			change(t, dir, segments)
			return dir
		}
	}
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		make func(t *testing.T) string
		late bool // detected only by a reader
	}{
		"a segment gone":  {edit(func(t *testing.T, _ string, s []string) { must(t, os.Remove(s[1])) }), false},
		"a segment short": {edit(func(t *testing.T, _ string, s []string) { must(t, os.Truncate(s[1], 100)) }), false},
		"no header":       {edit(func(t *testing.T, dir string, _ []string) { must(t, os.Remove(filepath.Join(dir, "1", headerName))) }), false},
		"an empty header": {edit(func(t *testing.T, dir string, _ []string) {
			must(t, os.Truncate(filepath.Join(dir, "1", headerName), 0))
		}), false},
		"a byte turned": {edit(func(t *testing.T, _ string, s []string) {
			raw, err := os.ReadFile(s[1])
			must(t, err)
			raw[len(raw)/2] ^= 1
			must(t, os.WriteFile(s[1], raw, 0o600))
		}), true},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, c.make(t), 1<<30)
			data, _, _, err := read(s, 1, false)
			if !c.late {
				if !errors.Is(err, ErrNone) {
					t.Fatalf("%d bytes, %v", len(data), err)
				}
			} else {
				state, _ := s.State(1)
				if !errors.Is(err, ErrDamaged) || !bytes.HasPrefix(output, data) || state.Complete || !state.Damaged {
					t.Fatalf("%d bytes, %+v, %v", len(data), state, err)
				}
			}
			if err := put(s, 1, output, 10); err != nil {
				t.Fatal(err)
			}
			if data, _, end, err := read(s, 1, false); err != nil || !end.Complete || !bytes.Equal(data, output) {
				t.Errorf("fetched again: %d bytes, %+v, %v", len(data), end, err)
			}
		})
	}
}

func TestACopyWithAWrongDigestIsDeleted(t *testing.T) {
	s := open(t, t.TempDir(), 1<<30)
	w, err := s.Begin(Key{Job: 1, Lease: 1})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Take(t.Context(), relay.Data{Stream: wire.StreamStdout, Bytes: []byte("abc")}); err != nil {
		t.Fatal(err)
	}
	if err := w.Complete(digestOf([]byte("abd")), 10); !errors.Is(err, ErrDamaged) {
		t.Errorf("error %v", err)
	}
	w.Close()
	if jobs := s.Jobs(); len(jobs) > 0 {
		t.Errorf("%v is left", jobs)
	}
}

func TestFollowersReadACopyWhileItIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, t.TempDir(), 1<<30)
		w, err := s.Begin(Key{Job: 1, Lease: 1})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Begin(Key{Job: 1, Lease: 1}); !errors.Is(err, ErrBusy) {
			t.Errorf("a second claim: %v", err)
		}
		type result struct {
			data []byte
			gaps []relay.Gap
			end  relay.End
			err  error
		}
		got := make(chan result, 1)
		go func() {
			data, gaps, end, err := read(s, 1, true)
			got <- result{data, gaps, end, err}
		}()
		take := func(record relay.Record) {
			t.Helper()
			synctest.Wait() // the follower has read everything
			if err := w.Take(t.Context(), record); err != nil {
				t.Fatal(err)
			}
		}
		take(relay.Data{Stream: wire.StreamStderr, Bytes: []byte("abc")})
		gap := relay.Gap{From: 3, To: 10, Cause: spool.CauseLost}
		take(gap)
		take(relay.Data{Offset: 10, Stream: wire.StreamStderr, Bytes: []byte("def")})
		synctest.Wait()
		if err := w.Complete(digestOf([]byte("of more than is here")), 10); err != nil {
			t.Fatal(err)
		}
		r := <-got
		// Output that was lost on the host is not damage of the copy.
		gap.Cause += " on its host"
		if r.err != nil || string(r.data) != "abcdef" || !slices.Equal(r.gaps, []relay.Gap{gap}) || !r.end.Complete || r.end.Length != 13 {
			t.Errorf("%+v", r)
		}
		w.Close()
		if state, _ := s.State(1); !state.Complete || !state.Gaps || state.Damaged || state.Length != 13 {
			t.Errorf("%+v", state)
		}
	})
}

func TestCopiesOfTheOldestFinishedJobsAreDeletedFirst(t *testing.T) {
	const each = 300_000
	dir := t.TempDir()
	s := open(t, dir, 4<<20)
	running := random(each)
	if err := put(s, 100, running, 0); err != nil {
		t.Fatal(err)
	}
	for job := uint64(1); job <= 30; job++ { // in the order of their ends, not of their numbers
		if err := put(s, 31-job, random(each), int64(1000+job)); err != nil {
			t.Fatal(err)
		}
		if u := s.Usage(); u.Bytes > 4<<20 || u.Stopped != "" {
			t.Fatalf("%+v", u)
		}
	}
	jobs := s.Jobs()
	slices.Sort(jobs)
	n := len(jobs)
	if n < 10 || jobs[n-1] != 100 || jobs[0] != 1 || jobs[n-2] != uint64(n-1) {
		t.Errorf("kept %v", jobs)
	}
	if s.Fits(1001, each) {
		t.Error("a copy that would be deleted first was started")
	}
	if !s.Fits(2000, each) {
		t.Error("no copy of the latest job was started")
	}
	// The size must match the files on disk, also after a restart.
	onDisk, err := os.ReadDir(dir)
	if err != nil || len(onDisk) != n {
		t.Errorf("%d directories for %d copies, %v", len(onDisk), n, err)
	}
	if a, b := s.Usage(), open(t, dir, 4<<20).Usage(); a != b {
		t.Errorf("usage %+v, after a restart %+v", a, b)
	}
	// A lower limit also deletes the oldest copies first, and that of a running job last.
	s = open(t, dir, 1<<20)
	if u := s.Usage(); u.Bytes > 1<<20 || u.Jobs == 0 {
		t.Errorf("%+v", u)
	}
	if data, _, _, err := read(s, 100, false); err != nil || !bytes.Equal(data, running) {
		t.Errorf("the running job: %d bytes, %v", len(data), err)
	}
}

func TestACopyFromAClockThatWasAheadIsDeletedInItsTurn(t *testing.T) {
	s := open(t, t.TempDir(), 4<<20)
	for job := uint64(1); job <= 30; job++ {
		endedMS := int64(1000 + job)
		if job == 1 {
			endedMS = 9000
		}
		if err := put(s, job, random(300_000), endedMS); err != nil {
			t.Fatal(err)
		}
		s.Redate(job, int64(1000+job))
	}
	if _, kept := s.State(1); kept {
		t.Error("the oldest copy has displaced later ones")
	}
}

func TestOutputOfRunningJobsStopsAtTheLimit(t *testing.T) {
	s := open(t, t.TempDir(), 1<<20)
	var failed error
	for job := uint64(1); job <= 10 && failed == nil; job++ {
		failed = put(s, job, random(200_000), 0)
	}
	u := s.Usage()
	if !errors.Is(failed, ErrNoSpace) || u.Bytes > 1<<20 || !strings.Contains(u.Stopped, "running jobs") {
		t.Fatalf("%v, %+v", failed, u)
	}
	s.Ended(1, 50)
	if err := put(s, 9, random(200_000), 0); err != nil {
		t.Fatal(err)
	}
	if _, ok := s.State(1); ok || s.Usage().Stopped != "" {
		t.Errorf("%+v", s.Usage())
	}
}

func TestCopyingStopsAtTheWatermarkAndResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct{ size, least int64 }{{1 << 40, 2 << 30}, {10 << 30, 1 << 30}} {
			d := &disk{c.size, c.least}
			s, err := Open(context.Background(), Options{Dir: t.TempDir(), Limit: Limit{Percent: 20}, Disk: d.stat})
			if err != nil {
				t.Fatal(err)
			}
			if err := put(s, 1, random(1000), 10); err != nil {
				t.Fatal(err)
			}
			time.Sleep(statEvery)
			d.free--
			if err := put(s, 2, random(1000), 11); !errors.Is(err, ErrNoSpace) || s.Stopped() == "" || s.Fits(11, 1000) {
				t.Errorf("%+v: %v, %q", c, err, s.Stopped())
			}
			if data, _, _, err := read(s, 1, false); err != nil || len(data) != 1000 {
				t.Errorf("%+v: existing copy: %d bytes, %v", c, len(data), err)
			}
			time.Sleep(statEvery)
			d.free++
			if err := put(s, 2, random(1000), 11); err != nil || s.Stopped() != "" {
				t.Errorf("%+v: %v, %q", c, err, s.Stopped())
			}
		}
	})
}

func TestAReaderOfADeletedCopyGetsAnError(t *testing.T) {
	s := open(t, t.TempDir(), 1<<30)
	output := random(1 << 20)
	if err := put(s, 1, output, 10); err != nil {
		t.Fatal(err)
	}
	source, err := s.Open(Key{Job: 1, Lease: 1}, 0, false)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	if _, err := source.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Drop(1)
	if _, err := source.Next(t.Context()); !errors.Is(err, ErrNone) {
		t.Errorf("error %v", err)
	}
	if u := s.Usage(); u.Bytes != 0 || u.Jobs != 0 {
		t.Errorf("%+v", u)
	}
}

func TestParseLimit(t *testing.T) {
	for text, want := range map[string]Limit{
		"20%": {Percent: 20}, "0": {}, "0%": {}, "500G": {Bytes: 500 << 30}, "1048576": {Bytes: 1 << 20}, "2T": {Bytes: 2 << 40},
		"20 %": {Percent: 20}, "500gb": {Bytes: 500 << 30}, "1.5 TiB": {Bytes: 3 << 39},
	} {
		if got, err := ParseLimit(text); err != nil || got != want {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "%", "91%", "-1", "-1%", "1000", "5X", "G", "99999999T", "2 0%"} {
		if got, err := ParseLimit(text); err == nil {
			t.Errorf("%q is %+v", text, got)
		}
	}
	if got := (Limit{Percent: 20}).of(1000); got != 200 {
		t.Errorf("%d", got)
	}
}

func TestACopyKeepsTheTimes(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, 1<<30)
	w, err := s.Begin(Key{Job: 1, Lease: 1})
	if err != nil {
		t.Fatal(err)
	}
	times := []wire.Stamp{{Offset: 0, MS: 0}, {Offset: 2, MS: 1766588645123}, {Offset: 3, MS: 1766588655123}}
	if err := w.Take(t.Context(), relay.Data{Stream: wire.StreamStdout, Bytes: []byte("abcd"), Times: times}); err != nil {
		t.Fatal(err)
	}
	w.Close()
	for _, s := range []*Store{s, open(t, dir, 1<<30)} {
		source, err := s.Open(Key{Job: 1, Lease: 1}, 0, false)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range times {
			record, err := source.Next(t.Context())
			data, _ := record.(relay.Data)
			for ms := range data.Parts() {
				if data.Offset != want.Offset || ms != want.MS {
					t.Errorf("%d at %d, want %+v", ms, data.Offset, want)
				}
			}
			if err != nil || len(data.Bytes) == 0 {
				t.Errorf("%+v, %v", record, err)
			}
		}
		source.Close()
	}
}

func TestALowerLimitDeletesTheOldestCopies(t *testing.T) {
	s := open(t, t.TempDir(), 1<<30)
	for job := uint64(1); job <= 3; job++ {
		if err := put(s, job, random(1<<20), int64(job)); err != nil {
			t.Fatal(err)
		}
	}
	if s.SetLimit(Limit{Bytes: 1 << 30}) {
		t.Error("the same limit counts as another one")
	}
	if !s.SetLimit(Limit{Bytes: 2 << 20}) {
		t.Error("another limit counts as the same")
	}
	if jobs := s.Jobs(); !slices.Equal(jobs, []uint64{3}) || s.Usage().Limit != 2<<20 {
		t.Errorf("copies of %v, usage %+v", jobs, s.Usage())
	}
	if s.SetLimit(Limit{Bytes: 1 << 30}); s.Usage().Limit != 1<<30 || !s.Fits(1, 1<<20) {
		t.Errorf("after a higher limit, usage %+v", s.Usage())
	}
}
