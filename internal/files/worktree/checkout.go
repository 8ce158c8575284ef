package worktree

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"rcd/internal/disk/durable"
)

// This file gives a checkout a random ID that git neither commits nor clones. A renamed or copied
// checkout keeps the ID, and a new clone at the same path gets another one.

const (
	// CheckoutFile stores the ID of a project outside git. No pattern can include it in an upload.
	CheckoutFile = RecordDir + "/checkout"
	// gitCheckoutFile stores the ID in a work tree's private git directory.
	gitCheckoutFile = "rc-checkout"
	// FetchRecordDir and gitFetchRecordDir store a checkout's fetch records, next to its ID.
	FetchRecordDir    = RecordDir + "/fetched"
	gitFetchRecordDir = "rc-fetched"
)

// CheckoutID returns the ID of the project in the absolute path dir, or "" if it has none yet.
func CheckoutID(dir string) (string, error) {
	// A project keeps the ID that it had before git init.
	id, err := readCheckoutID(filepath.Join(dir, CheckoutFile))
	top := workTreeOf(dir)
	if id != "" || err != nil || top == "" {
		return id, err
	}
	if id, err = readCheckoutID(filepath.Join(privateGitDir(top), gitCheckoutFile)); id == "" {
		return "", err
	}
	project, err := filepath.Rel(top, dir) // a repository can contain several projects
	return id + "/" + filepath.ToSlash(project), err
}

// FetchRecords returns the directories that can store the fetch records of the files below the
// absolute path dir. It returns one directory for each checkout ID that is stored in dir or in its
// git directory. The directories need not exist yet.
//
// The records decide which files a fetch may replace, so FetchRecords ignores symlinks, which a
// repository can contain, and another user's ID, which could be in a shared parent such as /tmp.
func FetchRecords(dir string) (stores []string) {
	add := func(idFile, store string) {
		id, err := os.Lstat(idFile)
		if err != nil || !id.Mode().IsRegular() || !isOwn(id) {
			return
		}
		if info, err := os.Lstat(store); err != nil || info.IsDir() {
			stores = append(stores, store)
		}
	}
	if info, err := os.Lstat(filepath.Join(dir, RecordDir)); err == nil && info.IsDir() {
		add(filepath.Join(dir, CheckoutFile), filepath.Join(dir, FetchRecordDir))
	}
	if hasGit(dir) && !isCopiedWorktree(dir) {
		private := privateGitDir(dir)
		add(filepath.Join(private, gitCheckoutFile), filepath.Join(private, gitFetchRecordDir))
	}
	return stores
}

// isCopiedWorktree reports whether top is a copy of a linked work tree that still exists. Both then
// use the same private git directory, which names the original.
func isCopiedWorktree(top string) bool {
	private := privateGitDir(top)
	text, err := os.ReadFile(filepath.Join(private, "gitdir"))
	if err != nil {
		return false
	}
	link := strings.TrimSpace(string(text))
	if !filepath.IsAbs(link) {
		link = filepath.Join(private, link)
	}
	original, err := os.Stat(filepath.Dir(link))
	if err != nil {
		return false
	}
	here, err := os.Stat(top)
	return err == nil && !os.SameFile(original, here)
}

// WasRenamed reports whether the checkout that was at the path old, with an inode number from Inode,
// is now at dir. The caller has compared the IDs. A copy has the same ID, but another inode number.
func WasRenamed(old string, inode uint64, dir string) bool {
	before, err := os.Stat(old)
	if err == nil {
		// The old path can lead to the new one through a symlink, or differ from it only in case.
		if now, err := os.Stat(dir); err == nil && os.SameFile(before, now) {
			return true
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	// A snapshot of a file system repeats its inode numbers, so the original must have left.
	return inode != 0 && Inode(dir) == inode && Inode(old) != inode
}

func readCheckoutID(file string) (string, error) {
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() {
		return "", nil
	}
	data, err := os.ReadFile(file)
	return strings.TrimSpace(string(data)), err
}

// MarkCheckout is CheckoutID, but first gives the project an ID if it has none. Concurrent calls
// can choose different IDs, so the caller holds a lock.
func MarkCheckout(dir string) (string, error) {
	if id, err := CheckoutID(dir); id != "" || err != nil {
		return id, err
	}
	file, err := prepareCheckoutFile(dir)
	if err == nil {
		err = durable.WriteFile(file, []byte(rand.Text()+"\n"), 0o644)
	}
	if err != nil {
		return "", fmt.Errorf("give the checkout an ID: %w", err)
	}
	return CheckoutID(dir)
}

// prepareCheckoutFile returns the file for a project's ID, and creates its directory.
func prepareCheckoutFile(dir string) (string, error) {
	if top := workTreeOf(dir); top != "" {
		return filepath.Join(privateGitDir(top), gitCheckoutFile), nil
	}
	records := filepath.Join(dir, RecordDir)
	if err := os.Mkdir(records, 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	if info, err := os.Lstat(records); err != nil || !info.IsDir() {
		return "", fmt.Errorf("%q is a file or a symbolic link; remove it", records)
	}
	ignore := filepath.Join(records, ".gitignore")
	if _, err := os.Lstat(ignore); err != nil {
		if err := os.WriteFile(ignore, []byte("*\n"), 0o666); err != nil {
			return "", err
		}
	}
	return filepath.Join(dir, CheckoutFile), nil
}
