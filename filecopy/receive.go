package filecopy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"rcd/internal/disk/filelock"
)

const (
	// minKept is the size from which a file at the destination is compared with the start of the
	// source. Sending smaller ones again is faster.
	minKept = 64 << 10
	// maxTries limits how often a file is requested that changes all the time.
	maxTries = 3
)

// receiver receives into a target. One goroutine compares the list with the destination and
// requests files; another one receives them.
type receiver struct {
	link    *link
	confine bool   // Options.ConfineLinks
	to      string // see openTarget
	name    string
	sources []string    // of a Pull
	selects bool        // the other side finds the names of the sources
	onHost  bool        // it serves a Push
	durable bool        // it flushes the files before it reports success
	volume  *hostVolume // the volume that it seeds, or nil
	sync    *hostSync   // nil unless it syncs a volume
	cache   *cache      // or nil
	guard   Guard       // or nil
	note    func(string)
	report  func(Progress)

	guardsNamed bool         // guard also applies to sources that the user named
	verifies    bool         // Options.Verify
	summarize   func(string) // for a Pull: like note, but not limited by maxNotes

	delivered func(string, Arrival) // Options.Delivered

	done    done      // the result
	refused sync.Once // see optional

	target     *target
	names      names
	git        *gitState // nil unless a Pull copies into an existing directory
	old        dirs      // like buf, used only for comparing with existing files
	buf        []byte
	unreserved int64           // bytes that were requested since the last check of the disk
	made       map[string]bool // directories that this copy has created, so that they have no old files

	mu      sync.Mutex
	changed sync.Cond
	list    []entry // guarded by mu, like the fields below
	memory  int
	listed  bool
	err     error // of the goroutine that receives
	wanted  map[int]*incoming
	window  int // limit of wanted
	awaited int // length of wanted at which awaitFiles returns
	now     Progress
	unread  int
	absent  int   // see done
	growth  int64 // see done

	// The fields below belong to the goroutine that receives.
	current *incoming
	out     dirs
	held    []byte // the data of current, if it is small
	results []byte // listed.Results
}

// incoming is a requested file.
type incoming struct {
	entry       *entry
	want        want
	replaces    int64 // size of the file at the destination
	tries       int
	arrived     atomic.Int64 // at, for the goroutine that compares
	part        *part        // nil until it is needed
	sum         hash.Hash    // of the bytes before at
	at          int64
	begin       begin
	small       bool // its data is collected in memory
	compareOnly bool // it is only compared, see skipProtected
}

// run receives everything and moves it to the destination.
func (r *receiver) run(ctx context.Context) error {
	r.changed.L = &r.mu
	r.window, r.made = baseWanted, map[string]bool{}
	r.wanted = map[int]*incoming{}
	r.buf = make([]byte, blockSize)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(ctx, r.wake)()
	received := make(chan struct{})
	go func() {
		defer close(received)
		err := r.receive(ctx)
		r.mu.Lock()
		r.err = err
		r.changed.Broadcast()
		r.mu.Unlock()
		cancel(err)
	}()
	err := r.compare(ctx)
	if err == nil {
		err = r.finish(ctx)
	}
	if err == nil {
		r.done = done{Path: []byte(r.target.path), Unread: r.unread, Absent: r.absent, Growth: r.growth}
		if r.sync != nil {
			r.done.Plan = &r.sync.plan.SyncPlan
		}
		public := r.done // the host must not learn which files of a client exist
		if r.checkLinks(&r.done); r.onHost {
			public = r.done
		}
		err = r.link.sendValue(kindDone, public)
	}
	if err != nil {
		r.mu.Lock()
		if r.err != nil {
			err = r.err // it explains the others
		}
		r.mu.Unlock()
	}
	if r.volume != nil && !r.volume.isRelayed && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)) {
		err = fmt.Errorf("%w, or use another disk with --dir", needsSpace(reason(err)))
	}
	if isRelayed := r.volume != nil && r.volume.isRelayed; isRelayed && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)) {
		err = needsSpace(reason(err))
	}
	if cause := reason(err); r.sync != nil && (cause == syscall.ENOSPC || cause == syscall.EDQUOT) {
		err = needsSpace(cause)
	}
	if r.volume == nil && r.sync == nil && r.target != nil {
		err = explainNoSpace(err, r.target.path, r.onHost)
	}
	r.link.close(err)
	<-received
	r.closeAll(errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT))
	return err
}

