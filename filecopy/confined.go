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

	"rcd/internal/room"
)

// ConfinedCommand is the command of rcd for a copy that can only download the files of a job. Its arguments are
// the group that owns the host, and the directories of the job.
const ConfinedCommand = "copy-confined"

// ServeConfined is Serve that accepts no Push, and sends only what is in dirs. group is for messages.
func ServeConfined(ctx context.Context, conn io.ReadWriteCloser, group string, dirs []string) error {
	return serve(ctx, conn, confine(hostFiles(), group, dirs), deletion(room.DeletedFromEnv()))
}

// confinedFiles is a fileSystem that has only what is in some directories. It checks the names that a client
// sends, and the targets of links. All other paths are below one of these, where os.Root confines them.
//
// A link that is replaced after its check could lead out. That needs a process on the host, which can read the
// same files by itself.
type confinedFiles struct {
	fileSystem
	group string
	dirs  []string // absolute and without links
}

// confine limits files to dirs. The root directory does not count, because it has the files of everyone.
func confine(files fileSystem, group string, dirs []string) *confinedFiles {
	c := &confinedFiles{fileSystem: files, group: group}
	for _, dir := range dirs {
		if path := resolved(dir); filepath.IsAbs(path) && path != filepath.Dir(path) {
			c.dirs = append(c.dirs, path)
		}
	}
	return c
}

// resolved returns the absolute path of a name without links, as far as it exists. It returns "" if the name
// leads to another file than that path, as through links in /proc, or links whose targets are too long together.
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

func isIn(path, dir string) bool {
	return path == dir || strings.HasPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

// has reports whether what a name leads to is in one of the directories.
func (c *confinedFiles) has(name string) bool {
	path := resolved(name)
	return slices.ContainsFunc(c.dirs, func(dir string) bool { return isIn(path, dir) })
}

// hasEntry is has without following a link at the end of the name.
func (c *confinedFiles) hasEntry(name string) bool {
	dir, last := filepath.Split(name)
	if last != "" && last != ".." && c.has(dir) {
		return true
	}
	return c.has(name)
}

// leadsIn reports whether a name is a parent of one of the directories. An absolute pattern passes through these.
func (c *confinedFiles) leadsIn(name string) bool {
	path := resolved(name)
	return path != "" && slices.ContainsFunc(c.dirs, func(dir string) bool { return isIn(dir, path) })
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
