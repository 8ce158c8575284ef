package workdir

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
)

// Creating files dominates the start of a job in a large repository. So after starting a --mirror
// job, the host extracts its bundle a second time, into a draft. The project's next job takes the
// draft and writes only what differs. A draft can also consist of a finished job's untouched
// inputs (recycle.go). No job has run in a draft, so each still gets a fresh directory.

const (
	// DraftDelay is how long to wait between Prepare and PrepareDraft, so that the draft slows down
	// neither the job's start nor the fetch after a short job.
	DraftDelay = time.Second
	// minDraftFiles is the project size below which a draft saves too little time.
	minDraftFiles = 3000
	// maxDraftFiles and maxDraftBytes limit the memory and the disk space of one draft. Recycled
	// files already use their space, so maxDraftBytes does not apply to them.
	maxDraftFiles = 100_000
	maxDraftBytes = 1 << 30
	maxDrafts     = 4 // extracted ones, and as many recycled ones
	draftLifetime = time.Hour
)

// draftKey identifies the jobs that may take a draft.
type draftKey struct {
	root                    string // one of Dirs.Roots
	cluster, owner, project string
	account                 unpack.Owner
}

// draftKeyOf returns false for a job that does not use drafts.
func (d *Dirs) draftKeyOf(b Bundle) (draftKey, bool) {
	if b.Mirror == nil {
		return draftKey{}, false
	}
	key := draftKey{root: filepath.Dir(d.Path(b.Job)), cluster: b.Cluster, owner: b.Owner, project: b.Mirror.Path}
	if b.User != nil {
		key.account = *b.User
	}
	return key, true
}

// draft is a temporary directory, so Sweep removes it after release or an agent restart.
type draft struct {
	key      draftKey
	path     string
	release  func()
	created  time.Time
	recycled bool // it consists of a finished job's inputs

	stopping atomic.Bool
	done     chan struct{} // closed when the fields below are final
	files    *unpack.Draft // nil if the extraction failed
	stamps   pathSet       // the stampKey of each file
}

// stop ends the extraction early, and waits for it.
func (s *draft) stop() {
	s.stopping.Store(true)
	<-s.done
}

// remove deletes a stopped draft.
func (s *draft) remove() {
	_ = removeAll(s.path) // after a failure, Sweep tries again
	s.release()
}

func (s *draft) isExpired() bool { return time.Since(s.created) >= draftLifetime }

// PrepareDraft prepares files for the job after b, if the project is large and the disk has plenty of
// space. Call it after Prepare. It reads only from the cache, and a failure only costs that job time.
func (d *Dirs) PrepareDraft(ctx context.Context, b Bundle) {
	key, ok := d.draftKeyOf(b)
	d.mu.Lock()
	exists := d.hasDraft(key)
	d.mu.Unlock()
	if !ok || exists {
		return
	}
	submit := d.cachedSubmit(d.Path(b.Job))
	size, files, err := unpack.Layer{Parts: []unpack.Part{submit}}.Size(ctx, room.Block)
	if err != nil || files < d.minDraftFiles {
		return
	}
	budget := room.Space{Bytes: min(size, maxDraftBytes), Files: min(files, maxDraftFiles)}
	if disk, err := d.disk(key.root); err != nil || !disk.Free.Covers(budget.Plus(disk.Comfortable())) {
		return
	}
	s := &draft{key: key, created: time.Now(), done: make(chan struct{})}
	defer close(s.done)
	s.path, s.release = d.temporary(d.Path(b.Job))
	if !d.addDraft(s) {
		s.release()
		return
	}
	if err := s.extract(ctx, submit, b.User, budget); err != nil {
		d.Log.Debug("failed to prepare files for a project's next job", "job", b.Number, "err", err)
		_ = removeAll(s.path) // or draft.remove does so later
	}
}

func (s *draft) extract(ctx context.Context, submit unpack.Part, user *unpack.Owner, budget room.Space) error {
	// The directory itself belongs to the agent until install is done with it.
	if err := os.Mkdir(s.path, 0o700); err != nil {
		return err
	}
	var used room.Space
	files, err := unpack.NewDraft(ctx, submit, s.path, user, func(e bundle.Entry) bool {
		blocks := (e.Size + room.Block - 1) / room.Block
		used = used.Plus(room.Space{Bytes: blocks * room.Block, Files: 1})
		return budget.Covers(used) && !s.stopping.Load()
	})
	if err != nil {
		return err
	}
	if err := cmp.Or(walk(ctx, s.path, stampCollector{&s.stamps}), seal(s.path)); err != nil {
		return err
	}
	s.files = files
	return nil
}