// explainNoSpace rewrites the error of a write that failed on a full disk or quota. The new error
// names the destination instead of a partial file, and tells the user what to do. Other errors are
// returned unchanged.
func explainNoSpace(err error, dest string, onHost bool) error {
	cause := reason(err)
	if rename, ok := errors.AsType[*os.LinkError](err); ok {
		cause = rename.Err
	}
	if cause != syscall.ENOSPC && cause != syscall.EDQUOT {
		return err
	}
	err = fmt.Errorf("cannot write to %q: %w", dest, cause)
	if onHost {
		return needsSpace(err)
	}
	return fmt.Errorf("%w; delete some of your files on this machine, and run the command again", err)
}

// closeAll closes all files. full: the disk is full, so that it must not keep what has arrived of a file.
func (r *receiver) closeAll(full bool) {
	r.old.close()
	r.out.close()
	for _, in := range r.wanted {
		if in.part != nil {
			if full {
				_ = in.part.Truncate(0)
			}
			in.part.Close()
		}
	}
	if r.target != nil {
		r.target.close()
	}
}

// next waits for an entry of the list. It returns nil after the last one.
func (r *receiver) next(i int) (*entry, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.list) <= i && !r.listed && r.err == nil {
		r.changed.Wait()
	}
	switch {
	case r.err != nil:
		return nil, r.err
	case len(r.list) <= i:
		return nil, nil
	}
	e := r.list[i]
	return &e, nil
}

// compare compares the list with the destination. It creates directories and links, and requests
// the files that differ.
func (r *receiver) compare(ctx context.Context) error {
	var allowed func(name string) bool // for the names of several sources
	for i := 0; ; i++ {
		e, err := r.next(i)
		switch {
		case err != nil:
			return err
		case e == nil && i == 0:
			return fmt.Errorf("%w: the list is empty", errMessage)
		case e == nil:
			return nil
		case i == 0:
			if err := r.open(ctx, e); err != nil {
				return err
			}
			if r.selects && e.Several {
				allowed = requested(r.sources)
			}
			if err := r.reserveAll(ctx); err != nil {
				return err
			}
			r.names = newNames(r.target.tryName)
			r.old.root, r.out.root = r.target.root, r.target.root
			if e.Type == typeDir {
				r.made["."] = r.target.parent != nil && !r.target.resumed
				continue
			}
			e.Path = []byte(r.target.file)
		}
		if top, _, _ := strings.Cut(string(e.Path), "/"); allowed != nil && !allowed(top) {
			return fmt.Errorf("%w: %q was not requested", errMessage, top)
		}
		if err := r.compareEntry(ctx, i, e); err != nil {
			return fmt.Errorf("%s: %w", e.Path, err)
		}
	}
}

// open opens the destination for the first entry.
func (r *receiver) open(ctx context.Context, first *entry) (err error) {
	if r.volume != nil {
		return r.openVolume(ctx, first)
	}
	if r.sync != nil {
		return r.openSync(ctx, first)
	}
	name, named := r.name, string(first.Name)
	switch {
	case !r.selects:
	case first.Several:
		name = ""
	case named == "":
	case !isLocal(named) || !possible(named) || filepath.Base(named) != named || !requested(r.sources)(named):
		return fmt.Errorf("%w: %q was not requested", errMessage, named)
	default:
		name = named
	}
	isDir, chosen := first.Type == typeDir, name == r.name
	protectsGit := !r.onHost && (isDir || !chosen)
	if protectsGit {
		if err := checkOutsideGit(r.to, name); err != nil {
			return err
		}
	}
	if r.onHost {
		if err := checkOutsideMovedVolumes(filepath.Join(r.to, name)); err != nil {
			return err
		}
	}
	if r.target, err = openTarget(r.to, name, isDir, chosen); err != nil {
		return err
	}
	if protectsGit && isDir && r.target.parent == nil {
		r.git = newGitState(r.target)
	}
	return nil
}

