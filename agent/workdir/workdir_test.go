package workdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/testing/await"
)

// unit is the size of the objects with data.
const unit = 64 << 10

// host has Dirs on a disk that contains only their files.
type host struct {
	*Dirs
	t       *testing.T
	base    string
	units   int64 // the size of the disk
	running sync.Map
	fetched atomic.Int64

	unacked    sync.Map
	generation atomic.Uint64
}

func newHost(t *testing.T, units int64) *host {
	h := &host{t: t, base: t.TempDir(), units: units}
	h.restart("boot 1")
	return h
}

func (h *host) restart(boot string) {
	var err error
	h.Dirs, err = Open(h.t.Context(), Config{
		DataDir: filepath.Join(h.base, "data"), BootID: boot, Log: slog.New(slog.DiscardHandler), Stat: h.stat,
		InUse:   func(job uint64) bool { _, ok := h.running.Load(job); return ok },
		Unacked: func(job uint64) bool { _, ok := h.unacked.Load(job); return ok },
		Table:   func() Table { return Table{"c", h.generation.Load()} },
	})
	h.must(err)
}

func (h *host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) stat(dir string) (room.Disk, error) {
	d := room.Disk{Dir: dir, Size: room.Space{Bytes: h.units * unit, Files: 1000}}
	d.Free = d.Size
	return d, filepath.Walk(h.base, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			d.Free = d.Free.Minus(room.Space{Bytes: info.Size(), Files: 1})
		}
		return nil
	})
}

var submittedAt = time.Unix(1e9, 0)

// bundle returns a job with the file "data", which has that many different objects.
func (h *host) bundle(job uint64, name string, units int) Bundle {
	objects := map[bundle.Sum][]byte{}
	add := func(object []byte) bundle.Ref {
		objects[bundle.SumOf(object)] = object
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	m := bundle.Manifest{Lists: []bundle.Ref{add(bundle.EncodeList([]bundle.Entry{{Path: []byte("data"), Type: bundle.File, Mode: 0o644, Size: int64(units) * unit, Modified: submittedAt.UnixNano()}}))}}
	for object := range slices.Chunk(contents(name, units), unit) {
		m.Data = append(m.Data, add(object))
	}
	return Bundle{Job: Job{Cluster: "c", Number: job}, Owner: "ann", ID: add(m.Encode()).Sum, Fetch: func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		h.fetched.Add(1)
		return objects[sum], ctx.Err()
	}}
}

func contents(name string, units int) []byte {
	all := make([]byte, units*unit)
	for i := range units {
		copy(all[i*unit:], fmt.Sprint(name, i))
	}
	return all
}

// run unpacks a bundle and checks the result. The job ends after those with lower numbers.
func (h *host) run(b Bundle, name string, units int) {
	h.t.Helper()
	h.must(h.Unpack(h.t.Context(), b))
	if got, err := os.ReadFile(filepath.Join(h.Path(b.Job), "data")); err != nil || !bytes.Equal(got, contents(name, units)) {
		h.t.Errorf("job %d has other contents: %v", b.Number, err)
	}
	h.Ended(b.Number, time.Now().Add(time.Duration(b.Number)*time.Minute-time.Hour))
}

// want checks the names in the first root, without origins and random parts.
func (h *host) want(want string) {
	h.t.Helper()
	files, _ := os.ReadDir(h.Roots()[0]) // none if it is missing
	var names []string
	for _, file := range files {
		if name := file.Name(); strings.HasPrefix(name, oldPrefix) || strings.HasPrefix(name, tempPrefix) {
			names = append(names, name[:3])
		} else if name[0] != '.' {
			names = append(names, name)
		}
	}
	if got := strings.Join(names, " "); got != want {
		h.t.Errorf("the directories are %q, want %q", got, want)
	}
}

