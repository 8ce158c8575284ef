package workdir

import (
	"bufio"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"rcd/internal/text/slashpath"
)

// deletedSuffix names the file that lists the paths a job deleted, each terminated by a NUL.
const deletedSuffix = ".deleted"

// RecordDeletions records which baseline entries a --mirror job deleted. Call it when the job ends,
// before stripping or a power failure can remove other entries.
func (d *Dirs) RecordDeletions(dir string) error {
	o := readOrigin(dir)
	if !o.Stripped.IsZero() {
		return nil
	}
	_ = os.Remove(originFile(dir) + deletedSuffix) // discard an earlier attempt's list
	if o.Boot != "" && o.Boot != d.BootID {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	f, err := os.Open(originFile(dir) + baselineSuffix)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	var deleted []byte
	listed := listings{root: root}
	for r := (&baselineReader{in: bufio.NewReaderSize(f, 64<<10)}); r.advance(); {
		name := string(r.path)
		if slashpath.Within(name, gitDir) || listed.find(name) {
			continue
		}
		if _, err := root.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			deleted = append(append(deleted, r.path...), 0)
		}
	}
	if deleted == nil {
		return nil
	}
	return os.WriteFile(originFile(dir)+deletedSuffix, deleted, 0o600)
}

// deletionsOf returns the paths that RecordDeletions stored, ignoring a truncated last one.
func deletionsOf(dir string) [][]byte {
	data, _ := os.ReadFile(originFile(dir) + deletedSuffix) // missing if nothing was deleted
	paths := bytes.Split(data, []byte{0})
	return paths[:len(paths)-1]
}

// listings checks that paths exist by reading each directory once, which is much faster than an Lstat
// for each file.
type listings struct {
	root    *os.Root
	parents []dirListing // ancestors of the last path looked up, outermost first
}

type dirListing struct {
	dir   string   // empty, or ending with a slash
	names []string // sorted
}

// find reports whether a path appears in its directory. It returns false if that cannot be read.
func (l *listings) find(name string) bool {
	dir, base := path.Split(name)
	l.parents = slices.DeleteFunc(l.parents, func(p dirListing) bool { return !strings.HasPrefix(dir, p.dir) })
	if len(l.parents) == 0 || l.parents[len(l.parents)-1].dir != dir {
		l.parents = append(l.parents, dirListing{dir, l.read(dir)})
	}
	_, found := slices.BinarySearch(l.parents[len(l.parents)-1].names, base)
	return found
}

func (l *listings) read(dir string) []string {
	// Without O_DIRECTORY, a named pipe in the directory's place would block the agent.
	f, err := l.root.OpenFile(path.Clean(dir), os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	names, _ := f.Readdirnames(-1) // the caller checks each missing name
	slices.Sort(names)
	return names
}