func (r *receiver) compareEntry(ctx context.Context, i int, e *entry) error {
	if err := r.working(ctx); err != nil {
		return err
	}
	if r.sync != nil && r.sync.skips(e) {
		return nil
	}
	skip, err := r.avoidGit(e)
	if err != nil {
		return err
	}
	if skip {
		r.names.omitted[string(e.Path)] = true
		r.settle(e.Size, 0)
		r.leaveOut(e)
		return nil
	}
	if problem := r.names.admit(string(e.Path)); problem != "" {
		r.missing("skipped " + string(e.Path) + ": " + problem)
		r.leaveOut(e)
		return nil
	}
	if r.volume != nil && e.Type == typeFile && len(e.HostPath) > 0 {
		return r.copyHostFile(ctx, e)
	}
	if e.Type == typeFile && r.cache == nil && e.Size <= maxSmall && r.made[path.Dir(string(e.Path))] {
		return r.request(ctx, &incoming{entry: e, want: want{Index: i}}, nil)
	}
	dir, name, err := r.old.of(string(e.Path))
	if err != nil {
		return err
	}
	there, err := dir.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		there, err = nil, nil
	}
	if err != nil {
		return err
	}
	switch {
	case r.guarded(i, e, dir, name, there):
		return r.skipProtected(ctx, i, e, dir, name, there)
	case e.Type == typeDir:
		r.made[string(e.Path)] = there == nil
		return r.makeDir(e, dir, name, there)
	case there != nil && there.IsDir():
		return targetError("cannot overwrite a directory with a file")
	case e.Type == typeLink && r.confine && LeadsOut(string(e.Path), string(e.Target)):
		return fmt.Errorf("%w: %q points to %q", ErrOutsideLink, e.Path, e.Target)
	case e.Type == typeLink:
		err := makeLink(dir, name, there, string(e.Target))
		if noLinks(err) {
			r.missing("skipped " + string(e.Path) + ": this user cannot create links; on Windows, turn on Developer Mode")
			return nil
		}
		if errors.Is(err, syscall.EPERM) || errors.Is(err, errors.ErrUnsupported) {
			r.missing("skipped " + string(e.Path) + ": the destination does not permit links; rc cp -L copies what they point to")
			return nil
		}
		if err == nil {
			r.deliver(i, *e)
		}
		return err
	}
	return r.compareFile(ctx, i, e, dir, name, there)
}

// makeDir creates a directory, or makes an existing one writable. finish sets the permissions of its
// owner. The others are set at once, because after an interruption it counts as an existing one.
func (r *receiver) makeDir(e *entry, dir *os.Root, name string, there fs.FileInfo) error {
	if there != nil && there.Mode().Type() == fs.ModeSymlink {
		var err error
		if there, err = r.linkedDir(e, dir, name); err != nil {
			return err
		}
	}
	if there == nil {
		if err := dir.Mkdir(name, ownerBits); err != nil {
			return err
		}
		return r.setDirMode(dir, name, fs.FileMode(e.Mode)|ownerBits, fs.ModePerm)
	}
	if !there.IsDir() {
		return targetError("cannot overwrite a file with a directory")
	}
	if there.Mode()&ownerBits != ownerBits {
		return r.setDirMode(r.target.root, string(e.Path), ownerBits, ownerBits)
	}
	return nil
}

func makeLink(dir *os.Root, name string, there fs.FileInfo, to string) error {
	if there == nil {
		return dir.Symlink(to, name)
	}
	if now, err := dir.Readlink(name); err == nil && now == to {
		return nil
	}
	part := partName(name, 0)
	if err := dir.RemoveAll(part); err != nil {
		return err
	}
	if err := dir.Symlink(to, part); err != nil {
		return err
	}
	return dir.Rename(part, name)
}

