package workdir

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/wire"
)

// testObject is the size of the data objects of project.
const testObject = 4096

var smallProject = map[string]string{"out/model": "weights", "src/a": "a"}

// newRecyclingHost returns a host in base that recycles small projects on any file system.
func newRecyclingHost(t *testing.T, base string) *host {
	h := &host{t: t, base: base}
	h.bootRecycling("boot 1")
	return h
}

func (h *host) bootRecycling(boot string) {
	h.restart(boot)
	h.minDraftFiles = 1
	h.tracksChanges = func(string) bool { return true }
	h.Stat = func(dir string) (room.Disk, error) {
		size := room.Space{Bytes: 1 << 40, Files: 1 << 30}
		return room.Disk{Dir: dir, Size: size, Free: size}, nil
	}
}

// project returns a --mirror job whose files, given by path, include generated ones.
func (h *host) project(job uint64, files map[string]string) (Bundle, unpack.Part) {
	objects := map[bundle.Sum][]byte{}
	add := func(object []byte) bundle.Ref {
		objects[bundle.SumOf(object)] = object
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	at := submittedAt.UnixNano()
	byPath := map[string]bundle.Entry{"link": {Path: []byte("link"), Type: bundle.Link, Target: []byte("nowhere"), Modified: at}}
	for name, data := range files {
		byPath[name] = bundle.Entry{Path: []byte(name), Type: bundle.File, Mode: 0o644, Size: int64(len(data)), Modified: at}
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			byPath[dir] = bundle.Entry{Path: []byte(dir), Type: bundle.Dir, Mode: 0o755}
		}
	}
	entries := slices.SortedFunc(maps.Values(byPath), func(a, b bundle.Entry) int { return bundle.ComparePaths(a.Path, b.Path) })
	m := bundle.Manifest{Lists: []bundle.Ref{add(bundle.EncodeList(entries))}}
	for _, e := range entries {
		for object := range slices.Chunk([]byte(files[string(e.Path)]), testObject) {
			m.Data = append(m.Data, add(object))
		}
	}
	b := Bundle{
		Job: Job{Cluster: "c", Number: job, Mirror: &model.Mirror{Path: "/home/ann/project", Outputs: true}}, Owner: "ann", ID: add(m.Encode()).Sum,
		Fetch: func(_ context.Context, sum bundle.Sum) ([]byte, error) { return objects[sum], nil },
	}
	return b, unpack.Part{Manifest: m, Source: func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(objects[ref.Sum])), nil
	}}
}

func (h *host) small(job uint64) Bundle {
	b, _ := h.project(job, smallProject)
	return b
}

// inherits starts a job, and returns how many of its files existed before.
func (h *host) inherits(b Bundle) (count int) {
	h.t.Helper()
	eachFile := func(dir string, do func(path string, info fs.FileInfo)) {
		_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error { // a root may not exist
			if err == nil && info.Mode().IsRegular() {
				do(path, info)
			}
			return nil
		})
	}
	var old []fs.FileInfo
	var held []int
	for _, root := range h.Roots() {
		eachFile(root, func(path string, info fs.FileInfo) {
			// Keep the inode from being reused. Unlike other descriptors, this one permits a lease.
			fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
			h.must(err)
			old = append(old, info)
			held = append(held, fd)
		})
	}
	h.running.Store(b.Number, true)
	h.must(h.Unpack(h.t.Context(), b))
	h.Describe(b.Job, b.Owner, nil, h.Path(b.Job))
	eachFile(h.Path(b.Job), func(_ string, info fs.FileInfo) {
		if slices.ContainsFunc(old, func(o fs.FileInfo) bool { return os.SameFile(o, info) }) {
			count++
		}
	})
	for _, fd := range held {
		h.must(unix.Close(fd))
	}
	return count
}

func (h *host) end(b Bundle) {
	h.Ended(b.Number, time.Now())
	h.running.Delete(b.Number)
}

// newHostAfterOneJob returns a host on which job 1 of smallProject has written a result and ended.
func newHostAfterOneJob(t *testing.T) *host {
	h := newRecyclingHost(t, t.TempDir())
	h.inherits(h.small(1))
	h.shell(h.small(1).Job, "echo 1 >out/result")
	h.end(h.small(1))
	return h
}

func (h *host) wantInherited(b Bundle, want int) {
	h.t.Helper()
	if got := h.inherits(b); got != want {
		h.t.Errorf("job %d inherited %d files, want %d", b.Number, got, want)
	}
}

