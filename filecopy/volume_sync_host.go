package filecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"syscall"

	"rcd/internal/clock"
	"rcd/internal/files/manifest"
	"rcd/internal/files/volumedir"
)

// This file implements the host's side of a sync, as additional steps of the receiver. It can be
// killed at any point, because it proceeds in this order:
//
//  1. Record in the manifest which paths will change, so that both their versions count as uploaded.
//  2. Mark the volume as half-synced, so that no job starts with it.
//  3. Delete, and then upload. Deleting first frees disk space.
//  4. Flush, complete the manifest, and remove the mark.

// hostSync is the state of a receiver that syncs a volume.
type hostSync struct {
	volume *hostVolume
	how    SyncOptions
	lock   *os.File
	plan   *syncPlanner
}

func (v *hostVolume) sync(ctx context.Context, l *link, how SyncOptions, o Options) error {
	ctx, stop := l.guard(ctx, seedSilence)
	l.acceptPacked()
	s := &hostSync{volume: v, how: how}
	defer s.unlock()
	r := &receiver{link: l, sync: s, onHost: true, durable: true, note: o.Note, report: o.Progress}
	return stop(r.run(ctx))
}

func (v *hostVolume) syncState() SyncState {
	if !volumedir.IsHalfSynced(v.path) {
		return SyncComplete
	}
	lock, err := volumedir.TryLockSync(v.path)
	if err != nil {
		return SyncInterrupted // a sync would also fail to open the lock file
	}
	if lock == nil {
		return SyncRunning
	}
	defer func() { _ = lock.Close() }()
	if !volumedir.IsHalfSynced(v.path) { // the sync has just ended
		return SyncComplete
	}
	return SyncInterrupted
}

func (s *hostSync) unlock() {
	if s.lock != nil {
		_ = s.lock.Close() // the lock file is empty, so no data can be lost
	}
}

func (s *hostSync) isPreview() bool { return s.how.Approved == nil }

// skips reports whether the receiver must leave a listed path alone. Except in a preview, it never
// skips a directory, because the receiver must make read-only directories writable.
func (s *hostSync) skips(e *entry) bool {
	return s.isPreview() || (e.Type != typeDir && !s.plan.send[string(e.Path)])
}

// openSync waits for the complete file list, and plans the sync. Unless this is a preview, it then
// does everything that precedes the upload.
func (r *receiver) openSync(ctx context.Context, first *entry) error {
	s := r.sync
	if first.Type != typeDir || first.Source == "" {
		return errMessage
	}
	if _, err := r.next(maxList); err != nil {
		return err
	}
	if err := r.lockSync(ctx); err != nil {
		return err
	}
	root, err := os.OpenRoot(s.volume.path)
	if err != nil {
		return err
	}
	r.target = &target{path: s.volume.path, root: root}
	if err := r.link.whileWorking(ctx, func() error { return r.planSync(ctx) }); err != nil {
		return err
	}
	if s.isPreview() {
		return nil
	}
	if s.plan.exceeds(*s.how.Approved) {
		return errors.New("the volume changed after the sync was planned; run the command again to review the changes")
	}
	return r.link.whileWorking(ctx, func() error { return r.beginSync(ctx) })
}

// lockSync waits until no other sync uses the volume.
func (r *receiver) lockSync(ctx context.Context) (err error) {
	for tries := 0; ; tries++ {
		if err := r.sync.volume.checkSyncable(); err != nil {
			return err
		}
		if r.sync.lock, err = volumedir.TryLockSync(r.sync.volume.path); r.sync.lock != nil || err != nil {
			return err
		}
		// Do not report the wait immediately, because the previous step of the same command can
		// take a moment to release the lock.
		if tries == 10 {
			r.note(fmt.Sprintf("waiting for another sync of this volume; an abandoned one ends after %v", seedSilence))
		}
		_ = clock.Sleep(ctx, stagePoll) // r.working, below, reports a canceled ctx
		if err := r.working(ctx); err != nil {
			return err
		}
	}
}

func (v *hostVolume) checkSyncable() error {
	status, err := v.status()
	switch {
	case err != nil:
		return err
	case !status.Exists:
		return cmp.Or[error](checkNotMoved(v.path), &userError{"no such directory: " + v.path, ErrNotFound})
	case !status.Created:
		return fmt.Errorf("rc volume add did not create %q for you, so rc does not sync it; copy files with rc cp", v.path)
	}
	return v.owner.CheckManaged(v.dir)
}

