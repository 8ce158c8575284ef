package ledger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/text/suggest"
)

// This file undoes an unfinished replacement of a checkpoint. A fetch writes the renames to a
// journal before it performs them. It reverses them itself after an error, and the next fetch,
// submission or upload does so after a crash.

const (
	// installStage names the staging directory that contains the journal. Its lock ensures that
	// only one fetch at a time changes the local copy of a volume.
	installStage = "volume-install"
	// InstallDir is the path of that directory.
	InstallDir = "." + installStage + staging.PartSuffix
	// journalFile is the path of the journal. It is in a subdirectory, because Stage.Close ignores
	// top-level files when it decides whether to keep a staging directory.
	journalFile = InstallDir + "/journal/renames"
	// DiscardDir receives the replaced files that do not go to the trash.
	DiscardDir = InstallDir + "/old"
)

// Rename is an entry of the journal. The paths are bytes, because JSON strings must be UTF-8.
type Rename struct {
	From     []byte `json:"from"`
	To       []byte `json:"to"`
	Contents string `json:"contents"`
}

// Journal is the list of renames with which a fetch replaces checkpoints in a directory. Write,
// Commit and Undo require the lock from Lock.
type Journal struct {
	JobID   string // for suggested commands
	To      *staging.Target
	Ledger  *Ledger
	Waiting func() // called once if another fetch holds the lock
	Warn    func(suggest.Message)
}

// Lock waits until no other fetch is changing the local copy of a volume, and undoes a
// replacement that a crash has interrupted.
func (j Journal) Lock(ctx context.Context) (unlock func(), err error) {
	lock, err := staging.Open(ctx, j.To.Root(), installStage, j.Waiting)
	if err != nil {
		return nil, staging.CannotWrite(j.JobID, j.To.Root().Name(), err)
	}
	unlock = func() { lock.Close(!j.To.IsMissing(journalFile)) }
	j.Ledger.Reload()
	if !j.To.IsMissing(journalFile) {
		if err := j.Undo(); err != nil {
			unlock()
			return nil, err
		}
		j.Warn(suggest.Text("an earlier fetch was interrupted while it replaced a checkpoint, so rc undid the replacement"))
	}
	// Without a journal, these files are left over from a completed replacement. If they cannot be
	// deleted, the fetch reports those that are in its way.
	_ = j.To.Root().RemoveAll(DiscardDir)
	return unlock, nil
}

// UndoInterruptedFetch restores the previous checkpoint if a fetch into project was killed while
// replacing it. Call it before reading the local copy of an output volume, because a partly
// replaced checkpoint would look like the user's own changes. It returns a warning for the user if
// it has restored files. It fails if the staging directory belongs to another user, because it then
// cannot check for a journal.
func UndoInterruptedFetch(ctx context.Context, project string) (warning string, err error) {
	switch _, err := os.Lstat(filepath.Join(project, path.Dir(journalFile))); {
	case staging.MeansMissing(err):
		return "", nil
	case errors.Is(err, fs.ErrPermission): // only its owner can open the staging directory
		return "", fmt.Errorf("another user's fetch into this checkout is running or was interrupted, so a checkpoint may be incomplete; "+
			"try again, or ask the owner of %q to repeat that fetch", filepath.Join(project, InstallDir))
	}
	root, err := os.OpenRoot(localpath.Real(project))
	if err != nil {
		return "", err
	}
	defer func() { _ = root.Close() }()
	var warnings []suggest.Message
	warn := func(m suggest.Message) { warnings = append(warnings, m) }
	unlock, err := Journal{JobID: "JOB", To: staging.NewTarget(root), Ledger: New(), Waiting: func() {}, Warn: warn}.Lock(ctx)
	if err != nil {
		return "", err
	}
	unlock()
	return suggest.Join("; ", warnings...).String(), nil
}

// Write stores the renames, before any of them is performed. It fails if a journal exists.
func (j Journal) Write(journal []Rename) error {
	if err := j.To.Root().MkdirAll(path.Dir(journalFile), 0o700); err != nil {
		return err
	}
	f, err := j.To.Root().OpenFile(journalFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(f).Encode(journal), f.Sync(), f.Close()); err != nil {
		// If this fails, the next fetch removes the file.
		_ = j.To.Root().Remove(journalFile)
	}
	return err
}

