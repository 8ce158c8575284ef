package ledger

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/worktree"
)

// Jobs never see the local directory of an output volume. This file distinguishes the user's
// changes in that directory from rc's downloads, so that a submission can refuse to
// run on what the user has discarded, and rc volume sync can upload the replacement.

// maxSyncPaths keeps a suggested command short.
const maxSyncPaths = 8

// OutputDir is the local directory of an output volume.
type OutputDir struct {
	ledger  *Ledger
	dir     string          // absolute; its parents are not symlinks
	volume  string          // model.Volume.Dir
	emptied map[string]bool // caches isEmptied, by relative path
}

func openOutputDir(dir, volume string) OutputDir {
	if parent, err := filepath.EvalSymlinks(filepath.Dir(dir)); err == nil {
		dir = filepath.Join(parent, filepath.Base(dir))
	}
	return New().OutputDir(dir, volume)
}

// OutputDir returns the local directory of the output volume whose model.Volume.Dir is volume. dir
// is absolute, and its parents are not symlinks. The result caches what it finds on disk.
func (l *Ledger) OutputDir(dir, volume string) OutputDir {
	return OutputDir{ledger: l, dir: dir, volume: volume, emptied: map[string]bool{}}
}

func (c OutputDir) absolute(name string) string {
	return filepath.Join(c.dir, filepath.FromSlash(name))
}

// CheckOutputs returns the files that the user has replaced in an output volume's local directory,
// and the runs that the user has deleted there. dir is the absolute path of that directory, and
// volume is the model.Volume.Dir. It calls list only for local weights that the ledger does not know.
func CheckOutputs(ctx context.Context, project, dir, volume string, list localchanges.VolumeLister) (found localchanges.Outputs) {
	if found.Warning, found.Err = UndoInterruptedFetch(ctx, project); found.Err != nil {
		return found
	}
	c := openOutputDir(dir, volume)
	found.Deleted = c.deletedRuns()
	if info, err := os.Lstat(c.dir); err != nil || !info.IsDir() {
		return found
	}
	var replaced []worktree.Entry
	replaced, found.Unread, found.Err = localchanges.FindOutputs(ctx, project, c.dir, func(e worktree.Entry) bool { return c.isReplaced(e) || c.isUnknown(e) })
	if err := c.lookUp(replaced, list); err != nil && ctx.Err() == nil {
		found.Unread = append(found.Unread, err)
	}
	replaced = slices.DeleteFunc(replaced, func(e worktree.Entry) bool { return !c.volumeHas(e.Path) })
	byDir := map[string][]worktree.Entry{}
	for _, e := range replaced {
		byDir[path.Dir(e.Path)] = append(byDir[path.Dir(e.Path)], e)
	}
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		change := localchanges.Output{Paths: c.syncPaths(byDir[dir])}
		var key []byte
		for _, e := range byDir[dir] {
			change.Names = append(change.Names, e.Path)
			key = fmt.Appendln(key, strconv.Quote(e.Path), e.Size, e.Modified, e.Changed, e.Target)
		}
		change.Key = bundle.SumOf(key).String()
		found.Replaced = append(found.Replaced, change)
	}
	return found
}

// isReplaced reports whether the user has written a local file of which the volume has another
// version. Logs, plots and metrics do not count, because jobs do not continue from them.
func (c OutputDir) isReplaced(e worktree.Entry) bool {
	if checkpoint.IsReport(e.Path) {
		return false
	}
	last := c.ledger.Get(c.absolute(e.Path))
	if last.hasLocalVersion(e.Size, e.Modified) && !last.wasRestored(e.Changed) {
		return false
	}
	if !c.volumeHas(e.Path) || c.isConflictCopy(e.Path) {
		return false
	}
	if checkpoint.IsWeights(e.Path, e.Size) {
		return !c.hasOnlyAnotherMode(e, last)
	}
	return !c.hasTransferredContents(e, last)
}

// volumeHas reports whether a transfer or a listing has shown that the volume has a file.
func (c OutputDir) volumeHas(name string) bool {
	if _, isListed := c.listed(name); isListed {
		return true
	}
	dir, base := path.Split(name)
	for _, local := range []string{name, dir + fetchplan.Candidate(base, staging.VolumeMark, 1)} {
		last := c.ledger.Get(c.absolute(local))
		wasDownloaded := last.Source.Dir == c.volume && !last.Source.Reported
		if last.Uploaded != (Upload{}) || (wasDownloaded && !c.ledger.WasClearedAfter(c.volume, name, last.At)) {
			return true
		}
	}
	return false
}

