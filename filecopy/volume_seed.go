package filecopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"time"

	"rcd/internal/clock"
	"rcd/internal/disk/filelock"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/textfmt"
)

// This file implements the host's side of seeding, which creates a volume with its initial files.
// Seeding uses the same receiver as a push, with the additional steps below.

const (
	// seedSilence is the idle timeout after which an abandoned upload releases the staging
	// directory. It is long enough to survive a leader election or an agent restart.
	seedSilence = 30 * time.Second
	stagePoll   = 100 * time.Millisecond
	// hostCopyStep is the number of bytes that copyHostFile copies between cancellation checks.
	hostCopyStep = 64 << 20
)

func (v *hostVolume) seed(ctx context.Context, l *link, o Options) error {
	ctx, stop := l.guard(ctx, seedSilence)
	l.acceptPacked()
	r := &receiver{link: l, volume: v, onHost: true, durable: true, note: o.Note, report: o.Progress}
	return stop(r.run(ctx))
}

// tryLockStage creates or opens the staging directory for exclusive use. It returns nil while
// another copy uses it, and ErrTarget if the volume is complete.
func (v *hostVolume) tryLockStage() (locked *target, err error) {
	if _, err := os.Lstat(v.path); err == nil {
		return nil, targetError("%s already exists", v.path)
	}
	if err := os.MkdirAll(filepath.Dir(v.path), 0o777); err != nil {
		return nil, err
	}
	t := &target{path: v.path, name: filepath.Base(v.path), stage: filepath.Base(v.stage())}
	if t.parent, err = os.OpenRoot(filepath.Dir(v.path)); err != nil {
		return nil, err
	}
	if info, err := t.parent.Lstat(t.stage); err == nil && !info.IsDir() {
		_ = t.parent.Remove(t.stage) // the next steps report the error
	}
	if err = t.parent.Mkdir(t.stage, ownerBits); err == nil || errors.Is(err, fs.ErrExist) {
		t.root, err = t.parent.OpenRoot(t.stage)
	}
	if err != nil {
		_ = t.parent.Close()
		return nil, err
	}
	defer func() {
		if locked == nil {
			t.close()
		}
	}()
	// After locking, verify that another copy has not renamed or replaced the staging directory.
	if t.using, err = t.root.Open("."); err != nil || !filelock.TryReadable(t.using) || !t.is(t.stage) {
		return nil, err
	}
	if _, err := t.parent.Lstat(t.name); err == nil { // another copy has just finished
		_ = t.parent.Remove(t.stage)
		return nil, nil
	}
	first, _ := t.using.Readdirnames(1) // an empty directory returns io.EOF
	t.resumed = len(first) > 0
	return t, nil
}

// openVolume waits for the complete file list, locks the staging directory, and checks that there
// is disk space for the files not yet staged.
func (r *receiver) openVolume(ctx context.Context, first *entry) (err error) {
	if first.Type != typeDir {
		return errMessage
	}
	if err := r.volume.owner.CheckManaged(r.volume.dir); err != nil {
		return err
	}
	if _, err := r.next(maxList); err != nil {
		return err
	}
	for tries := 0; ; tries++ {
		if r.target, err = r.volume.tryLockStage(); err != nil {
			return err
		} else if r.target != nil {
			break
		}
		if tries == 0 {
			r.note(fmt.Sprintf("waiting for another copy to this volume; an abandoned one ends after %v", seedSilence))
		}
		_ = clock.Sleep(ctx, stagePoll) // working reports the cause
		if err := r.working(ctx); err != nil {
			return err
		}
	}
	missing := stageTally{bytes: r.now.Total, files: int64(len(r.list)) - 1}
	if r.target.resumed {
		if err := r.link.whileWorking(ctx, func() error { return r.pruneStage(&missing) }); err != nil {
			return err
		}
	}
	if missing.files == 0 && missing.bytes <= 0 {
		return nil
	}
	if err := checkHostReserve(r.target.path, max(missing.bytes, 0), missing.files); err != nil {
		_ = r.target.parent.Remove(r.target.stage) // succeeds only if nothing is staged
		return err
	}
	return nil
}

