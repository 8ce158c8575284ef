package filecopy

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/disk/room"
	"rcd/internal/text/slashpath"
)

// ConfinedCommand is the rcd subcommand that serves a download-only copy of a job's files. Its
// arguments are the group that owns the host, followed by the job's directories.
const ConfinedCommand = "copy-confined"

// ServeConfined is like Serve, but rejects uploads and sends only files inside dirs. group appears
// in error messages.
func ServeConfined(ctx context.Context, conn io.ReadWriteCloser, group string, dirs []string) error {
	return serve(ctx, conn, confine(hostFiles(), group, dirs), deletion(room.DeletedFromEnv()))
}

// confinedFiles is a fileSystem restricted to a set of directories. It checks client-supplied paths
// and link targets. All other paths are below a checked path, where os.Root confines them.
//
// Replacing a link after the check could escape the directories, but that requires a process on the
// host, which could already read the same files.
type confinedFiles struct {
	fileSystem
	group string
	dirs  []string // absolute and without links
}

// confine restricts files to dirs. It ignores the root directory, which would expose every file.
func confine(files fileSystem, group string, dirs []string) *confinedFiles {
	c := &confinedFiles{fileSystem: files, group: group}
	for _, dir := range dirs {
		if path := resolved(dir); filepath.IsAbs(path) && path != filepath.Dir(path) {
			c.dirs = append(c.dirs, path)
		}
	}
	return c
}

// resolved returns the absolute path of name, with links resolved in the part that exists. It
// returns "" if that path and name refer to different files, which can happen with links in /proc
// or when the expanded path is too long.
func resolved(name string) string {
	path := withoutLinks(name)
	if info, err := os.Stat(name); err == nil {
		if found, err := os.Lstat(path); err != nil || !os.SameFile(info, found) {
			return ""
		}
	}
	return path
}

func withoutLinks(name string) string {
	if !filepath.IsAbs(name) {
		cwd, err := os.Getwd()
		if err != nil {
			return ""
		}
		name = cwd + "/" + name // Join would resolve .. before links
	}
	for end := len(name); end > 0; end = strings.LastIndexByte(name[:end], '/') {
		if path, err := filepath.EvalSymlinks(name[:end]); err == nil {
			return filepath.Join(path, name[end:])
		}
	}
	return filepath.Clean(name)
}

// has reports whether name resolves to a path inside an allowed directory.
func (c *confinedFiles) has(name string) bool {
	path := resolved(name)
	return slices.ContainsFunc(c.dirs, func(dir string) bool { return slashpath.Within(path, dir) })
}

// hasEntry is like has, but also accepts a link in an allowed directory that points outside.
func (c *confinedFiles) hasEntry(name string) bool {
	dir, last := filepath.Split(name)
	if last != "" && last != ".." && c.has(dir) {
		return true
	}
	return c.has(name)
}

// leadsIn reports whether name is an allowed directory or one of its ancestors. Expanding an
// absolute pattern requires an lstat of each ancestor.
func (c *confinedFiles) leadsIn(name string) bool {
	path := resolved(name)
	return path != "" && slices.ContainsFunc(c.dirs, func(dir string) bool { return slashpath.Within(dir, path) })
}

func (c *confinedFiles) refusal(what string) error {
	return &userError{fmt.Sprintf("%s, because the host belongs to group %s, which does not allow guests; ask a member, see: rc group", what, c.group), nil}
}

func (c *confinedFiles) noUpload() error {
	return c.refusal("you can only download the files of your job")
}

func (c *confinedFiles) outside(name string) error {
	return c.refusal(name + " is outside your job's directory and cannot be copied")
}

func (c *confinedFiles) stat(name string) (fs.FileInfo, error) {
	if !c.has(name) {
		return nil, c.outside(name)
	}
	return c.fileSystem.stat(name)
}

func (c *confinedFiles) lstat(name string) (fs.FileInfo, error) {
	if !c.hasEntry(name) && !c.leadsIn(name) {
		return nil, c.outside(name)
	}
	return c.fileSystem.lstat(name)
}

func (c *confinedFiles) readLink(name string) (string, error) {
	if !c.hasEntry(name) {
		return "", c.outside(name)
	}
	return c.fileSystem.readLink(name)
}

func (c *confinedFiles) readDir(name string) ([]fs.DirEntry, error) {
	if !c.has(name) {
		return nil, c.outside(name)
	}
	return c.fileSystem.readDir(name)
}
