package fetch

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/files/worktree"
)

// A fetch never unlinks a local file. It moves the file to a bin: a directory such as
// .rc/trash/20270102T150405Z-j-12, in which the file keeps its path.

const (
	trashRetention = 7 * 24 * time.Hour
	// largeTrash is the size above which a fetch explains how to empty the trash.
	largeTrash = 1 << 30
	// binTime is the timestamp format in a bin's name. Expiry uses the name because modification
	// times may not survive copying the project.
	binTime = "20060102T150405Z"
)

// makeBin creates a timestamped directory (a bin) in parent and stores its path in *bin. It does
// nothing if *bin is already set.
func (t *transfer) makeBin(bin *string, parent string) (err error) {
	if *bin == "" {
		*bin, err = newBin(t.to.root, parent, t.id)
	}
	return err
}

// moveToBin moves a file or directory into the bin at *bin, which it first creates in parent if
// necessary; see makeBin.
func (t *transfer) moveToBin(bin *string, parent, name string) error {
	if err := t.makeBin(bin, parent); err != nil {
		return err
	}
	to := path.Join(*bin, name)
	if t.to.Exists(to) {
		return fmt.Errorf("%q already exists; fetch again", to)
	}
	if err := t.to.root.MkdirAll(path.Dir(to), 0o777); err != nil {
		return err
	}
	return t.to.Move(name, to)
}

// newBin creates a bin with a unique name. Only the owner can access the bin, because its files may
// come from a private directory.
func newBin(root *os.Root, parent, jobID string) (string, error) {
	// A project without --mirror may not have the record directory yet.
	if err := staging.MakeRealDirectory(root, worktree.RecordDir, 0o777); err != nil {
		return "", err
	}
	if err := mirror.MakeRecordDir(root); err != nil {
		return "", err
	}
	if err := staging.MakeRealDirectory(root, parent, 0o777); err != nil {
		return "", err
	}
	first := path.Join(parent, time.Now().UTC().Format(binTime)+"-"+jobID)
	for bin, n := first, 2; ; bin, n = fmt.Sprint(first, ".", n), n+1 {
		err := root.Mkdir(bin, 0o700)
		if err == nil {
			return bin, nil
		}
		if !errors.Is(err, fs.ErrExist) {
			return "", err
		}
	}
}

// expireTrash deletes the bins that are older than trashRetention. After an error, the next fetch tries again.
func expireTrash(root *os.Root, now time.Time) {
	for _, dir := range []string{worktree.RecordDir, staging.TrashDir} {
		if info, err := root.Lstat(dir); err != nil || !info.IsDir() {
			return // following a symlink could delete the user's files
		}
	}
	bins, _ := fs.ReadDir(root.FS(), staging.TrashDir)
	for _, bin := range bins {
		stamp, _, _ := strings.Cut(bin.Name(), "-")
		if created, err := time.Parse(binTime, stamp); err == nil && now.Sub(created) > trashRetention {
			_ = root.RemoveAll(path.Join(staging.TrashDir, bin.Name()))
		}
	}
}

// pruneTrash deletes old versions of a file that has just been moved to the trash, so that repeated
// downloads of a checkpoint cannot fill the disk. It keeps the version that was just moved, and one
// older version. It ignores errors, because the trash expires anyway.
func (t *transfer) pruneTrash(name string) {
	var older []string // newest first
	bins, _ := fs.ReadDir(t.to.root.FS(), staging.TrashDir)
	for _, e := range slices.Backward(slices.SortedFunc(slices.Values(bins), compareBins)) {
		bin := path.Join(staging.TrashDir, e.Name())
		if bin != t.report.Trash && t.to.isRealFile(path.Join(bin, name)) {
			older = append(older, bin)
		}
	}
	kept := 0
	if t.Repeats {
		// --watch can replace the file many times during one job. Keep the version that the user
		// had before the job, rather than one of the job's intermediate versions.
		isOfJob := func(bin string) bool {
			_, id, _ := strings.Cut(path.Base(bin), "-")
			return id == t.id || strings.HasPrefix(id, t.id+".")
		}
		for kept+1 < len(older) && isOfJob(older[kept]) && isOfJob(older[kept+1]) {
			kept++
		}
	}
	for i, bin := range older {
		for at := path.Join(bin, name); i != kept && at != staging.TrashDir && t.to.root.Remove(at) == nil; {
			at = path.Dir(at)
		}
	}
}

// compareBins orders bins from oldest to newest. Within the same second, it compares name lengths
// first, so that j-10 follows j-9 and a numbered suffix follows the plain name.
func compareBins(a, b fs.DirEntry) int {
	stampA, _, _ := strings.Cut(a.Name(), "-")
	stampB, _, _ := strings.Cut(b.Name(), "-")
	return cmp.Or(strings.Compare(stampA, stampB), cmp.Compare(len(a.Name()), len(b.Name())), strings.Compare(a.Name(), b.Name()))
}

// isRealFile reports whether a path is a file or a symlink, and none of its parents is a symlink.
func (d *destination) isRealFile(name string) bool {
	for at := name; at != "."; at = path.Dir(at) {
		if info, err := d.root.Lstat(at); err != nil || info.IsDir() == (at == name) {
			return false
		}
	}
	return true
}

// trashSize returns the total size of the readable files in the trash.
func trashSize(root *os.Root) (size int64) {
	_ = filepath.Walk(filepath.Join(root.Name(), staging.TrashDir), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
		return nil
	})
	return size
}