func TestTheNextJobInheritsUntouchedInputs(t *testing.T) {
	for name, pause := range map[string]func(*host){
		"immediately":   func(*host) {},
		"after a sweep": func(h *host) { h.Sweep(t.Context(), time.Time{}) },
		"before the leader has confirmed the end": func(h *host) {
			var checks atomic.Int64
			h.transitWait = time.Hour
			h.Unacked = func(uint64) bool { return checks.Add(1) <= 2 }
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHostAfterOneJob(t)
			ended := h.entriesAt([]string{h.dir(1)})[0].modified
			pause(h)
			h.wantInherited(h.small(2), 2)
			h.Sweep(t.Context(), time.Time{})
			h.want("j-1 j-2")
			if left := slices.Sorted(maps.Keys(describeTree(t, h.dir(1)))); !slices.Equal(left, []string{"out", "out/result"}) {
				t.Errorf("the first job's directory has %q", left)
			}
			if now := h.entriesAt([]string{h.dir(1)})[0].modified; !h.Stripped(h.small(1).Job) || !now.Equal(ended) {
				t.Errorf("the first job's directory is not marked as stripped, or its end moved from %v to %v", ended, now)
			}
		})
	}
}

func TestOnlyTheSameProjectInheritsInputs(t *testing.T) {
	for name, change := range map[string]func(*Bundle){
		"owner":   func(b *Bundle) { b.Owner = "bob" },
		"cluster": func(b *Bundle) { b.Cluster = "other" },
		"account": func(b *Bundle) { b.User = &unpack.Owner{UID: os.Geteuid(), GID: os.Getegid()} },
		"project": func(b *Bundle) { b.Mirror.Path = "/other" },
		"mode":    func(b *Bundle) { b.Mirror = nil },
		"layers":  withLayers,
	} {
		t.Run(name, func(t *testing.T) {
			h := newHostAfterOneJob(t)
			for job := range uint64(2) { // before and after a sweep
				b := h.small(2 + job)
				change(&b)
				h.wantInherited(b, 0)
				h.Sweep(t.Context(), time.Time{})
			}
		})
	}
}

func withLayers(b *Bundle) {
	b.Layers = func(context.Context) (wire.Layers, error) { return wire.Layers{Layers: []model.Layer{{}}}, nil }
}

func TestSomeInputsAreNeverRecycled(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*host, *Bundle)
		after  func(*host)
		stay   bool
	}{
		"without generated files": {before: func(_ *host, b *Bundle) { b.Mirror.Outputs = false }, stay: true},
		"of a running job":        {after: func(h *host) { h.running.Store(uint64(1), true) }, stay: true},
		"that the leader lists":   {after: func(h *host) { h.Keep(wire.Directories{Index: 1, Keep: []uint64{1}}) }, stay: true},
		"with layers":             {before: func(_ *host, b *Bundle) { withLayers(b) }},
		"of a small project":      {before: func(h *host, _ *Bundle) { h.minDraftFiles = minDraftFiles }},
		"on other file systems":   {before: func(h *host, _ *Bundle) { h.tracksChanges = func(string) bool { return false } }},
		"after a reboot":          {after: func(h *host) { h.bootRecycling("boot 2") }},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRecyclingHost(t, t.TempDir())
			b := h.small(1)
			if c.before != nil {
				c.before(h, &b)
			}
			h.inherits(b)
			h.end(b)
			if c.after != nil {
				c.after(h)
			}
			h.wantInherited(h.small(2), 0)
			h.Sweep(t.Context(), time.Time{})
			h.want("j-1 j-2")
			if _, err := os.Stat(filepath.Join(h.dir(1), "src/a")); (err == nil) != c.stay {
				t.Errorf("the input: %v; want it to stay: %t", err, c.stay)
			}
		})
	}
}

func TestRecycledInputsGiveUpTheirSpace(t *testing.T) {
	for name, event := range map[string]func(*host){
		"restart": func(h *host) { h.restart("boot 1") },
		"expiry":  func(h *host) { h.drafts[0].created = time.Now().Add(-draftLifetime) },
		"low disk": func(h *host) {
			h.Stat = func(dir string) (room.Disk, error) {
				return room.Disk{Dir: dir, Size: room.Space{Bytes: 1 << 30, Files: 1000}}, nil
			}
			h.Relieve(t.Context())
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHostAfterOneJob(t)
			h.Sweep(t.Context(), time.Time{})
			h.want("j-1 tmp")
			event(h)
			h.Sweep(t.Context(), time.Time{})
			h.want("j-1")
		})
	}
}

func TestRecyclingTurnsNoCacheIntoAResult(t *testing.T) {
	h := newRecyclingHost(t, t.TempDir())
	files := map[string]string{"model": "weights", "cache/CACHEDIR.TAG": "tag"}
	first, _ := h.project(1, files)
	h.inherits(first)
	h.shell(first.Job, "echo 1 >cache/entry; echo 1 >result")
	results := h.writtenFiles(first.Job)
	h.end(first)
	second, _ := h.project(2, files)
	h.wantInherited(second, 1)
	h.wantSame("the first job's results", h.writtenFiles(first.Job), results, nil)
}

