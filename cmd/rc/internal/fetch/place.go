package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/mirror"
	"rcd/internal/bundle/resultfs"
	"rcd/internal/worktree"
)

// destination is the local directory of a fetch.
type destination struct {
	root *os.Root // its name is absolute
	// submit identifies the job or array among those of all clusters. submitted is by the clock of
	// this machine, and zero if the submit came from another one.
	submit    string
	submitted time.Time
	sent      func() *resultfs.Results // the files of --sync; it returns nil if they are not known
	ledger    *ledger
	// given reports whether --mirror may replace the contents of a local path; nil without that flag.
	given func(local, contents string) bool

	// verifies is set if results become outputs, which later submissions send. A job could guess the
	// size and time of an ignored file, so these identify only files that rc has fetched.
	verifies bool

	tree        func() (*worktree.Tree, error) // worktree.List, cached
	ruleSources func() ([]fs.FileInfo, error)  // Tree.RuleSources, cached
	isLogin     func(absolute string) bool     // see worktree.LoginMatcher

	dirs    map[string]string   // the local path of each directory of the results that exists
	created map[string]bool     // by local path
	locals  map[string]string   // the local path of each result; "": none yet
	read    map[string]readFile // by local path
}

// newDestination returns the destination of some results, without what it knows about their submit.
func newDestination(ctx context.Context, root *os.Root, ledger *ledger, results []*result) *destination {
	d := &destination{root: root, ledger: ledger, dirs: map[string]string{}, created: map[string]bool{}, locals: map[string]string{}, read: map[string]readFile{}}
	ctx = context.WithoutCancel(ctx) // a canceled listing would leave a folder half replaced
	d.tree = sync.OnceValues(func() (*worktree.Tree, error) { return worktree.List(ctx, root.Name()) })
	d.ruleSources = sync.OnceValues(func() ([]fs.FileInfo, error) {
		tree, err := d.tree()
		if err != nil {
			return nil, err
		}
		return tree.RuleSources(ctx)
	})
	d.isLogin = worktree.LoginMatcher()
	for _, r := range results {
		d.locals[r.name] = ""
	}
	return d
}

// result is an entry of the list of results.
type result struct {
	files.File
	name    string // the path in the destination, unless something is in the way
	earlier string // the path of a local file that may be an earlier version, or ""

	postponed bool
	diverted  bool   // an earlier fetch has put it in the directory of the job
	placed    string // its contents, if this fetch has given it its own name
	unseen    string // the job whose version it has replaced without being sent that, or ""
}

// isData reports whether a result is a file that gets its own name whenever its folder is in place.
func (r *result) isData() bool {
	return !r.Mode.IsDir() && r.Target == "" && firstCandidate(r.name) == 0 && !isGitignore(r.name)
}

// directory returns the local path for a directory of the results. If a file or a link has its name,
// it is beside that. Without create, a missing one is fs.ErrNotExist.
func (d *destination) directory(name, jobID string, create bool) (string, error) {
	if local, known := d.dirs[name]; known || name == "." {
		return path.Clean(local), nil
	}
	parent, err := d.directory(path.Dir(name), jobID, create)
	if err != nil {
		return "", err
	}
	for n := firstCandidate(name); ; n++ {
		local := path.Join(parent, candidate(path.Base(name), jobID, n))
		info, err := d.root.Lstat(local)
		if errors.Is(err, fs.ErrNotExist) && create {
			err = makeRealDirectory(d.root, local, 0o777)
			d.created[local] = err == nil
		} else if err == nil && !info.IsDir() {
			continue
		}
		if err != nil {
			return "", err
		}
		d.dirs[name] = local
		return local, nil
	}
}

func firstCandidate(name string) int {
	if isReserved(path.Base(name)) {
		return 1
	}
	return 0
}

// has reports whether an earlier fetch has brought a file or a link. Like rc cp, it compares size and
// time. Otherwise it sets r.earlier.
func (d *destination) has(r *result) bool {
	parent, err := d.directory(path.Dir(r.name), r.JobID, false)
	if err != nil {
		return false
	}
	for n := firstCandidate(r.name); ; n++ {
		local := path.Join(parent, candidate(path.Base(r.name), r.JobID, n))
		if d.isAt(r, local) {
			d.locals[r.name] = local
			return true
		}
		database, _ := databaseOf(local) // a journal follows its database, also past free names
		if !d.exists(local) && !d.exists(database) && !isGitignore(local) {
			return false
		}
	}
}