// hasOnlyAnotherMode reports whether chmod explains the new ctime of a weights file. That is not
// assumed if the volume has a newer version, because the file may then be a restored backup.
func (c OutputDir) hasOnlyAnotherMode(e worktree.Entry, last Record) bool {
	mode := last.Uploaded.Mode
	if stamps := strings.Fields(last.Stamps); mode == "" && len(stamps) > 4 { // see Record.Stamps
		mode = stamps[4]
	}
	info, err := os.Lstat(c.absolute(e.Path))
	if err != nil || mode == "" || mode == info.Mode().String() || !last.hasLocalVersion(e.Size, e.Modified) {
		return false
	}
	listed, isListed := c.listed(e.Path)
	return !isListed || last.IsOfVersion(listed.Size, time.Unix(0, listed.Listed.Modified))
}

// hasLocalVersion reports whether the local file had this size and modification time right after it
// was last downloaded or uploaded.
func (r Record) hasLocalVersion(size, modified int64) bool {
	version := fmt.Sprint(size, modified)
	if r.Uploaded != (Upload{}) {
		return r.Uploaded.Version == version
	}
	stamps := strings.Fields(r.Stamps) // see Record.Stamps
	return len(stamps) > 3 && stamps[0]+" "+stamps[3] == version
}

// wasRestored reports whether a file was put back after its last transfer, for example by
// cp -a or mv, which preserve the modification time but not the ctime. changed is the file's
// current ctime. Restored weights count as a local change even if they equal the last download,
// because a job may have replaced the volume's version since.
func (r Record) wasRestored(changed int64) bool {
	transferred := r.Source.Changed
	if r.Uploaded != (Upload{}) {
		transferred = r.Uploaded.Changed
	}
	return transferred != 0 && transferred != changed
}

// WasRestored reports whether the user has put the file at an absolute path back since its last transfer.
func (l *Ledger) WasRestored(local string) bool { return l.Get(local).wasRestored(ChangeTime(local)) }

// ChangeTime returns the ctime of the file at an absolute path, for wasRestored. It returns 0 for
// logs, plots and metrics, and after an error.
func ChangeTime(local string) int64 {
	if checkpoint.IsReport(filepath.Base(local)) {
		return 0
	}
	dir, err := os.Open(filepath.Dir(local))
	if err != nil {
		return 0
	}
	defer func() { _ = dir.Close() }()
	_, stamp, err := worktree.LstatAt(dir, filepath.Base(local))
	if err != nil {
		return 0
	}
	return stamp.Changed
}

// hasTransferredContents reports whether a small file still has the contents of its last transfer,
// although its time may have changed, for example through cp -r.
func (c OutputDir) hasTransferredContents(e worktree.Entry, last Record) bool {
	transferred := last.Contents
	if last.Uploaded != (Upload{}) {
		transferred = last.Uploaded.Contents
	}
	if transferred == "" || e.Size > checkpoint.SmallFile {
		return false
	}
	root, err := os.OpenRoot(c.dir)
	if err != nil {
		return false
	}
	defer func() { _ = root.Close() }()
	contents, err := mirror.ContentsOf(root, e.Path, math.MaxInt64)
	return err == nil && contents == transferred
}

// isConflictCopy reports whether name is a file such as loss.volume.png, in which a fetch has saved
// the volume's version because it conflicted with the local file.
func (c OutputDir) isConflictCopy(name string) bool {
	if last := c.ledger.Get(c.absolute(name)); last != (Record{}) {
		return last.Source.Name != ""
	}
	// Without a record, require a name such as loss.volume.png next to an existing loss.png.
	dir, base := path.Split(name)
	original := strings.Replace(base, "."+staging.VolumeMark, "", 1)
	if original == base || fetchplan.Candidate(original, staging.VolumeMark, 1) != base {
		return false
	}
	_, err := os.Lstat(c.absolute(dir + original))
	return err == nil
}