func TestAJobDoesNotWaitForCleanupOnceItsDraftExists(t *testing.T) {
	h := newHostAfterOneJob(t)
	h.Sweep(t.Context(), time.Time{})
	synctest.Test(t, func(t *testing.T) {
		h.removing = make(chan struct{}, 1) // virtual time needs a channel of this bubble
		unlock, err := h.lockRemoval(t.Context())
		h.must(err)
		defer unlock()
		begun := time.Now()
		h.recycleLatest(t.Context(), h.drafts[0].key)
		if waited := time.Since(begun); waited > transitPause {
			t.Errorf("waited %v, want at most %v", waited, transitPause)
		}
	})
}

func TestRecycledInputsThatChangeInTheDraftAreNotUsed(t *testing.T) {
	h := newHostAfterOneJob(t)
	h.Sweep(t.Context(), time.Time{})
	file := filepath.Join(h.drafts[0].path, "src/a")
	keepingTime(file, func() { scribble(file) })
	h.wantInherited(h.small(2), 0)
}

func TestAJobTakesAnExtractedDraftOnlyIfThatIsFaster(t *testing.T) {
	for name, c := range map[string]struct {
		modelBytes     int
		swept, remains bool
	}{
		"small files":                   {modelBytes: 1},
		"small files, already recycled": {modelBytes: 1, swept: true, remains: true},
		"a large file":                  {modelBytes: 10 * moveCost, remains: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRecyclingHost(t, t.TempDir())
			b, _ := h.project(1, map[string]string{"model": strings.Repeat("x", c.modelBytes)})
			h.inherits(b)
			h.PrepareDraft(t.Context(), b)
			extracted := h.drafts[0].path
			h.end(b)
			if c.swept {
				h.Sweep(t.Context(), time.Time{})
			}
			b.Number = 2
			h.wantInherited(b, 1)
			if isDir(extracted) != c.remains {
				t.Errorf("the extracted draft remains: %t, want %t", !c.remains, c.remains)
			}
		})
	}
}

func TestConcurrentJobsInheritSeparateFiles(t *testing.T) {
	h := newRecyclingHost(t, t.TempDir())
	const width = maxDrafts + 2
	var want map[string]string
	for wave := range uint64(3) {
		var jobs sync.WaitGroup
		jobs.Go(func() { h.Sweep(t.Context(), time.Time{}) })
		for i := range uint64(width) {
			b := h.small(1 + wave*width + i)
			h.running.Store(b.Number, true)
			jobs.Go(func() {
				if err := h.Unpack(t.Context(), b); err != nil {
					t.Error(err)
				}
			})
		}
		jobs.Wait()
		for i := range uint64(width) {
			b := h.small(1 + wave*width + i)
			if want == nil {
				want = describeTree(t, h.Path(b.Job))
			}
			h.wantSame("a job's directory", describeTree(t, h.Path(b.Job)), want, nil)
			h.Describe(b.Job, b.Owner, nil, h.Path(b.Job))
			h.end(b)
		}
	}
	h.Sweep(t.Context(), time.Time{})
	if len(h.drafts) != maxDrafts || len(h.recyclable) != 0 {
		t.Errorf("%d drafts and %d recyclable directories remain", len(h.drafts), len(h.recyclable))
	}
}

// The rename overwrites the ctime, which would hide these changes.
func TestAFileThatIsUsedWhileItIsMovedIsNotRecycled(t *testing.T) {
	for name, change := range map[string]func(file string) error{
		"mode":      func(file string) error { return os.Chmod(file, 0o600) },
		"time":      func(file string) error { return os.Chtimes(file, time.Time{}, time.Unix(5, 0)) },
		"hard link": func(file string) error { return os.Link(file, file+"2") },
		"ACL":       func(file string) error { return setACL(file, "system.posix_acl_access") },
		"symlink":   func(file string) error { return errors.Join(os.Remove(file), os.Symlink("elsewhere", file)) },
		"open": func(file string) error {
			if _, err := unix.Open(file, unix.O_WRONLY|unix.O_NONBLOCK, 0); !errors.Is(err, unix.EWOULDBLOCK) {
				return errors.New("an open did not have to wait")
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHostAfterOneJob(t)
			base, closeBase, err := h.openBaseline(t.Context(), h.dir(1))
			h.must(err)
			defer closeBase()
			file, draft := filepath.Join(h.dir(1), "src/a"), t.TempDir()
			m := &mover{base: base, more: func() bool { return true }, beforeRename: func(n *node) {
				if n.path == "src/a" {
					h.must(change(file))
				}
			}}
			h.must(m.moveAll(t.Context(), h.dir(1), draft))
			if moved := slices.Sorted(maps.Keys(describeTree(t, draft))); !slices.Equal(moved, []string{"out", "out/model", "src"}) {
				t.Errorf("the draft has %q", moved)
			}
			if _, err = os.Lstat(file); (err == nil) != (name != "open") {
				t.Errorf("the file: %v; want it to stay only if it has changed", err)
			}
		})
	}
}