// compareFile requests a file unless the destination is known to be current.
func (r *receiver) compareFile(ctx context.Context, i int, e *entry, dir *os.Root, name string, there fs.FileInfo) error {
	mode := fs.FileMode(e.Mode)
	if there != nil && r.looksCurrent(i, e, there) {
		r.settle(e.Size, 0)
		r.deliver(i, *e)
		if there.Mode().Perm() != mode {
			return r.optional(dir.Chmod(name, mode))
		}
		return nil
	}
	in := &incoming{entry: e, want: want{Index: i}}
	if there != nil {
		in.replaces = there.Size()
	}
	if r.cache != nil && len(e.Sum) > 0 {
		restored, err := r.restore(ctx, e, dir, name)
		if err != nil || restored {
			return err
		}
	}
	return r.request(ctx, in, func() error { return r.keep(ctx, in, dir, name, there) })
}

// looksCurrent reports whether an existing file can be skipped without reading it. Like rsync, it
// compares size and modification time. A write through a memory map can leave both unchanged, so a
// download of a single file always compares checksums.
func (r *receiver) looksCurrent(i int, e *entry, there fs.FileInfo) bool {
	if r.sync != nil { // the sync plan has already determined that this file must be sent
		return false
	}
	singleDownload := i == 0 && !r.onHost
	verified := r.verifies && !e.Unchanged
	needsChecksum := (singleDownload || verified) && e.Size > 0
	return !needsChecksum && sameSizeAndTime(e, there)
}

// isWorthComparing reports whether reading an existing file may save enough of the transfer to be
// worth the cost.
func isWorthComparing(e *entry, there fs.FileInfo) bool {
	mayBeLongPrefix := there.Mode().IsRegular() && there.Size() >= minKept && there.Size() <= e.Size
	return mayBeLongPrefix || sameSizeAndTime(e, there)
}

func sameSizeAndTime(e *entry, there fs.FileInfo) bool {
	return there.Mode().IsRegular() && there.Size() == e.Size && there.ModTime().UnixNano()/timeUnit == e.Modified/timeUnit
}

// request requests a file when the sender accepts another request. It calls prepare before, unless
// that is nil.
func (r *receiver) request(ctx context.Context, in *incoming, prepare func() error) error {
	r.mu.Lock()
	full, resume := len(r.wanted) >= r.window, r.window*3/4 // then many requests are sent together
	r.mu.Unlock()
	if full {
		if err := r.awaitFiles(ctx, resume); err != nil {
			return err
		}
	}
	if prepare != nil {
		if err := prepare(); err != nil {
			return err
		}
	}
	if in.part != nil {
		in.arrived.Store(in.want.From)
	}
	in.want.Quick = in.want.From == 0 && r.cache == nil // the cache names files by SHA-256
	r.mu.Lock()
	r.wanted[in.want.Index] = in
	r.mu.Unlock()
	if err := r.reserve(ctx, in.entry.Size, 0); err != nil {
		return err
	}
	return r.link.sendValue(kindWant, in.want)
}

// awaitFiles waits until at most this many requested files have not arrived.
func (r *receiver) awaitFiles(ctx context.Context, most int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.awaited = most; len(r.wanted) > most; r.changed.Wait() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func (r *receiver) wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed.Broadcast()
}

// keep finds bytes at the destination that need not be sent again: those of an interrupted copy, or
// of the file that will be replaced.
func (r *receiver) keep(ctx context.Context, in *incoming, dir *os.Root, name string, there fs.FileInfo) error {
	var f *os.File
	if info, err := dir.Lstat(partName(name, 0)); err == nil && info.Size() > 0 {
		if in.part, err = openPart(dir, name); err != nil {
			return err
		}
		f = in.part.File
	} else if there != nil && isWorthComparing(in.entry, there) {
		if f, err = dir.Open(name); err != nil {
			return nil // it is replaced without having been read
		}
		defer f.Close()
	} else {
		return nil
	}
	in.sum = sha256.New()
	n, err := readInto(in.sum, f, in.entry.Size, r.buf, func() error { return r.working(ctx) })
	if err != nil {
		return err
	}
	if in.want.From = n; n > 0 {
		in.want.Sum = in.sum.Sum(nil)
	}
	return nil
}