func TestJobsWithOneBundleFetchItOnceForEachOwner(t *testing.T) {
	h := newHost(t, 1000)
	var jobs sync.WaitGroup
	for job := range uint64(4) {
		jobs.Go(func() {
			if err := h.Unpack(t.Context(), h.bundle(job+1, "a", 5)); err != nil {
				t.Error(err)
			}
		})
	}
	jobs.Wait()
	h.restart("boot 2")
	h.run(h.bundle(5, "a", 5), "a", 5)
	if n := h.fetched.Swap(0); n != 7 {
		t.Errorf("fetched %d objects, want the manifest, a list and 5 with data", n)
	}
	other := h.bundle(6, "a", 5)
	other.Owner = "bob"
	h.run(other, "a", 5)
	if h.fetched.Load() != 7 {
		t.Errorf("another owner fetched %d objects", h.fetched.Load())
	}
	if info, err := os.Stat(h.cacheDir()); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the cache: %v, %v", info, err)
	}
}

func TestADamagedCacheIsFetchedAgain(t *testing.T) {
	h := newHost(t, 1000)
	h.run(h.bundle(1, "a", 3), "a", 3)
	objects, _ := filepath.Glob(filepath.Join(h.cacheDir(), "*", "*[0-9a-f][0-9a-f]")) // the pattern is valid
	for _, path := range objects {
		info, err := os.Stat(path)
		h.must(err)
		h.must(os.WriteFile(path, make([]byte, info.Size()), 0o600))
		h.must(os.Chtimes(path, info.ModTime(), info.ModTime()))
	}
	h.restart("boot 2")
	h.fetched.Store(0)
	h.run(h.bundle(2, "a", 3), "a", 3)
	if len(objects) != 4 || h.fetched.Load() != 4 {
		t.Errorf("%d objects were damaged, and %d fetched", len(objects), h.fetched.Load())
	}
}

func TestADirectoryAppearsCompleteOrNotAtAll(t *testing.T) {
	h := newHost(t, 20) // too small for a cache
	b, gone := h.bundle(1, "a", 5), errors.New("no controller")
	fetch := b.Fetch
	b.Fetch = func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		if sum == bundle.SumOf(contents("a", 5)[4*unit:]) {
			h.Sweep(ctx, time.Now())
			h.want("tmp")
			return nil, gone
		}
		return fetch(ctx, sum)
	}
	if err := h.Unpack(t.Context(), b); !errors.Is(err, gone) {
		t.Fatal(err)
	}
	h.Sweep(t.Context(), time.Time{})
	h.want("")
	h.run(h.bundle(1, "a", 17), "a", 17) // the room is free again
}

func TestOnlyAnAttemptOfTheSameJobFindsWhatTheFirstHasWritten(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*host, *Bundle)
		reused bool
	}{
		"retry":                       {func(*host, *Bundle) {}, true},
		"restart of the agent":        {func(h *host, b *Bundle) { h.restart("boot 1"); b.Attempt = 0 }, true},
		"retry in a later generation": {func(_ *host, b *Bundle) { b.Generation++ }, true},
		"reboot after the sync": {func(h *host, _ *Bundle) {
			h.restart("boot 1")
			h.Sweep(h.t.Context(), time.Time{})
			h.restart("boot 2")
		}, true},
		"power cut":          {func(h *host, _ *Bundle) { h.restart("boot 2"); h.Sweep(h.t.Context(), time.Time{}) }, false},
		"another generation": {func(_ *host, b *Bundle) { b.Generation, b.Attempt = 1, 0 }, false},
		"another cluster":    {func(_ *host, b *Bundle) { b.Cluster = "d" }, false},
		"another owner":      {func(_ *host, b *Bundle) { b.Owner = "bob" }, false},
		"an earlier build":   {func(h *host, b *Bundle) { h.must(os.Remove(originFile(h.Path(b.Job)))) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 1000)
			h.base = onTmpfs(t)
			h.restart("boot 1")
			b := h.bundle(1, "a", 1)
			b.Retries = true
			h.run(b, "a", 1)
			checkpoint := filepath.Join(h.Path(b.Job), "checkpoint")
			h.must(os.WriteFile(checkpoint, nil, 0o600))
			b.Attempt++
			c.change(h, &b)
			h.run(b, "a", 1)
			if _, err := os.Stat(checkpoint); (err == nil) != c.reused {
				t.Errorf("the checkpoint: %v", err)
			}
			if !c.reused {
				h.want("j-1 old")
			}
		})
	}
}

