package worktree

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// This file hides marked directories from git through .git/info/exclude. A .gitignore inside the
// directory would collide with the job's own, and would still apply after a rename or a copy.

// excludeComment precedes each pattern that rc adds.
const excludeComment = "# job results, fetched by rc\n"

// excludeFile returns the path of info/exclude for the work tree at top.
func excludeFile(top string) string {
	follow := func(from, to string) string {
		if to = strings.TrimSpace(to); filepath.IsAbs(to) {
			return to
		}
		return filepath.Join(from, to)
	}
	dir := filepath.Join(top, gitDir)
	if link, err := os.ReadFile(dir); err == nil { // a submodule or a linked work tree
		dir = follow(top, strings.TrimPrefix(string(link), "gitdir:"))
	}
	if common, err := os.ReadFile(filepath.Join(dir, "commondir")); err == nil {
		dir = follow(dir, string(common))
	}
	return filepath.Join(dir, "info", "exclude")
}

// hideFromGit makes the enclosing repository, if there is one, ignore a directory.
func hideFromGit(dir string) error {
	dir, err := absolute(dir)
	if err != nil {
		return err
	}
	top := workTreeOf(filepath.Dir(dir))
	if top == "" {
		return nil
	}
	name, err := filepath.Rel(top, dir)
	if err != nil {
		return err
	}
	file := excludeFile(top)
	entry := "\n" + excludeComment + Pattern(filepath.ToSlash(name)) + "/\n"
	if data, err := readPatterns(file); err != nil || strings.Contains(string(data), entry) {
		return err
	}
	_ = os.Mkdir(filepath.Dir(file), 0o777) // it usually exists
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return err
	}
	_, err = f.WriteString(entry)
	return errors.Join(err, f.Close())
}

// revealUnmarked undoes hideFromGit for directories whose mark was deleted, in the repository that
// contains the absolute path dir. It comments out each pattern in place, so that a concurrent reader
// never misses the user's own patterns. On failure, the directory just stays ignored.
func revealUnmarked(dir string) {
	top := workTreeOf(dir)
	if top == "" {
		return
	}
	file := excludeFile(top)
	data, _ := readPatterns(file)
	for rest := string(data); strings.Contains(rest, excludeComment+"/"); {
		_, rest, _ = strings.Cut(rest, excludeComment+"/")
		pattern, _, _ := strings.Cut(rest, "\n")
		hidden := filepath.Join(top, strings.NewReplacer(`\`, "", "[*]", "*").Replace(pattern))
		// A missing directory may belong to another work tree, which shares the file.
		if _, err := os.Lstat(hidden); err != nil || !hasFetchedName(hidden) || IsFetched(hidden) {
			continue
		}
		if f, err := os.OpenFile(file, os.O_WRONLY, 0); err == nil {
			_, _ = f.WriteAt([]byte("#"), int64(len(data)-len(rest)-len("/")))
			_ = f.Close()
		}
	}
}