func (r *receiver) planSync(ctx context.Context) error {
	dir := r.target.path
	old, err := readVolumeManifest(volumedir.ManifestFile(dir))
	if errors.Is(err, manifest.ErrDamaged) {
		r.note(fmt.Sprintf("%v; continuing without it", err))
		old, err = nil, nil
	}
	if err != nil {
		return err
	}
	found, err := openSources(&localFiles{}, []string{dir}, false, Options{Note: r.note})
	if err != nil {
		return err
	}
	defer found.close()
	if err := found.walkAll(ctx, func() error { return context.Cause(ctx) }); err != nil {
		return err
	}
	there := make(map[string]manifest.Version, len(found.list))
	for _, e := range found.list[1:] {
		there[string(e.Path)] = versionOf(&e)
	}
	if found.unread > 0 {
		if err := checkReadable(r.target.root, old, there); err != nil {
			return err
		}
	}
	plan := planSync
	if r.sync.how.Only != nil {
		plan = planPathSync
	}
	p, err := plan(r.list, old, there, volumedir.IsHalfSynced(dir), r.sync.how)
	if err != nil {
		return err
	}
	r.sync.plan = p
	// Refuse if another file system is mounted inside the volume. Its files would look like files
	// that a job wrote, and --force must not overwrite or delete them.
	if p.Foreign.Count > 0 || (p.NoManifest && p.Deleted.Count > 0) {
		if err := r.sync.volume.checkClear(ctx, "."); err != nil {
			return err
		}
	}
	return r.checkSyncFits()
}

// checkSyncFits fails if the upload would use the host's reserved disk space.
func (r *receiver) checkSyncFits() error {
	p := r.sync.plan
	need := p.growth + p.overlap
	for name := range p.send {
		if p.old.records[name].Pending { // the upload resumes from a partial file
			if info, err := r.target.root.Lstat(partOf(name, 0)); err == nil {
				need -= info.Size()
			}
		}
	}
	if len(p.send) == 0 || need <= 0 {
		return nil
	}
	err := checkHostReserve(r.target.path, need, int64(max(p.Added.Count-p.Deleted.Count, 0)))
	if errors.Is(err, syscall.ENOSPC) {
		return needsSpace(err)
	}
	return err
}

func needsSpace(err error) error {
	if errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w; delete some of your files on the host or ask an operator to raise the quota, and run the command again", err)
	}
	return fmt.Errorf("%w; free disk space on the host and run the command again", err)
}

// checkReadable fails if a file in the old manifest is missing from the host's listing only because
// its directory is unreadable. The sync would otherwise drop that file from the manifest without
// deleting it. old can be nil.
func checkReadable(root *os.Root, old *volumeManifest, there map[string]manifest.Version) error {
	if old == nil {
		return nil
	}
	for name := range old.records {
		if _, listed := there[name]; listed {
			continue
		}
		if _, err := root.Lstat(name); err == nil || errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("cannot list %q in the volume; fix its permissions in a job or on the host", path.Dir(name))
		}
	}
	return nil
}

func partOf(name string, n int) string {
	dir, base := path.Split(name)
	return dir + partName(base, n)
}

// beginSync performs the steps that precede the upload: it writes the pending manifest, marks the
// volume as half-synced, and deletes the unwanted files.
func (r *receiver) beginSync(ctx context.Context) error {
	p, dir, root := r.sync.plan, r.target.path, r.target.root
	r.removeParts(func(name string) bool { return !p.send[name] })
	if p.Changes() == 0 {
		return nil
	}
	if err := p.next.write(volumedir.ManifestFile(dir)); err != nil {
		return err
	}
	if err := volumedir.SetHalfSynced(dir, true); err != nil {
		return err
	}
	makeWritable(root, ".")
	for _, name := range p.remove {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		err := root.Remove(name)
		if errors.Is(err, fs.ErrPermission) {
			makeWritable(root, path.Dir(name))
			err = root.Remove(name)
		}
		gainedFiles := errors.Is(err, syscall.ENOTEMPTY) && !p.isInTheWay(name)
		if err != nil && !gainedFiles && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot delete %q in the volume: %w; delete it in a job or on the host", name, reason(err))
		}
	}
	return nil
}