// onTmpfs returns a directory whose sync does not wait for the writes of other tests.
func onTmpfs(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "workdir")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

func TestTheOldestFinishedJobsMakeRoom(t *testing.T) {
	h := newHost(t, 48)
	h.running.Store(uint64(1), true)
	for job := range uint64(6) {
		h.run(h.bundle(job+1, fmt.Sprint(job), 10), fmt.Sprint(job), 10)
		if d, _ := h.stat(""); !d.Available().Covers(room.Space{}) {
			t.Errorf("job %d has used the reserve", job+1)
		}
	}
	h.wantFiles("j-1/data j-4/data j-5/data j-6/data")

	err := h.Unpack(t.Context(), h.bundle(7, "large", 34))
	if !errors.As(err, new(*room.FullError)) || !strings.Contains(err.Error(), h.Roots()[0]) {
		t.Errorf("files that cannot fit: %v", err)
	}
	h.wantFiles("j-1/data j-4/data j-5/data j-6/data")
	h.run(h.bundle(8, "large", 32), "large", 32)
	h.wantFiles("j-1/data j-8/data")
}

func TestADirectoryWaitsADayForARetry(t *testing.T) {
	for name, start := range map[string]func(*host){
		"bundle": func(h *host) {
			b := h.bundle(1, "a", 30)
			b.Retries = true
			h.run(b, "a", 30)
		},
		"copy": func(h *host) {
			job := Job{Cluster: "c", Number: 1}
			h.must(h.Create(h.t.Context(), job))
			h.must(os.WriteFile(filepath.Join(h.Path(job), "data"), contents("a", 30), 0o600))
			h.must(h.RecordCopied(h.t.Context(), job))
			h.Started(1, true)
		},
	} {
		for end, release := range map[string]func(*host){
			"last attempt": func(h *host) { h.Finished(1) },
			"a day":        func(h *host) { h.Ended(1, time.Now().Add(-retryRetention-time.Minute)) },
		} {
			t.Run(name+", "+end, func(t *testing.T) {
				h := newHost(t, 48)
				start(h)
				h.restart("boot 1")
				if err := h.Unpack(t.Context(), h.bundle(2, "b", 30)); !errors.As(err, new(*room.FullError)) {
					t.Errorf("while the job may be queued: %v", err)
				}
				h.wantFiles("j-1/data")
				release(h)
				h.run(h.bundle(2, "b", 30), "b", 30)
				h.wantFiles("j-2/data")
			})
		}
	}
}

func TestTheCacheIsBoundedAndGoesFirst(t *testing.T) {
	h := newHost(t, 100)
	for job := range uint64(3) {
		h.run(h.bundle(job+1, fmt.Sprint(job), 6), fmt.Sprint(job), 6)
		if used := h.cache.Usage(); used.Bundles != 1 || used.Bytes < 6*unit {
			t.Errorf("the cache may take 10 units, and has %+v", used)
		}
	}
	h.run(h.bundle(4, "large", 70), "large", 70)
	h.want("j-1 j-2 j-3 j-4")
}

func TestJobsDoNotCountOnTheSameRoom(t *testing.T) {
	h := newHost(t, 48)
	first := h.bundle(1, "a", 30)
	fetch := first.Fetch
	first.Fetch = func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		if sum == bundle.SumOf(contents("a", 1)) {
			if err := h.Unpack(ctx, h.bundle(2, "b", 30)); !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("the second job: %v", err)
			}
		}
		return fetch(ctx, sum)
	}
	h.run(first, "a", 30)
}

func TestUnpackStopsWhenAJobFillsTheDisk(t *testing.T) {
	h := newHost(t, 100)
	b := h.bundle(1, "a", 60)
	fetch := b.Fetch
	b.Fetch = func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		if sum == bundle.SumOf(contents("a", 1)) {
			h.must(os.WriteFile(filepath.Join(h.base, "results"), contents("", 70), 0o600))
		}
		return fetch(ctx, sum)
	}
	if err := h.Unpack(t.Context(), b); !errors.As(err, new(*room.FullError)) {
		t.Error(err)
	}
}

