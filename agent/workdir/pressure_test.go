package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/wire"
)

func (h *host) dir(job uint64) string { return h.Path(Job{Number: job}) }

// finish runs a job with that many units of input, which writes that many to the file "result".
func (h *host) finish(job uint64, owner string, input, result int) {
	h.t.Helper()
	b := h.bundle(job, "input", input)
	b.Owner = owner
	h.must(h.Unpack(h.t.Context(), b))
	h.write(job, "result", result)
}

// write adds a file to the directory of a finished job, which has ended after those with lower numbers.
func (h *host) write(job uint64, name string, units int) {
	h.t.Helper()
	path := filepath.Join(h.dir(job), name)
	h.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, append(contents(name, units), '.'), 0o644)))
	h.Ended(job, time.Now().Add(time.Duration(job)*time.Minute-time.Hour))
}

func (h *host) store(job uint64) {
	v, err := h.versionOf(h.t.Context(), h.dir(job), Selection{})
	h.must(errors.Join(err, h.markStored(h.dir(job), v)))
}

// squeeze lets another program fill the disk until that many units are free, and lets the host react.
func (h *host) squeeze(free float64) {
	h.t.Helper()
	h.fill(free)
	clear(h.watches) // as if time had passed
	h.Relieve(h.t.Context())
}

// fill is like squeeze, but the host does not react.
func (h *host) fill(free float64) {
	h.t.Helper()
	path := filepath.Join(h.base, "other")
	h.must(os.WriteFile(path, nil, 0o600))
	d, _ := h.stat("")
	h.must(os.Truncate(path, d.Free.Bytes-int64(free*unit)))
}

// wantFiles checks the entries in the directories of all jobs.
func (h *host) wantFiles(want string) {
	h.t.Helper()
	var all []string
	for _, e := range h.list(h.Roots()[0]) {
		h.must(filepath.WalkDir(e.path, func(path string, file fs.DirEntry, err error) error {
			if err == nil && !file.IsDir() {
				all = append(all, strings.TrimPrefix(path, h.Roots()[0]+"/"))
			}
			return err
		}))
	}
	if got := strings.Join(all, " "); got != want {
		h.t.Errorf("the files are %q, want %q", got, want)
	}
}

func TestWhatCostsNoWorkGoesFirst(t *testing.T) {
	h := newHost(t, 100)
	for job := range uint64(4) {
		h.finish(job+1, "ann", 3, 3)
	}
	h.store(2)
	h.running.Store(uint64(4), true)
	const running = " j-4/data j-4/result"
	h.squeeze(11)
	if h.cache.Usage().Bundles != 1 {
		t.Error("the cache was deleted although a tenth was free")
	}
	h.squeeze(9)
	if h.cache.Usage().Bundles != 0 {
		t.Error("the cache stays")
	}
	h.wantFiles("j-1/data j-1/result j-2/data j-2/result j-3/data j-3/result" + running)
	h.squeeze(9)
	h.wantFiles("j-1/result j-2/data j-2/result j-3/data j-3/result" + running)
	h.squeeze(5)
	h.wantFiles("j-1/result j-2/result j-3/result" + running)
	for _, free := range []float64{9, 1, 0} {
		h.squeeze(free)
		h.wantFiles("j-1/result j-2/result j-3/result" + running)
	}
}

func TestALargeDiskWarnsAndKeepsResultsBelowTheReserve(t *testing.T) {
	const gib = 1 << 30 / unit
	h := newHost(t, 100*gib)
	h.finish(1, "ann", 1, 3)
	h.squeeze(11 * gib)
	if h.LowDisk() != nil {
		t.Errorf("with more than a tenth: %+v", h.LowDisk())
	}
	h.squeeze(2*gib + 1)
	h.wantFiles("j-1/result")
	if low := h.LowDisk(); low == nil || low.Free/unit != 2*gib+1 {
		t.Fatalf("the warning is %+v", low)
	}
	h.squeeze(2*gib - 1) // takes the recent bundle
	h.wantFiles("j-1/result")
	h.squeeze(2*gib - 1)
	h.wantFiles("j-1/result")
}

func (h *host) copes() bool {
	disk, err := h.stat(h.DataDir)
	h.must(err)
	return h.Copes(disk.Device)
}

func TestADiskThatOtherFilesFillIsShortAlthoughNoResultIsAtRisk(t *testing.T) {
	h := newHost(t, 100)
	h.squeeze(15)
	if h.LowDisk() != nil || h.copes() {
		t.Errorf("copes: %v, with the warning %+v", h.copes(), h.LowDisk())
	}
}

func TestASmallDiskWarnsBeforeItsReserveUnlessInputsCanGo(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "ann", 12, 1)
	h.squeeze(15)
	if h.LowDisk() != nil || !h.copes() {
		t.Errorf("with inputs that make room: %+v", h.LowDisk())
	}
	h.squeeze(3)
	if h.LowDisk() == nil || h.copes() {
		t.Error("no warning")
	}
	h.wantFiles("j-1/result")
	h.squeeze(21)
	if h.LowDisk() != nil {
		t.Errorf("with room: %+v", h.LowDisk())
	}
}