// syncPaths returns at most maxSyncPaths arguments for rc volume sync that cover the changes.
//
// If a changed file is part of a checkpoint, the arguments include the checkpoint's whole
// directory, because the rest of that checkpoint in the volume may come from another run. The
// exception is the volume's root, which contains too many unrelated files. For weights in the root,
// syncPaths adds only the files from companionsInRoot.
func (c OutputDir) syncPaths(changed []worktree.Entry) (paths []string) {
	isCheckpoint := map[string]bool{".": false}
	for _, e := range changed {
		dir := path.Dir(e.Path)
		if _, known := isCheckpoint[dir]; !known {
			isCheckpoint[dir] = c.isCheckpoint(dir)
		}
		if isCheckpoint[dir] && !checkpoint.IsReport(e.Path) {
			paths = append(paths, dir)
		} else {
			paths = append(paths, e.Path)
		}
	}
	isWeightsInRoot := func(e worktree.Entry) bool { return path.Dir(e.Path) == "." && checkpoint.IsWeights(e.Path, e.Size) }
	if slices.ContainsFunc(changed, isWeightsInRoot) {
		paths = append(paths, c.companionsInRoot()...)
	}
	depth := func(name string) int { return strings.Count(name, "/") }
	for paths = outermost(paths); len(paths) > maxSyncPaths; paths = outermost(paths) {
		deepest := depth(slices.MaxFunc(paths, func(a, b string) int { return depth(a) - depth(b) }))
		for i, name := range paths {
			if depth(name) == deepest {
				paths[i] = path.Dir(name)
			}
		}
	}
	return paths
}

// companionsInRoot returns the small files in the volume's root directory that belong with the
// weights there, such as config.json. It includes only files that rc has transferred before.
func (c OutputDir) companionsInRoot() (names []string) {
	// An error only makes the suggested command less complete.
	entries, _ := os.ReadDir(c.dir)
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || e.IsDir() || checkpoint.IsReport(e.Name()) || checkpoint.IsWeights(e.Name(), info.Size()) {
			continue
		}
		if last := c.ledger.Get(c.absolute(e.Name())); last != (Record{}) && !last.Source.Live && !c.isConflictCopy(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names
}

// outermost sorts paths, and omits those inside another one.
func outermost(paths []string) []string {
	listed := map[string]bool{}
	for _, name := range paths {
		listed[name] = true
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(name string) bool {
		for name != "." {
			if name = path.Dir(name); listed[name] {
				return true
			}
		}
		return false
	})
}

// isCheckpoint reports whether a directory contains weights and at least one other file, not
// counting logs, plots and metrics (see checkpoint.IsReport).
func (c OutputDir) isCheckpoint(dir string) bool {
	// An error only makes the suggested command less complete.
	entries, _ := os.ReadDir(c.absolute(dir))
	parts, hasWeights := 0, false
	for _, e := range entries {
		if info, err := e.Info(); err == nil && !e.IsDir() && !checkpoint.IsReport(e.Name()) {
			parts++
			hasWeights = hasWeights || checkpoint.IsWeights(e.Name(), info.Size())
		}
	}
	return hasWeights && parts > 1
}

// ConflictCopies returns the entries of a volume's local directory that a fetch has saved under an
// alternative name. dir is absolute.
func ConflictCopies(dir string, tree filecopy.VolumeTree) (names []string) {
	c := openOutputDir(dir, "")
	for name, e := range tree {
		if !e.Mode.IsDir() && c.isConflictCopy(name) {
			names = append(names, name)
		}
	}
	return names
}

// PrepareSync captures the current versions of the files in tree, which rc volume sync is about to
// upload. dir is the absolute local directory of an output volume, volume is its model.Volume.Dir,
// and paths are the arguments of the sync, relative to dir.
//
// Call commit once the volume has all the files. It records the upload, and marks the files as if
// the user had passed paths to rc fetch. That keeps automatic fetches from replacing the local
// checkpoint with a later job's version. Logs, plots and metrics (see checkpoint.IsReport) are not
// marked as fetched by name.
func PrepareSync(ctx context.Context, dir, volume string, paths []string, tree filecopy.VolumeTree) (commit func()) {
	c := openOutputDir(dir, volume)
	uploads := map[string]Upload{}
	// Ignore errors, because a file without a record is merely treated as the user's own.
	if root, err := os.OpenRoot(dir); err == nil {
		defer func() { _ = root.Close() }()
		for name, e := range tree {
			if e.Mode.IsDir() || ctx.Err() != nil {
				continue
			}
			if u, err := describeUpload(root, name); err == nil {
				uploads[name] = u
			}
		}
	}
	return func() {
		for name, u := range uploads {
			local := c.absolute(name)
			naming := c.ledger.Get(local).Source.Naming()
			if !checkpoint.IsReport(name) {
				naming.Named, naming.Part = true, !slices.Contains(paths, name)
			}
			for _, dir := range paths {
				if below, isInside := strings.CutPrefix(name, dir+"/"); isInside {
					naming.Depth = max(naming.Depth, 1+strings.Count(below, "/"))
				}
			}
			// Discard the details of the last download, because the volume no longer has that
			// version.
			c.ledger.Put(local, Record{Uploaded: u, Source: naming})
			c.rememberUpload(name, tree[name])
		}
		c.ledger.Save()
	}
}