// Commit deletes the journal, which makes its renames final.
func (j Journal) Commit() error { return j.To.Root().Remove(journalFile) }

// Undo reverses the journal's completed renames, and then deletes the journal. After an
// error it keeps the journal, so that the next fetch can finish.
func (j Journal) Undo() error {
	cannotRestore := func(err error) error {
		return fmt.Errorf("cannot restore a checkpoint after an unfinished fetch: %w; correct that, and fetch again, "+
			"or delete %q to give up the previous checkpoint", err, j.To.Absolute(journalFile))
	}
	data, err := j.To.Root().ReadFile(journalFile)
	if err != nil {
		return cannotRestore(err)
	}
	var journal []Rename
	if json.Unmarshal(data, &journal) != nil {
		journal = nil // it was not fully written, so no rename has begun
	}
	clear(j.To.Dirs)
	for _, m := range slices.Backward(journal) {
		if err := j.undoRename(m); err != nil {
			return cannotRestore(err)
		}
	}
	j.Ledger.Save()
	return j.To.Root().Remove(journalFile)
}

// undoRename moves a file back, unless it has changed since the journal was written.
func (j Journal) undoRename(m Rename) error {
	from, to := string(m.From), string(m.To)
	if j.To.ObstacleTo(path.Dir(to)) != "" {
		return nil // rc never writes through a link, so this file is the user's
	}
	if !j.mayRestore(from) {
		if j.To.Exists(to) && !j.To.Exists(from) {
			j.Warn(suggest.Textf("rc has no record of %q, so it did not restore that file from %q", from, to))
		}
		return nil
	}
	_, err := j.To.Root().Lstat(from)
	if err != nil && !staging.MeansMissing(err) {
		return err
	}
	// If from exists, the rename normally never happened. A staged file, however, can exist even
	// though it was installed: a move to another file system was interrupted after the copy, or a
	// later fetch has downloaded the file again. The installed copy is then deleted.
	isOccupied := err == nil
	if isOccupied && !isStaged(from) {
		return nil
	}
	contents, err := j.To.ContentsOf(to)
	switch {
	case staging.MeansMissing(err), errors.Is(err, fs.ErrInvalid): // gone, or neither a file nor a link
		return nil
	case err != nil:
		return err
	case contents != m.Contents:
		return nil
	case isOccupied:
		return j.To.Root().Remove(to)
	}
	if err := j.To.MakeDirectories(path.Dir(from)); err != nil {
		return err
	}
	if err := j.To.Move(to, from); err != nil {
		return err
	}
	j.Ledger.refreshChangeTime(j.To.Absolute(from))
	return nil
}

// refreshChangeTime records the current ctime of the file at an absolute path, so that the next
// submission does not report it as a local change.
func (l *Ledger) refreshChangeTime(local string) {
	last := l.Get(local)
	switch {
	case last.Uploaded.Changed != 0:
		last.Uploaded.Changed = ChangeTime(local)
	case last.Source.Changed != 0:
		last.Source.Changed = ChangeTime(local)
	default:
		return
	}
	l.Put(local, last)
}

// mayRestore reports whether Undo may move a file to name, a path from the journal. The path
// must be in a staging directory, or belong to a file that rc has transferred. A cloned repository
// can contain a forged journal, which must not be able to direct writes anywhere else.
func (j Journal) mayRestore(name string) bool {
	isClean := fs.ValidPath(strings.ToValidUTF8(name, "?")) && !strings.Contains(name, `..\`)
	if !isClean || isStaged(name) {
		return isClean
	}
	return staging.Refusal(name) == "" && j.Ledger.Get(j.To.Absolute(name)) != Record{}
}

// isStaged reports whether name is in a staging directory for downloads from a volume.
func isStaged(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	return top == "."+staging.VolumeMark+staging.PartSuffix || top == "."+staging.LargeStage+staging.PartSuffix
}