func TestACopyGetsRoomAndItsFilesWaitForTheJob(t *testing.T) {
	h := newHost(t, 48)
	h.run(h.bundle(1, "a", 20), "a", 20)
	h.run(h.bundle(2, "b", 20), "b", 20)
	job := Job{Cluster: "c", Number: 3}
	h.running.Store(job.Number, true)
	h.running.Store(uint64(4), true) // the copy
	h.must(h.Create(t.Context(), job))
	file, err := h.RequestFile(job, 4)
	h.must(err)
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { h.Serve(ctx, file) })
	h.must(os.WriteFile(file, fmt.Appendln(nil, 20*unit, 1), 0o600))
	await.True(t, "the response", func() bool {
		data, err := os.ReadFile(file)
		return err == nil && !bytes.HasPrefix(data, fmt.Append(nil, 20*unit))
	})
	stop()
	serving.Wait()
	h.want("j-1 j-2 j-3 room-j-4")
	h.wantFiles("j-2/data")

	h.must(os.WriteFile(filepath.Join(h.Path(job), "data"), contents("", 20), 0o600))
	h.Copied(job.Number)
	h.running.Clear()
	h.restart("boot 1")
	if err := h.Unpack(t.Context(), h.bundle(5, "c", 30)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("before the start of the job: %v", err)
	}
	h.Started(job.Number, false)
	h.run(h.bundle(5, "c", 30), "c", 30)
	h.wantFiles("j-5/data")
}

func TestACopyDoesNotUseTheDirectoryOfAnotherCluster(t *testing.T) {
	h := newHost(t, 1000)
	h.run(h.bundle(1, "a", 1), "a", 1)
	h.must(h.Create(t.Context(), Job{Cluster: "c", Number: 1}))
	h.want("j-1")
	h.must(h.Create(t.Context(), Job{Cluster: "d", Number: 1}))
	h.want("j-1 old")
	h.Sweep(t.Context(), time.Now().Add(-time.Minute))
	h.want("j-1")
}

func TestDirectoriesWithoutPermissionsAreRemoved(t *testing.T) {
	h := newHost(t, 1000)
	h.run(h.bundle(1, "a", 1), "a", 1)
	dir, outside := h.Path(Job{Number: 1}), filepath.Join(h.base, "outside")
	h.must(errors.Join(os.MkdirAll(dir+"/a/b/c", 0o700), os.Mkdir(outside, 0o500), os.Symlink(outside, dir+"/a/link")))
	h.must(errors.Join(os.Chmod(dir+"/a/b", 0), os.Chmod(dir+"/a", 0o500)))
	h.Purge(t.Context(), time.Now().Add(time.Hour))
	h.want("")
	if info, err := os.Stat(outside); err != nil || info.Mode().Perm() != 0o500 {
		t.Errorf("the target of a link: %v, %v", info, err)
	}
}

func TestTheFilesBelongToTheUserOfTheJob(t *testing.T) {
	h := newHost(t, 1000)
	b := h.bundle(1, "a", 1)
	b.User = &unpack.Owner{UID: os.Geteuid(), GID: os.Getegid()}
	if b.User.UID == 0 {
		b.User = &unpack.Owner{UID: 12345, GID: 23456}
	}
	h.run(b, "a", 1)
	for path, mode := range map[string]fs.FileMode{"j-1": 0o700, "j-1/data": 0o644} {
		info, err := os.Stat(filepath.Join(h.Roots()[1], path))
		h.must(err)
		if stat := info.Sys().(*syscall.Stat_t); int(stat.Uid) != b.User.UID || int(stat.Gid) != b.User.GID || info.Mode().Perm() != mode {
			t.Errorf("%s: %v of %d:%d", path, info.Mode(), stat.Uid, stat.Gid)
		}
	}
}