func TestAStrippedDirectoryHasItsResultsAndIsNotReused(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "ann", 1, 0)
	job, dir, outside := Job{Cluster: "c", Number: 1}, h.dir(1), filepath.Join(h.base, "outside")
	h.must(errors.Join(os.Mkdir(outside, 0o755), os.WriteFile(outside+"/precious", nil, 0o644), os.Mkdir(dir+"/out", 0o755)))
	h.must(errors.Join(os.Symlink(outside, dir+"/link"), os.Symlink(outside, dir+"/out/link")))
	for _, name := range []string{"out/model", "out/__pycache__/a.pyc", "out/venv/pyvenv.cfg", "src/tool/__pycache__/a.pyc", "locked/pyvenv.cfg"} {
		h.write(1, name, 0)
	}
	h.must(errors.Join(os.Symlink(outside, dir+"/out/venv/link"), os.Chmod(dir+"/locked", 0o500)))
	h.Describe(job, "ann", []string{"out"}, dir+"/src/tool")
	before, err := h.versionOf(t.Context(), dir, Selection{Paths: []string{"out"}})
	h.must(err)
	ended := h.list(h.Roots()[0])[0].ended

	h.squeeze(0)
	h.wantFiles("j-1/link j-1/out/link j-1/out/model j-1/result")
	if _, err := os.Stat(outside + "/precious"); err != nil || !isDir(dir+"/src/tool") {
		t.Errorf("the target of the links, or the working directory, is gone: %v", err)
	}
	if after, err := h.versionOf(t.Context(), dir, Selection{Paths: []string{"out"}}); err != nil || after.Stamps != before.Stamps {
		t.Errorf("the results have changed: %v", err)
	}
	if now := h.list(h.Roots()[0])[0].ended; !now.Equal(ended) {
		t.Errorf("the end of the job has moved from %v to %v", ended, now)
	}
	h.restart("boot 1")
	if gone, ok := h.Deleted(job, "box", true); !ok || gone.All || !strings.Contains(gone.Message, time.Now().UTC().Format("on 2006")) {
		t.Errorf("a copy is told %+v, %v", gone, ok)
	}
	h.squeeze(50)
	b := h.bundle(1, "input", 1)
	b.Attempt = 1
	h.run(b, "input", 1)
	if _, ok := h.Deleted(job, "box", true); ok {
		t.Error("the new directory counts as stripped")
	}
}

func TestATombstoneSaysWhyADirectoryIsGone(t *testing.T) {
	h := newHost(t, 100)
	for job := range uint64(3) {
		h.finish(job+1, "ann", 1, 3)
	}
	h.must(h.Create(t.Context(), Job{Cluster: "c", Number: 4}))
	h.write(4, "copied", 1)
	h.MarkFetched(t.Context(), h.download(1, "result"))
	h.MarkFetched(t.Context(), h.download(3, "result"))
	h.sweepAfter(time.Hour - 150*time.Second)
	h.squeeze(1)
	h.want("")
	h.restart("boot 2")
	for job, want := range map[uint64]string{1: causeExpired.text(), 2: causePurged.text(), 3: causeFetched.text(), 4: causeUnstarted.text(), 5: "no record"} {
		j := Job{Cluster: "c", Number: job}
		if gone, ok := h.Deleted(j, "box", true); !ok || !gone.All || !strings.Contains(gone.Message, want) {
			t.Errorf("job %d: %+v, want %q", job, gone, want)
		}
		if _, ok := h.Deleted(j, "box", false); ok != (job <= 3) {
			t.Errorf("job %d, which may wait for its files, counts as deleted: %v", job, ok)
		}
	}
	h.generation.Store(1)
	if _, ok := h.Deleted(Job{Cluster: "c", Number: 1}, "box", false); ok {
		t.Error("a job of a later lease table counts as deleted")
	}
}

func TestAStartWaitsForTheListInsteadOfFailing(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "bob", 1, 30)
	h.finish(2, "ann", 40, 0)
	h.Keep(wire.Directories{Index: 5, Keep: []uint64{2}})
	h.Ended(2, time.Now())
	h.Acked(2, 6)
	need := room.Space{Bytes: 40 * unit}
	if err := h.freeOnce(t.Context(), h.Roots()[0], need); !errors.Is(err, errSettling) {
		t.Errorf("before the list: %v", err)
	}
	h.Keep(wire.Directories{Index: 6})
	h.must(h.free(t.Context(), h.Roots()[0], need))
	h.wantFiles("j-1/result j-2/result")
}

func TestADirectoryThatWasSetAsideLosesItsInputsFirst(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "ann", 10, 1)
	h.must(h.setAside(h.dir(1)))
	old := filepath.Base(h.list(h.Roots()[0])[0].path)
	h.must(os.RemoveAll(h.cacheDir()))
	h.squeeze(5)
	h.wantFiles(old + "/result")
}