func (r *receiver) working(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return r.link.working()
}

// restore creates a file from the cache, if it is there.
func (r *receiver) restore(ctx context.Context, e *entry, dir *os.Root, name string) (bool, error) {
	cached := r.cache.open(e.Sum)
	if cached == nil {
		return false, nil
	}
	defer cached.Close()
	if err := r.reserve(ctx, e.Size, e.Size); err != nil {
		return false, err
	}
	p, err := openPart(dir, name)
	if err != nil {
		return false, err
	}
	defer p.Close()
	if err := replaceContents(p.File, cached); err != nil {
		return false, err
	}
	if _, err := p.Seek(0, io.SeekStart); err != nil {
		return false, err
	}
	h := sha256.New()
	if _, err := readInto(h, p, maxFileSize, r.buf, func() error { return r.working(ctx) }); err != nil {
		return false, err
	}
	if !bytes.Equal(h.Sum(nil), e.Sum) {
		r.cache.remove(e.Sum) // a job has changed it, or the disk was full
		return false, p.Truncate(0)
	}
	r.settle(e.Size, 0)
	return true, p.commit(dir, fs.FileMode(e.Mode), time.Unix(0, e.Modified), r.optional)
}

// settle reports progress.
func (r *receiver) settle(size, sent int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now.Done += size
	r.now.Sent += sent
	r.report(r.now)
}

// finish waits for all requested files, and completes the destination.
func (r *receiver) finish(ctx context.Context) error {
	if err := r.awaitFiles(ctx, 0); err != nil {
		return err
	}
	if r.sync != nil {
		return r.finishSync(ctx)
	}
	if r.target.file != "" {
		return r.flush(ctx)
	}
	if isNew := r.target.parent != nil; isNew && r.list[0].Whole && r.unread > 0 {
		return fmt.Errorf("%q was not created, because some files could not be copied; fix or remove them, and run the command again. The rest is kept in %q",
			r.target.path, filepath.Join(filepath.Dir(r.target.path), r.target.stage))
	}
	if err := r.finishGit(); err != nil {
		return err
	}
	if r.volume != nil {
		if err := r.finishVolume(ctx); err != nil {
			return err
		}
	} else if r.target.interrupted() {
		err := r.prune()
		filelock.ShareDir(r.target.using)
		if err != nil {
			return err
		}
	}
	for i := len(r.list) - 1; i >= 0; i-- {
		e := &r.list[i]
		if e.Type != typeDir || i == 0 && r.target.parent == nil || r.names.omitted[string(e.Path)] {
			continue // an existing directory that is copied into keeps its permissions
		}
		if err := r.working(ctx); err != nil {
			return err
		}
		if err := r.completeDir(e); err != nil {
			return err
		}
	}
	// Windows cannot rename a directory while one below it is open. The goroutine that receives has
	// released all files, and does not open another one.
	r.old.close()
	r.out.close()
	if err := r.flush(ctx); err != nil {
		return err
	}
	if r.volume != nil && r.volume.staysStaged {
		return nil
	}
	if err := r.target.commit(); err != nil {
		return err
	}
	return r.flushName()
}

// prune deletes what an interrupted copy has left in the new directory, if the source does not have
// it. It does not use package io/fs, which rejects names that are not UTF-8.
func (r *receiver) prune() error {
	listed := make(map[string]bool, len(r.list))
	for i := range r.list {
		listed[string(r.list[i].Path)] = true
	}
	return r.pruneDir(".", listed)
}

func (r *receiver) pruneDir(dir string, listed map[string]bool) error {
	d, err := r.target.root.Open(dir)
	if err != nil {
		return err
	}
	found, err := d.ReadDir(-1)
	d.Close()
	for _, f := range found {
		name := path.Join(dir, f.Name())
		if !listed[name] {
			err = errors.Join(err, r.target.root.RemoveAll(name))
		} else if f.IsDir() {
			err = errors.Join(err, r.pruneDir(name, listed))
		}
	}
	return err
}