// stampKey identifies one version of the file at a path.
func stampKey(path string, stat *unix.Stat_t) []byte { return stampOf(stat).appendTo([]byte(path)) }

// stampCollector is a visitor that adds the stampKey of each file to a set.
type stampCollector struct{ stamps *pathSet }

func (c stampCollector) enter(n *node) (bool, error) {
	if !n.isDir() {
		c.stamps.add(stampKey(n.path, &n.stat))
	}
	return n.isDir(), nil
}

func (stampCollector) leave(*node) error { return nil }

// seal waits for the clock of dir's file system to advance, so that any later change to a file
// produces a different stamp.
func seal(dir string) error {
	f, err := os.CreateTemp(dir, "")
	if err != nil {
		return err
	}
	var stat unix.Stat_t
	if err = unix.Fstat(int(f.Fd()), &stat); err == nil {
		err = awaitTick(f, stat.Ctim.Nano())
	}
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}

// hasDraft reports whether a project has a draft. The caller holds d.mu.
func (d *Dirs) hasDraft(key draftKey) bool {
	return slices.ContainsFunc(d.drafts, func(s *draft) bool { return s.key == key })
}

// addDraft registers a draft if it is recycled, or its project has none. It drops the oldest of
// the same kind if there are too many.
func (d *Dirs) addDraft(s *draft) (added bool) {
	var oldest *draft
	d.mu.Lock()
	added = s.recycled || !d.hasDraft(s.key)
	if added {
		d.drafts = append(d.drafts, s)
	}
	sameKind := slices.DeleteFunc(slices.Clone(d.drafts), func(other *draft) bool { return other.recycled != s.recycled })
	if len(sameKind) > maxDrafts {
		oldest = sameKind[0]
		d.drafts = slices.DeleteFunc(d.drafts, func(other *draft) bool { return other == oldest })
	}
	d.mu.Unlock()
	if oldest != nil {
		oldest.stop()
		oldest.remove()
	}
	return added
}

// detachDraft unregisters and stops the newest matching draft, or returns nil. The caller must
// release it.
func (d *Dirs) detachDraft(matches func(*draft) bool) (s *draft) {
	d.mu.Lock()
	for i, each := range slices.Backward(d.drafts) {
		if matches(each) {
			s = each
			d.drafts = slices.Delete(d.drafts, i, i+1)
			break
		}
	}
	d.mu.Unlock()
	if s != nil {
		s.stop()
	}
	return s
}

// removeDrafts deletes the matching drafts.
func (d *Dirs) removeDrafts(matches func(*draft) bool) {
	for s := d.detachDraft(matches); s != nil; s = d.detachDraft(matches) {
		s.remove()
	}
}

// freeDrafts deletes the drafts on the disk that needs space.
func (r *relief) freeDrafts() {
	r.removeDrafts(func(s *draft) bool { return slices.Contains(r.roots, s.key.root) })
}

// takeDraft returns the draft for a job whose files have the given size, or nil. It prefers recycled
// inputs, which include large files. An extracted draft then remains for a concurrent job, and need
// not be extracted again. The caller must release the draft.
func (d *Dirs) takeDraft(ctx context.Context, b Bundle, size room.Space) *draft {
	key, ok := d.draftKeyOf(b)
	if !ok {
		return nil
	}
	if s := d.takeRecycled(ctx, key, size); s != nil {
		return s
	}
	s := d.detachDraft(func(s *draft) bool { return s.key == key })
	if s != nil && s.files == nil {
		s.remove()
		return nil
	}
	return s
}

// complete turns the draft into a job's directory, and writes its baseline. It fails if the draft
// was modified, for example by an operator's cleanup or a job in the agent's account.
func (s *draft) complete(ctx context.Context, submit unpack.Part, options unpack.Options, baseline string) error {
	if err := s.files.Complete(ctx, submit, options); err != nil {
		return err
	}
	entries, untouched := 0, 0
	err := writeBaseline(ctx, s.path, baseline, pathSet{}, func(n *node) {
		entries++
		if s.stamps.has(string(stampKey(n.path, &n.stat))) {
			untouched++
		}
	})
	if err != nil {
		return err
	}
	if entries != s.files.Entries || untouched != s.files.Reused {
		return errors.New("another process has modified them")
	}
	return nil
}