func (d *destination) exists(local string) bool {
	_, err := d.root.Lstat(local)
	return err == nil
}

// isInPlace is has for --mirror, where only a link, a .gitignore or a reserved name can be beside its place.
func (d *destination) isInPlace(r *result) bool {
	if !r.isData() {
		return d.has(r)
	}
	parent, _ := d.directory(path.Dir(r.name), r.JobID, false)
	return parent == path.Dir(r.name) && d.isAt(r, r.name)
}

// isAt reports whether a local path has a result. If it has another file, it sets r.earlier.
func (d *destination) isAt(r *result, local string) bool {
	if r.Target != "" {
		target, _ := d.root.Readlink(local)
		return filepath.ToSlash(target) == r.Target
	}
	info, err := d.root.Lstat(local)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	same := info.ModTime().Sub(r.Modified).Abs() < time.Microsecond && sameUse(info.Mode(), r.Mode)
	if same && d.verifies {
		same = d.ledger.get(d.absolute(local)).Contents != ""
	}
	if info.Size() == r.Bytes && (same || d.ledger.get(d.absolute(local)).Stamps == stampsOf(r, info)) {
		return true
	}
	r.earlier = local
	return false
}

func stampsOf(r *result, local fs.FileInfo) string {
	return fmt.Sprint(r.Bytes, r.Modified.UnixNano(), r.Mode, local.ModTime().UnixNano(), local.Mode())
}

func (d *destination) absolute(local string) string {
	return filepath.Join(d.root.Name(), filepath.FromSlash(local))
}

// sameUse reports whether a local file can be run if the result can. A job may change nothing else.
func sameUse(local, result fs.FileMode) bool {
	return filepath.Separator != '/' || local&0o100 == result&0o100
}

// maxCandidates ends the search for the name of a journal whose database has one that it cannot follow.
const maxCandidates = 100

// place moves a file or link from the stage to the first of its names that is free or may be replaced,
// and returns that path.
func (d *destination) place(r *result, staged string) (local string, err error) {
	parent, err := d.directory(path.Dir(r.name), r.JobID, true)
	if err != nil {
		return "", err
	}
	arrived, err := d.contentsOf(staged)
	if err != nil {
		return "", err
	}
	for n := firstCandidate(r.name); ; n++ {
		local = path.Join(parent, candidate(path.Base(r.name), r.JobID, n))
		if d.breaksDatabase(r, local) && n < maxCandidates {
			continue
		}
		if n == 0 && (d.weakensGitignore(staged, local) || d.isLogin(d.absolute(local))) {
			continue
		}
		if placed, err := d.tryPlace(r, staged, arrived, local); err != nil {
			return local, err
		} else if placed {
			return local, nil
		}
	}
}

// tryPlace moves the staged entry, whose contents are arrived, to a path unless that has the user's work.
func (d *destination) tryPlace(r *result, staged, arrived, local string) (placed bool, err error) {
	absolute := d.absolute(local)
	next := record{Contents: arrived, Submit: d.submit, At: time.Now()}
	move := d.move
	before, err := d.root.Lstat(local)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if err == nil {
		present, err := d.contentsOf(local)
		if err != nil {
			return false, nil // what cannot be read stays
		}
		last := d.ledger.get(absolute)
		fetched := last.Contents == present
		cameFromJob := fetched && !last.Original // replacing such a file needs no listing
		next.Original = present == arrived && !cameFromJob
		switch {
		case present == arrived && fetched:
			next.At = last.At
		case present == arrived:
		case r.Target != "" && local == r.name && worktree.UsuallySecret(local):
			return false, nil // --env-file would follow the link, and send an ignored file's variables
		case !cameFromJob && d.suppliesRules(local):
			return false, nil
		case fetched && last.Submit == d.submit:
			if start, _ := mirror.ContentsOf(d.root, staged, before.Size()); start == present {
				move = d.extend
			}
		case d.given != nil:
			if local != r.Path || !d.given(local, present) {
				return false, nil
			}
		case d.wasSent(r.Path, local):
		case fetched && last.At.Before(d.submitted):
			r.unseen, _, _ = strings.Cut(last.Submit, ".")
		default:
			return false, nil
		}
		if now, err := d.root.Lstat(local); err != nil || !unchanged(before, now) {
			return false, nil // it was saved while it was read
		}
	}
	if err := move(staged, local); err != nil {
		return false, err
	}
	if info, err := d.root.Lstat(local); err == nil {
		next.Stamps = stampsOf(r, info)
	}
	d.ledger.put(absolute, next)
	d.locals[r.name] = local
	if local == r.name {
		r.placed = arrived
	}
	return true, nil
}

