package slurm

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
)

// Install creates the links with Names in a directory, all or none, and keeps those that exist. program is the name by
// which rc was started, and searchPath the value of PATH. It returns what it has done, and notes for the user.
func Install(dir, program, searchPath string) (done string, notes []string, err error) {
	if dir == "" {
		return "", nil, errors.New("the directory name is empty; specify a directory in your PATH, such as ~/.local/bin")
	}
	target, err := stablePath(program)
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return "", nil, fmt.Errorf("find the paths for the links: %w", err)
	}
	var missing, taken []string
	for _, name := range Names {
		link := filepath.Join(dir, programFile(name))
		if _, err := os.Lstat(link); err != nil {
			missing = append(missing, link)
		} else if !isSameFile(link, target) {
			taken = append(taken, name)
		}
	}
	if taken != nil {
		return "", nil, fmt.Errorf("%s already contains %s, not linked to this rc; remove these files, or choose another directory",
			dir, strings.Join(taken, ", "))
	}
	if err := createLinks(dir, missing, target); err != nil {
		advice := "choose a directory that you can write to"
		if runtime.GOOS == "windows" {
			advice += ", and turn on Developer Mode for symbolic links"
		}
		return "", nil, fmt.Errorf("no links were created: %w; %s", err, advice)
	}
	return fmt.Sprintf("%s in %s are links to %s", strings.Join(Names, ", "), dir, target), pathNotes(dir, target, searchPath), nil
}

// stablePath returns the path of this program without resolving links. Package managers replace the file behind a
// link at an upgrade, and keep the link.
func stablePath(program string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	for _, name := range []string{"rc", program} {
		if path, err := exec.LookPath(name); err == nil && isSameFile(path, self) {
			return filepath.Abs(path)
		}
	}
	return self, nil
}

// createLinks creates a directory and links in it. After an error, it removes what it has created.
func createLinks(dir string, links []string, target string) (err error) {
	var created []string // children before their parents
	defer func() {
		if err != nil {
			for _, path := range created {
				_ = os.Remove(path) // the first error is the cause
			}
		}
	}()
	for path := dir; path != filepath.Dir(path); path = filepath.Dir(path) {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			created = append(created, path)
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, link := range links {
		if err := os.Symlink(target, link); err != nil {
			return err
		}
		created = slices.Insert(created, 0, link)
	}
	return nil
}

// pathNotes returns why a shell with a PATH would not run the links in a directory.
func pathNotes(dir, target, searchPath string) (notes []string) {
	dirs := filepath.SplitList(searchPath)
	at := slices.IndexFunc(dirs, func(d string) bool { return isSameFile(d, dir) })
	if at < 0 {
		step := "add it"
		if runtime.GOOS != "windows" {
			step += fmt.Sprintf(` with: export PATH=%s:"$PATH"`, textfmt.ShellWord(dir))
		}
		return []string{fmt.Sprintf("%s is not in PATH; %s", dir, step)}
	}
	for _, earlier := range dirs[:at] {
		others := slices.DeleteFunc(slices.Clone(Names), func(name string) bool {
			path := filepath.Join(earlier, programFile(name))
			_, err := exec.LookPath(path)
			return err != nil || isSameFile(path, target)
		})
		if len(others) > 0 {
			notes = append(notes, fmt.Sprintf("%s comes first in PATH, and has another %s; to use the links, move %s before it",
				earlier, strings.Join(others, ", "), dir))
		}
	}
	return notes
}

// programFile returns the file name of a program.
func programFile(name string) string {
	if runtime.GOOS == "windows" {
		return name + ".exe"
	}
	return name
}

// isSameFile reports whether two paths lead to one file that exists.
func isSameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
