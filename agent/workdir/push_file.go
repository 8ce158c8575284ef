package workdir

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/files/bundle"
	"rcd/internal/files/edits"
)

// pusher compares and installs the files of one request. It accesses the directory as the job's user,
// follows no symlink, and never writes to an existing file, which may have other hard links.
type pusher struct {
	dir         string
	user        *proc.User
	stash       int // a file descriptor
	journal     *journal
	log         *os.File // the journal's file
	accepts     func(dir string) error
	initial     baseline // excludes files added by --setup and by pushes
	base        baseline
	mountPoints []string
}

func stampAt(parent int, name string) (stamp, error) {
	var stat unix.Stat_t
	err := unix.Fstatat(parent, name, &stat, unix.AT_SYMLINK_NOFOLLOW)
	return stampOf(&stat), err
}

// compare judges a file before its data is sent. A file that the user has not edited must not
// overwrite a version provided by --from or --setup.
func (p *pusher) compare(f edits.File, submitted func() submitIndex) (verdict edits.Verdict, err error) {
	var now stamp
	err = p.user.Do(func() (err error) {
		verdict, now, err = p.judge(f)
		return err
	})
	if err != nil || verdict != edits.Wanted || f.Fetched != "" || p.journal.isPushed(string(f.Path), now) {
		return verdict, err
	}
	sent, found := submitted().find(f.Path)
	unedited := found && len(f.Target) == 0 && sent.size == f.Size && sent.modified == f.Modified
	if unedited && now.modified != sent.modified {
		return edits.Same, nil
	}
	return verdict, nil
}

// judge decides whether a file may be pushed, and returns the stamp of the job's version, if any.
func (p *pusher) judge(f edits.File) (verdict edits.Verdict, now stamp, err error) {
	name := string(f.Path)
	if len(p.mountPoints) > 0 && covers(p.mountPoints, name) {
		return edits.Blocked, now, nil
	}
	above, base := path.Split(name)
	parent, err := openBelow(p.dir, above)
	if err == nil {
		defer func() { _ = unix.Close(parent) }()
		now, err = stampAt(parent, base)
	}
	if errors.Is(err, unix.ENOENT) {
		return p.judgeAbsent(f), now, nil
	}
	kind := now.mode & unix.S_IFMT
	unsupportedType := kind != unix.S_IFREG && kind != unix.S_IFLNK
	if err != nil || unsupportedType {
		return edits.Blocked, now, err
	}
	sameMode := kind == unix.S_IFLNK || uint32(now.mode)&0o100 == f.Mode&0o100
	if f.Contents == "" {
		if now.size == f.Size && now.modified == f.Modified && sameMode {
			return edits.Same, now, nil
		}
		return edits.Wanted, now, nil
	}
	// The client sent a checksum. Compare contents, so that the push cannot destroy the job's work.
	contents, err := contentsAt(parent, base, now)
	from := p.base.provenanceOf(name, now)
	switch {
	case contents == f.Contents && sameMode && p.journal.isPushed(name, now):
		verdict = edits.PushedBefore
	case contents == f.Contents && (sameMode || from != input): // preserve a chmod by the job
		verdict = edits.Same
	case from == input, from == touched:
		verdict = edits.Wanted
	case contents == f.Fetched: // the local edit is based on the job's version
		verdict = edits.Wanted
	case f.Contents == f.Fetched: // the local file is just an older result
		verdict = edits.Same
	default:
		verdict = edits.Changed
	}
	return verdict, now, err
}

func (p *pusher) judgeAbsent(f edits.File) edits.Verdict {
	name := string(f.Path)
	initial, recorded := p.initial.(*baselineReader)
	switch {
	case f.Contents == "":
		return edits.Wanted
	case f.Contents == f.Fetched: // such as a checkpoint that the job has rotated out
		return edits.Same
	case recorded && initial.seek(name), len(p.journal.entriesOf(name)) > 0:
		return edits.Deleted
	}
	return edits.Wanted
}

// contentsAt returns edits.File.Contents for a file or a symlink.
func contentsAt(parent int, name string, s stamp) (string, error) {
	if s.mode&unix.S_IFMT == unix.S_IFLNK {
		var target [bundle.MaxPath]byte
		n, err := unix.Readlinkat(parent, name, target[:])
		return "link " + hex.EncodeToString(target[:max(n, 0)]), err
	}
	fd, err := openAt(parent, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC)
	if err != nil {
		return "", err
	}
	file, sum := os.NewFile(uintptr(fd), name), sha256.New()
	defer func() { _ = file.Close() }()
	_, err = io.Copy(sum, io.NewSectionReader(file, 0, s.size))
	return hex.EncodeToString(sum.Sum(nil)), err
}