// removeParts deletes the partial files that an interrupted sync has left for the selected paths.
func (r *receiver) removeParts(selected func(name string) bool) {
	for name, record := range r.sync.plan.old.records {
		if record.Pending && selected(name) {
			_ = r.target.root.Remove(partOf(name, 0)) // most do not exist
			_ = r.target.root.Remove(partOf(name, maxParts))
		}
	}
}

// finishSync completes a sync whose files have all arrived.
func (r *receiver) finishSync(ctx context.Context) error {
	if r.sync.isPreview() {
		return nil
	}
	if r.unread > 0 || r.absent > 0 {
		return errors.New("some files could not be copied, so the sync is incomplete; fix or remove them, and run the command again")
	}
	p, dir := r.sync.plan, r.target.path
	return r.link.whileWorking(ctx, func() error {
		r.removeParts(func(name string) bool { return p.send[name] })
		for i := len(r.list) - 1; i > 0; i-- {
			if e := &r.list[i]; e.Type == typeDir {
				if err := r.completeDir(e); err != nil {
					return err
				}
			}
		}
		if err := r.flushSync(); err != nil {
			return err
		}
		if p.Only != nil {
			return finishPathSync(dir)
		}
		for _, name := range p.remove {
			delete(p.next.records, name)
		}
		for name := range p.send {
			record, err := storedRecord(r.target.root, p.local[name])
			if err != nil {
				return err
			}
			p.next.records[name] = record
		}
		if err := p.next.write(volumedir.ManifestFile(dir)); err != nil {
			return err
		}
		return volumedir.SetHalfSynced(dir, false)
	})
}

// finishPathSync lets jobs use an output volume again, and removes its temporary manifest.
func finishPathSync(dir string) error {
	if err := os.Remove(volumedir.ManifestFile(dir)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return volumedir.SetHalfSynced(dir, false)
}

// flushSync writes the changes to the disk, including those of an interrupted sync.
func (r *receiver) flushSync() error {
	p, root := r.sync.plan, r.target.root
	if p.Interrupted || p.Changes() > maxSyncedEntries {
		return r.flushError(syncAt(root, ".", syncDisk))
	}
	names := map[string]bool{}
	for _, name := range p.remove {
		delete(names, name) // a removed directory cannot be flushed
		names[path.Dir(name)] = true
	}
	for name := range p.send {
		names[path.Dir(name)] = true
		if p.local[name].Type != typeLink {
			names[name] = true
		}
	}
	for name := range names {
		err := syncAt(root, name, syncFile)
		if isRefused(err) {
			return r.flushError(syncAt(root, ".", syncDisk))
		}
		if err != nil {
			return r.flushError(err)
		}
	}
	return nil
}

// storedRecord returns the manifest record for an entry that was just written. It sets
// Record.Stored if the file on disk differs from the client's listing, which happens if the file
// was edited during the upload, or if the file system rounds times.
func storedRecord(root *os.Root, e *entry) (manifest.Record, error) {
	record := recordOf(e)
	if e.Type != typeFile {
		return record, nil
	}
	info, err := root.Lstat(string(e.Path))
	if err != nil {
		return record, err
	}
	if stored := versionOf(new(entryOf("", info))); !stored.Equal(record.Local) {
		record.Stored = &stored
	}
	return record, nil
}

// writeSeedManifest writes the manifest of a newly seeded volume, replacing that of any earlier
// volume in the same directory. A volume that was seeded without a VolumeSource gets no manifest.
func (r *receiver) writeSeedManifest() error {
	dir, source := r.volume.path, r.list[0].Source
	file := volumedir.ManifestFile(dir)
	if err := os.MkdirAll(volumedir.SideDir(dir), 0o777); err != nil {
		return err
	}
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := volumedir.SetHalfSynced(dir, false); err != nil || source == "" {
		return err
	}
	var records []manifest.Record
	for _, e := range r.list[1:] {
		if len(e.HostPath) > 0 { // copied from a job's results on the host, not uploaded
			continue
		}
		record, err := storedRecord(r.target.root, &e)
		if err != nil {
			return err
		}
		records = append(records, record)
	}
	return manifest.Write(file, manifest.Header{Source: source, Current: map[string]bool{source: true}}, records)
}
