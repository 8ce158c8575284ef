package setupenv

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// input is a path of the project on which a build depends.
type input struct {
	Path []byte `json:"path"`
	// Contents is "" if the build has created the path, so that no submit may have it.
	Contents string `json:"contents"`
	// Changed is what the build has made of the contents. The next attempt of a job begins with that.
	Changed string `json:"changed,omitempty"`
}

// product is an entry that a build has created or changed in the project.
type product struct {
	Path []byte      `json:"path"`
	Mode fs.FileMode `json:"mode"`
}

// files is the directory of a job.
type files struct {
	root *os.Root
	// submitted has the paths of the submit. If it is nil, they are all but those in given.
	submitted map[string]bool
	given     map[string]Stamp
	contents  map[string]string // results of contentsOf
	volumes   []string          // see Plan.Volumes
}

func openFiles(dir string, store *Store, given []Stamp) (*files, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	f := &files{root: root, given: map[string]Stamp{}, contents: map[string]string{}}
	for _, s := range given {
		if info, err := root.Lstat(string(s.Path)); err == nil && sameStamp(s, info) { // else the directory is new
			f.given[string(s.Path)] = s
		}
	}
	if list, err := store.read(path.Join(jobsDir, filepath.Base(dir)+submittedSuffix)); err == nil {
		f.submitted = map[string]bool{}
		for name := range bytes.SplitSeq(list, []byte{0}) {
			f.submitted[string(name)] = true
		}
	}
	return f, nil
}

func sameStamp(s Stamp, info fs.FileInfo) bool {
	now := stampOf("", info)
	return now.Size == s.Size && now.Modified == s.Modified
}

func (f *files) close() { _ = f.root.Close() }

func (f *files) isSubmitted(name string) bool {
	if f.inVolume(name) {
		return false
	}
	if f.submitted != nil {
		return f.submitted[name]
	}
	given, wasGiven := f.given[name]
	return !wasGiven || given.Modified == 0 // a directory may have submitted files
}

// changedSince returns the paths in which the submit differs from that of a build.
func (f *files) changedSince(b *built) (changed []string) {
	for _, in := range b.Inputs {
		name := string(in.Path)
		now, known := f.contents[name]
		if !known && f.isSubmitted(name) {
			now, _ = contentsOf(f.root, name, io.Discard) // what cannot be read counts as missing
			f.contents[name] = now
		}
		if now != in.Contents && (now != in.Changed || now == "") {
			changed = append(changed, name)
		}
	}
	return changed
}

// contentsOf returns a text that identifies a file with its use as a program, or a link. It is ""
// for any other entry. It also writes a file to copy.
func contentsOf(root *os.Root, name string, copy io.Writer) (string, error) {
	info, err := root.Lstat(name)
	switch {
	case err != nil:
		return "", err
	case info.Mode().Type() == fs.ModeSymlink:
		target, err := root.Readlink(name)
		return "link " + sumOf([]byte(target)), err
	case !info.Mode().IsRegular():
		return "", nil
	}
	file, err := root.Open(name)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	if info, err = file.Stat(); err != nil { // the path may have been replaced since Lstat
		return "", err
	}
	sum := sha256.New()
	// With a limit, io.Copy allocates no large buffer for a small file.
	if _, err := io.Copy(io.MultiWriter(sum, copy), io.LimitReader(file, info.Size())); err != nil {
		return "", err
	}
	return (info.Mode() & 0o100).String() + hex.EncodeToString(sum.Sum(nil)), nil
}

// walk calls visit for the entries below a directory, parents first. visit may return fs.SkipDir.
// Package io/fs would refuse names that are not UTF-8.
func walk(dir string, visit func(name string, info fs.FileInfo) error) error {
	return filepath.Walk(dir, func(full string, info fs.FileInfo, err error) error {
		if err != nil || full == dir {
			return err
		}
		return visit(strings.TrimPrefix(full, dir+"/"), info)
	})
}

// receive copies the products of a build from its project. What a job has written to one of their paths
// stays; see removeOutdated. It returns all entries that the job was given, also after an error.
func (f *files) receive(products []product, project string) (given []Stamp, err error) {
	for _, p := range products {
		name := string(p.Path)
		_, absent := f.root.Lstat(name)
		patched := f.given[name].Patched
		if !patched && absent == nil {
			patched = f.isSubmitted(name)
		}
		var placed bool
		if placed, err = f.receiveOne(name, p.Mode, project); err != nil {
			break
		}
		if info, err := f.root.Lstat(name); placed && err == nil {
			stamp := stampOf(name, info)
			stamp.Patched = patched
			f.given[name] = stamp
		}
	}
	for _, s := range f.given {
		given = append(given, s)
	}
	slices.SortFunc(given, func(a, b Stamp) int { return bytes.Compare(a.Path, b.Path) })
	return given, err
}

func (f *files) receiveOne(name string, mode fs.FileMode, project string) (placed bool, err error) {
	if there, err := f.root.Lstat(name); err == nil {
		if there.IsDir() {
			return false, nil
		}
		if _, wasGiven := f.given[name]; !wasGiven && !f.isSubmitted(name) { // a job wrote it
			return false, nil
		}
		if err := f.root.Remove(name); err != nil {
			return false, err
		}
	}
	if mode.IsDir() {
		return true, f.root.MkdirAll(name, mode.Perm()|0o700)
	}
	if err := f.root.MkdirAll(path.Dir(name), 0o777); err != nil {
		return false, err
	}
	source := filepath.Join(project, name)
	if target, err := os.Readlink(source); err == nil {
		if rest, inside := strings.CutPrefix(target+"/", project+"/"); inside {
			target = filepath.Join(f.root.Name(), rest)
		}
		return true, f.root.Symlink(target, name)
	}
	from, err := os.Open(source)
	if err != nil {
		return false, err
	}
	defer func() { _ = from.Close() }()
	info, err := from.Stat()
	if err != nil {
		return false, err
	}
	return true, createFile(f.root, name, mode, info.ModTime(), func(to io.Writer) error {
		_, err := io.Copy(to, from)
		return err
	})
}

// createFile creates a file with what fill writes. make needs the times.
func createFile(root *os.Root, name string, mode fs.FileMode, modified time.Time, fill func(io.Writer) error) error {
	file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(cmp.Or(fill(file), file.Chmod(mode.Perm())), file.Close())
	return cmp.Or(err, root.Chtimes(name, time.Time{}, modified))
}
