package project

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
)

// FileName is the name of the file.
const FileName = ".rc.yaml"

// misnamed are names that people and editors give the file by mistake.
var misnamed = []string{".rc.yml", FileName + ".txt", FileName + ".rtf"}

// location is the result of a search. Its paths are absolute, and its directories contain no links.
type location struct {
	start string // where the search began
	root  string // of the repository; start outside of one
	path  string // of the file; "" if there is none
	near  string // a file with one of the misnamed names, if path is ""
}

// find looks for the file from dir up to the root of its repository.
func find(dir string) (*location, error) {
	start, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	at := &location{start: start, root: localpath.Repository(start)}
	for dir := start; ; dir = filepath.Dir(dir) {
		if path := filepath.Join(dir, FileName); localpath.Exists(path) {
			at.path = path
			return at, nil
		}
		for _, name := range misnamed {
			if path := filepath.Join(dir, name); at.near == "" && localpath.Exists(path) {
				at.near = path
			}
		}
		if dir == at.root {
			return at, nil
		}
	}
}

// HasDefaults reports whether a .rc.yaml applies to dir. A file that only lists volumes, as created
// by rc volume add, does not count, because rc init can still extend it.
func HasDefaults(dir string) bool {
	at, err := find(dir)
	if err != nil || at.path == "" {
		return false
	}
	volumes, _ := (&Place{dir: filepath.Dir(at.path)}).addedVolumes()
	return volumes == ""
}

// read returns the bytes of the file.
func (at *location) read() ([]byte, error) {
	target, err := at.resolve(FileName)
	if err != nil {
		return nil, err
	}
	for _, path := range slices.Compact([]string{at.path, target}) {
		if own, err := belongsToUser(path); err != nil {
			return nil, withoutPath(err)
		} else if !own {
			return nil, errors.New("belongs to another user")
		}
	}
	if err := checkRegular(target); err != nil {
		return nil, err
	}
	file, err := os.Open(target)
	if err != nil {
		return nil, withoutPath(err)
	}
	defer func() { _ = file.Close() }() // it was only read
	data, err := textfile.ReadAll(file, yamlconf.MaxSize)
	if errors.As(err, new(textfile.SizeError)) {
		return nil, fmt.Errorf("has more than %d MiB", yamlconf.MaxSize>>20)
	}
	return data, withoutPath(err)
}

// resolve returns the absolute path, without links, of a name that is relative to the file. Errors are the
// rest of a sentence that begins with the name.
func (at *location) resolve(name string) (string, error) {
	outside := errors.New("is outside of the repository")
	if !localpath.Exists(filepath.Join(at.root, ".git")) {
		outside = errors.New("is outside the directory that contains this file, and there is no enclosing repository")
	}
	path := filepath.Join(filepath.Dir(at.path), filepath.FromSlash(name))
	if _, inside := localpath.Below(at.root, path); !inside {
		return "", outside
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", withoutPath(err)
	}
	rest, inside := localpath.Below(at.root, path)
	if !inside {
		return "", fmt.Errorf("follows a symbolic link and %w", outside)
	}
	// The configuration of git can have a token. macOS and Windows ignore the case of names.
	if slices.Contains(strings.Split(strings.ToLower(rest), "/"), ".git") {
		return "", errors.New("is in .git")
	}
	return path, nil
}

// checkRegular refuses a directory, and a pipe, for which rc would wait forever.
func checkRegular(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return errors.New("is not a regular file")
	}
	return withoutPath(err)
}

// withoutPath returns an error of the file system as the rest of a sentence, or nil.
func withoutPath(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("does not exist")
	}
	return fmt.Errorf("cannot be read: %w", err)
}
