package workdir

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle/resultlist"
	"rcd/wire"
)

// download returns the order that follows a fetch of some files.
func (h *host) download(job uint64, names ...string) wire.FetchedOrder {
	h.t.Helper()
	var digest resultlist.Digest
	for _, name := range names {
		info, err := os.Lstat(filepath.Join(h.dir(job), name))
		h.must(err)
		digest = digest.With(name, info.Size(), info.ModTime().UnixNano())
	}
	return wire.FetchedOrder{Directory: job, Owner: "ann", Digest: digest.String()}
}

func TestFetchedDirectoriesGoFirst(t *testing.T) {
	h := newHost(t, 100)
	h.train(4, 15)
	h.store(2)
	h.MarkFetched(t.Context(), h.download(3, "model"))
	h.MarkFetched(t.Context(), h.download(4, "model"))
	h.restart("boot 2")
	h.squeeze(21)
	h.want("j-1 j-2 j-3 j-4")
	h.squeeze(9)
	h.want("j-1 j-2 j-4")
	if last, _ := h.lastTombstone(Job{Cluster: "c", Number: 3}); last.Cause != causeFetched {
		t.Errorf("the cause is %q, want %q", last.Cause, causeFetched)
	}

	if err := h.free(t.Context(), h.Roots()[0], room.Space{Bytes: 90 * unit}); err == nil {
		t.Error("an oversized job fits")
	}
	h.want("j-1 j-2 j-4")
	h.must(h.free(t.Context(), h.Roots()[0], room.Space{Bytes: 20 * unit}))
	h.want("j-1 j-2")
}

func TestACacheUploadDelaysEvictionButNeverDisplacesALastCopy(t *testing.T) {
	for name, evict := range map[string]func(h *host, release func()){
		"upload finished": func(h *host, release func()) { release(); h.squeeze(15) },
		"disk full":       func(h *host, _ func()) { h.squeeze(0) },
		"new job": func(h *host, _ func()) {
			h.must(h.free(h.t.Context(), h.Roots()[0], room.Space{Bytes: 10 * unit}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.train(2, 15)
			release := h.KeepForCaching(2)
			h.MarkFetched(t.Context(), h.download(2, "model"))
			h.squeeze(15)
			h.want("j-1 j-2")
			evict(h, release)
			h.want("j-1")
		})
	}
}

func TestACacheUploadNeverDisplacesAnEnvironment(t *testing.T) {
	for name, evict := range map[string]func(*host){
		"disk full": func(h *host) { h.squeeze(0) },
		"new job": func(h *host) {
			h.must(h.free(h.t.Context(), h.Roots()[0], room.Space{Bytes: 10 * unit}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.train(2, 15)
			store := h.environment(1, "torch", time.Hour)
			defer h.KeepForCaching(2)()
			h.MarkFetched(t.Context(), h.download(2, "model"))
			h.squeeze(15)
			h.want(filepath.Base(store) + " j-1 j-2")
			evict(h)
			h.want(filepath.Base(store) + " j-1")
			h.wantEnvironments(store, "torch")
		})
	}
}

func TestAFetchedDirectoryStaysIfItStillMatters(t *testing.T) {
	type step func(*host, *wire.FetchedOrder)
	rewrite := func(h *host, _ *wire.FetchedOrder) { h.write(1, "out/model", 11) }
	addFile := func(h *host, _ *wire.FetchedOrder) { h.write(1, "notes", 1) }
	keep := func(numbers ...uint64) step {
		return func(h *host, _ *wire.FetchedOrder) { h.Keep(wire.Directories{Index: 1, Keep: numbers}) }
	}
	for name, c := range map[string]struct {
		before, after step // the report
		want          string
	}{
		"nothing else":              {},
		"a file outside of results": {before: addFile, want: "j-1"},
		"changed during the fetch":  {before: rewrite, want: "j-1"},
		"changed after the fetch":   {after: rewrite, want: "j-1"},
		"added after the fetch":     {after: addFile, want: "j-1"},
		"another owner":             {before: func(_ *host, o *wire.FetchedOrder) { o.Owner = "bob" }, want: "j-1"},
		"needed by another job":     {after: keep(1), want: "j-1"},
		"no leader": {before: keep(), want: "j-1", after: func(h *host, _ *wire.FetchedOrder) {
			h.LeaderSilence = func() time.Duration { return time.Hour }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.start(1, 1, "out")
			h.write(1, "out/model", 10)
			order := h.download(1, "out/model")
			if c.before != nil {
				c.before(h, &order)
			}
			h.MarkFetched(t.Context(), order)
			if c.after != nil {
				c.after(h, &order)
			}
			h.squeeze(15)
			h.want(c.want)
		})
	}
}

func TestRecordsOfCopiesGoBeforeResults(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 10)
	record := filepath.Join(h.base, "record")
	h.RemoveCopyRecords = func(context.Context) { h.must(os.RemoveAll(record)) }
	h.must(os.WriteFile(record, contents("copy", 60), 0o600))
	h.must(h.free(t.Context(), h.Roots()[0], room.Space{Bytes: 40 * unit}))
	h.must(os.WriteFile(record, contents("copy", 60), 0o600))
	h.squeeze(5)
	h.want("j-1")
}

func TestOnlyAJobThatLeftNothingToFetchIsUnchanged(t *testing.T) {
	for name, c := range map[string]struct {
		run  func(dir string) error
		want bool
	}{
		"nothing":            {func(string) error { return nil }, true},
		"an empty directory": {func(dir string) error { return os.Mkdir(dir+"/out", 0o700) }, true},
		"an empty file":      {func(dir string) error { return os.WriteFile(dir+"/done", nil, 0o600) }, false},
		"a link":             {func(dir string) error { return os.Symlink("data", dir+"/best") }, false},
		"a deletion":         {func(dir string) error { return os.Remove(dir + "/data") }, false},
	} {
		h := newHost(t, 100)
		h.start(1, 1)
		h.must(c.run(h.dir(1)))
		h.must(h.RecordDeletions(h.dir(1)))
		if got := h.count(t.Context(), 1).Unchanged; got != c.want {
			t.Errorf("%s: unchanged is %v, want %v", name, got, c.want)
		}
		h.running.Store(uint64(1), true)
		if h.count(t.Context(), 1).Unchanged {
			t.Errorf("%s: a directory in use counts as unchanged", name)
		}
	}
}

func TestOnlyACompleteAndCurrentDownloadCountsAsFetched(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 1)
	want := func(when string, fetched bool) {
		t.Helper()
		if got := h.count(t.Context(), 1).Fetched; got != fetched {
			t.Errorf("%s: fetched is %t", when, got)
		}
	}
	want("before a download", false)
	h.must(os.WriteFile(filepath.Join(h.dir(1), "loss"), []byte("1"), 0o644))
	h.MarkFetched(t.Context(), h.download(1, "loss"))
	want("after a partial download", false)
	h.MarkFetched(t.Context(), h.download(1, "loss", "model"))
	want("after a complete download", true)
	h.must(os.WriteFile(filepath.Join(h.dir(1), "loss"), []byte("12"), 0o644))
	want("after a change", false)
}
