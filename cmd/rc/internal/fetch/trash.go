package fetch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"rcd/cmd/rc/internal/mirror"
	"rcd/internal/worktree"
)

// A fetch never unlinks a local file. It moves the file to a bin: a directory such as
// .rc/trash/20270102T150405Z-j-12, in which the file keeps its path.

const (
	trashDir     = worktree.RecordDir + "/trash"     // outputs that jobs deleted
	displacedDir = worktree.RecordDir + "/displaced" // files that --force displaced; they never expire

	trashRetention = 7 * 24 * time.Hour
	// largeTrash is the size above which a fetch explains how to empty the trash.
	largeTrash = 1 << 30
	// binTime is the timestamp format in a bin's name. Expiry uses the name because modification
	// times may not survive copying the project.
	binTime = "20060102T150405Z"
)

// moveToBin moves an entry into *bin. If that is "", it first creates a bin in parent.
func (t *transfer) moveToBin(bin *string, parent, name string) (err error) {
	if *bin == "" {
		if *bin, err = newBin(t.to.root, parent, t.id); err != nil {
			return err
		}
	}
	to := path.Join(*bin, name)
	if t.to.exists(to) {
		return fmt.Errorf("%q already exists; fetch again", to)
	}
	if err := t.to.root.MkdirAll(path.Dir(to), 0o777); err != nil {
		return err
	}
	return t.to.move(name, to)
}

// newBin creates a bin with a unique name. Only the owner can access the bin, because its files may
// come from a private directory.
func newBin(root *os.Root, parent, jobID string) (string, error) {
	// A project without --mirror may not have the record directory yet.
	if err := makeRealDirectory(root, worktree.RecordDir, 0o777); err != nil {
		return "", err
	}
	if err := mirror.MakeRecordDir(root); err != nil {
		return "", err
	}
	if err := makeRealDirectory(root, parent, 0o777); err != nil {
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
	for _, dir := range []string{worktree.RecordDir, trashDir} {
		if info, err := root.Lstat(dir); err != nil || !info.IsDir() {
			return // a link could lead to the user's files
		}
	}
	bins, _ := fs.ReadDir(root.FS(), trashDir)
	for _, bin := range bins {
		stamp, _, _ := strings.Cut(bin.Name(), "-")
		if created, err := time.Parse(binTime, stamp); err == nil && now.Sub(created) > trashRetention {
			_ = root.RemoveAll(path.Join(trashDir, bin.Name()))
		}
	}
}

// trashSize returns the total size of the readable files in the trash.
func trashSize(root *os.Root) (size int64) {
	_ = filepath.Walk(filepath.Join(root.Name(), trashDir), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
		return nil
	})
	return size
}