type stageTally struct{ bytes, files int64 }

// pruneStage deletes files from an interrupted upload that cannot be reused, and subtracts the
// reusable ones from missing.
func (r *receiver) pruneStage(missing *stageTally) error {
	listed, partial := make(map[string]*entry, len(r.list)), map[string]bool{}
	for i := range r.list {
		e := &r.list[i]
		listed[string(e.Path)] = e
		if e.Size > maxSmall && len(e.HostPath) == 0 {
			dir, name := path.Split(string(e.Path))
			partial[dir+partName(name, 0)] = true
		}
	}
	for pending := []string{"."}; len(pending) > 0; pending = pending[1:] {
		makeWritable(r.target.root, pending[0])
		found, err := readRootDir(r.target.root, pending[0])
		if err != nil {
			return err
		}
		for _, f := range found {
			name := path.Join(pending[0], f.Name())
			info, err := f.Info()
			switch e := listed[name]; {
			case err != nil:
				return err
			case e != nil && e.Type == typeDir && info.IsDir():
				missing.files--
				pending = append(pending, name)
			case e != nil && e.Type == typeFile && sameSizeAndTime(e, info):
				missing.files--
				missing.bytes -= e.Size
			case partial[name] && info.Mode().IsRegular():
				missing.bytes -= info.Size()
			default:
				if err := removeTree(r.target.root, name); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// copyHostFile copies a job's result file into the volume on the same host. It avoids a hard link,
// through which later jobs could overwrite the original. Copy-on-write file systems still share the
// data blocks.
func (r *receiver) copyHostFile(ctx context.Context, e *entry) error {
	dir, name, err := r.old.of(string(e.Path))
	if err != nil {
		return err
	}
	if staged, err := dir.Lstat(name); err == nil && sameSizeAndTime(e, staged) {
		return nil
	}
	from, err := os.OpenFile(string(e.HostPath), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return &userError{fmt.Sprintf("cannot read the job's result: %v", err), ErrNotFound}
	}
	defer func() { _ = from.Close() }()
	if e.Size >= hostCopyStep {
		r.note(fmt.Sprintf("copying %s (%s) on the host", e.Path, textfmt.Size(e.Size)))
	}
	p, err := openPart(dir, name)
	if err != nil {
		return err
	}
	defer func() { _ = p.Close() }() // commit reports write errors
	for err == nil {
		err = r.link.whileWorking(ctx, func() error {
			_, err := io.CopyN(p.File, from, hostCopyStep)
			return err
		})
	}
	if !errors.Is(err, io.EOF) {
		_ = dir.Remove(p.name) // the disk may be full
		return err
	}
	if info, err := from.Stat(); err != nil || !sameSizeAndTime(e, info) {
		return &userError{"the job's result has changed on the host", ErrNotFound}
	}
	return p.commit(dir, fs.FileMode(e.Mode), time.Unix(0, e.Modified), r.optional)
}

// finishVolume checks that all files were copied, and records that the user has added the volume.
// It runs before the staging directory is renamed, so a visible volume is always complete and
// recorded.
func (r *receiver) finishVolume(ctx context.Context) error {
	if r.unread > 0 || r.absent > 0 {
		return errors.New("some files could not be copied, so the volume is incomplete; fix or remove them")
	}
	return r.link.whileWorking(ctx, func() error {
		if r.target.resumed {
			if err := r.prune(); err != nil {
				return err
			}
		}
		if r.volume.staysStaged {
			return nil
		}
		if !r.volume.isRelayed {
			if err := r.writeSeedManifest(); err != nil {
				return err
			}
		}
		return r.volume.owner.Save(r.volume.dir, volumedir.Record{Created: true})
	})
}