// readFile is a result of contentsOf.
type readFile struct {
	info     fs.FileInfo
	contents string
}

func unchanged(before, now fs.FileInfo) bool {
	return os.SameFile(before, now) && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
}

// contentsOf is mirror.ContentsOf. It reads a large file again only after a change.
func (d *destination) contentsOf(name string) (string, error) {
	info, err := d.root.Lstat(name)
	if err != nil {
		return "", err
	}
	if last, known := d.read[name]; known && unchanged(last.info, info) {
		return last.contents, nil
	}
	contents, err := mirror.ContentsOf(d.root, name, math.MaxInt64)
	if err == nil && info.Size() > smallFile {
		d.read[name] = readFile{info, contents}
	}
	return contents, err
}

// wasSent reports whether a local file or link is what the job got under a name.
func (d *destination) wasSent(name, local string) bool {
	sent := d.sent()
	info, err := d.root.Lstat(local)
	if sent == nil || err != nil || local != name {
		return false
	}
	if !info.Mode().IsRegular() {
		then, errThen := sent.ReadLink(name)
		now, errNow := d.root.Readlink(local)
		return errThen == nil && errNow == nil && then == filepath.ToSlash(now)
	}
	f, err := d.root.Open(local)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	equal, _ := sent.Equal(name, f, info.Size()) // in doubt, it stays
	return equal
}

// move renames a staged entry. A directory of the destination can be on another disk.
func (d *destination) move(staged, local string) error {
	err := d.root.Rename(staged, local)
	if !errors.Is(err, syscall.EXDEV) {
		return err
	}
	part := path.Join(path.Dir(local), "."+d.submit+partSuffix)
	_ = d.root.Remove(part) // of an interrupted fetch
	if target, linkErr := d.root.Readlink(staged); linkErr == nil {
		err = d.root.Symlink(target, part)
	} else {
		err = d.appendRest(staged, part, os.O_CREATE|os.O_EXCL)
	}
	if err != nil {
		_ = d.root.Remove(part)
		return err
	}
	return errors.Join(d.root.Rename(part, local), d.root.Remove(staged))
}

// extend appends to a file that has grown. TensorBoard and tail -f keep it open, and would not notice
// a new file with its name.
func (d *destination) extend(staged, local string) error {
	if d.appendRest(staged, local, 0) != nil {
		return d.move(staged, local)
	}
	return d.root.Remove(staged)
}

// appendRest completes a file with the rest of a staged one, and gives it the same mode and time.
func (d *destination) appendRest(staged, local string, flags int) error {
	from, err := d.root.Open(staged)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	to, err := d.root.OpenFile(local, os.O_WRONLY|flags, 0o600)
	if err != nil {
		return err
	}
	end, err := to.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = io.Copy(to, io.NewSectionReader(from, end, info.Size()-end))
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	// Some disks have neither, and the contents matter more.
	_ = d.root.Chmod(local, info.Mode())
	_ = d.root.Chtimes(local, time.Time{}, info.ModTime())
	return nil
}

// finishDirectory gives a directory that this fetch has created the permissions of the job's. Its
// time is that of its newest entry, so that ls -t orders checkpoints as the job wrote them.
func (d *destination) finishDirectory(r *result) {
	local := d.dirs[r.name]
	info, err := d.root.Lstat(local)
	if err != nil || !d.created[local] {
		return
	}
	_ = d.root.Chmod(local, info.Mode()&fs.ModeSetgid|r.Mode.Perm()|0o700) // later fetches write there
	dir, err := d.root.Open(local)
	if err != nil {
		return
	}
	defer func() { _ = dir.Close() }()
	entries, _ := dir.Readdir(-1)
	var newest time.Time
	for _, e := range entries {
		if e.ModTime().After(newest) {
			newest = e.ModTime()
		}
	}
	_ = d.root.Chtimes(local, time.Time{}, newest) // the zero time changes nothing
}