// receive reads a file's data, and installs it if it is still wanted.
func (p *pusher) receive(f edits.File, data io.Reader) (verdict edits.Verdict, err error) {
	staged := tempPrefix + rand.Text()
	defer func() { _ = unix.Unlinkat(p.stash, staged, 0) }() // does nothing if the file was installed
	if err := p.user.Do(func() error { return p.stage(f, data, staged) }); err != nil {
		return "", err
	}
	p.journal.changing.Lock()
	defer p.journal.changing.Unlock()
	if err := p.accepts(p.dir); err != nil {
		return "", err
	}
	err = p.user.Do(func() (err error) {
		var old stamp
		if verdict, old, err = p.judge(f); err == nil && verdict == edits.Wanted {
			verdict, err = p.install(staged, string(f.Path), old)
		}
		return err
	})
	return verdict, err
}

func (p *pusher) stage(f edits.File, data io.Reader, staged string) error {
	if len(f.Target) > 0 {
		return unix.Symlinkat(string(f.Target), p.stash, staged)
	}
	fd, err := unix.Openat(p.stash, staged, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	file, sum := os.NewFile(uintptr(fd), string(f.Path)), sha256.New()
	_, err = io.CopyN(io.MultiWriter(file, sum), data, f.Size)
	if err == nil && hex.EncodeToString(sum.Sum(nil)) != f.Contents {
		err = errors.New("the local file changed during the push; run rc push again")
	}
	return cmp.Or(err, file.Chmod(os.FileMode(f.Mode).Perm()), file.Close())
}

// install renames a staged file into place, unless the job's version no longer matches old.
func (p *pusher) install(staged, name string, old stamp) (edits.Verdict, error) {
	above, base := path.Split(name)
	parent, err := p.makeParents(above)
	if err != nil {
		return "", err
	}
	defer func() { _ = unix.Close(parent) }()
	if err := unix.Faccessat(parent, ".", unix.W_OK, unix.AT_EACCESS); err != nil {
		return "", err // fail early, so that the journal does not list an unwritten file
	}
	// Advance the mtime to a later second. Python validates a .pyc by whole seconds, and autoreload
	// requires a newer time.
	nextSecond := time.Unix(0, old.modified).Truncate(time.Second).Add(time.Second)
	modified := unix.NsecToTimespec(max(time.Now().UnixNano(), nextSecond.UnixNano()))
	if err := unix.UtimesNanoAt(p.stash, staged, []unix.Timespec{modified, modified}, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return "", err
	}
	incoming, err := stampAt(p.stash, staged)
	if err != nil {
		return "", err
	}
	if err := p.stashOriginal(parent, name, old); err != nil {
		return "", err
	}
	if err := p.journal.add(p.log, name, journalEntry{pushedEntry, incoming}); err != nil {
		return "", err
	}
	if now, _ := stampAt(parent, base); !now.sameData(old) { // an absent file has the zero stamp
		return edits.Changed, nil
	}
	return edits.Pushed, unix.Renameat(p.stash, staged, parent, base)
}

// stashOriginal keeps the file that a push replaces, for RevertPushes.
func (p *pusher) stashOriginal(parent int, name string, old stamp) error {
	if old == (stamp{}) || p.journal.isPushed(name, old) {
		return nil
	}
	if p.base.provenanceOf(name, old) == input {
		if err := p.journal.add(p.log, name, journalEntry{replacedInput, old}); err != nil {
			return err
		}
	}
	_ = unix.Unlinkat(p.stash, stashName(name), 0) // an older original, if any
	return unix.Linkat(parent, path.Base(name), p.stash, stashName(name), 0)
}

// makeParents opens a subdirectory without following symlinks, creating and journaling any missing
// directories.
func (p *pusher) makeParents(below string) (int, error) {
	fd, err := openBelow(p.dir, below)
	if !errors.Is(err, unix.ENOENT) || below == "" {
		return fd, err
	}
	name := strings.TrimSuffix(below, "/")
	above, base := path.Split(name)
	parent, err := p.makeParents(above)
	if err != nil {
		return -1, err
	}
	defer func() { _ = unix.Close(parent) }()
	if err := p.journal.add(p.log, name, journalEntry{pushedEntry, stamp{mode: unix.S_IFDIR}}); err != nil {
		return -1, err
	}
	if err := unix.Mkdirat(parent, base, 0o755); err != nil && !errors.Is(err, unix.EEXIST) {
		return -1, err
	}
	return openAt(parent, base, dirFlags)
}
