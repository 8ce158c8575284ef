package shim

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/agent/spool"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// neighbors finds the files that appear beside a project while its job runs, which are not results.
// Its methods must run as the job's account.
type neighbors struct {
	home   samepath.Home
	dirs   []string        // on the host
	before map[string]bool // their entries at the start
}

// listNeighbors records the entries of the project's parent, the home, and the directories between them.
func listNeighbors(project model.Mirror, home samepath.Home) *neighbors {
	n := &neighbors{home: home, before: map[string]bool{}}
	if _, err := os.Stat(filepath.Join(project.Path, ".rc")); err == nil && home.Path == "" {
		return n // the host shares the submitter's file system
	}
	seen := []string{filepath.Dir(project.Path)}
	for dir := filepath.Dir(seen[0]); dir != filepath.Dir(dir) && slashpath.Within(dir, project.Home); dir = filepath.Dir(dir) {
		seen = append(seen, dir)
	}
	for _, dir := range slices.Compact(append(seen, project.Home)) {
		if home.Path != "" {
			dir = samepath.Moved(dir, home.Path, home.Dir)
		}
		if info, err := os.Stat(dir); err == nil && info.Mode()&0o002 != 0 {
			continue // many programs write to directories such as /tmp
		}
		n.dirs = append(n.dirs, dir)
	}
	for _, path := range n.entries() {
		n.before[path] = true
	}
	return n
}

// entries omits hidden files, which are mostly caches and settings.
func (n *neighbors) entries() (paths []string) {
	for _, dir := range n.dirs {
		if unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK, unix.AT_EACCESS) != nil {
			continue
		}
		entries, _ := os.ReadDir(dir) // only a note depends on it
		for _, e := range entries {
			if !strings.HasPrefix(e.Name(), ".") && e.Name() != volumedir.Parent {
				paths = append(paths, filepath.Join(dir, e.Name()))
			}
		}
	}
	return paths
}

// note returns a line about the new entries, or "".
func (n *neighbors) note(host string) string {
	created := slices.DeleteFunc(n.entries(), func(path string) bool {
		return n.before[path] || slices.Contains(n.dirs, path) || !hasOwnFile(path)
	})
	if len(created) == 0 {
		return ""
	}
	name, others := created[0], ""
	if n.home.Path != "" {
		name = samepath.Moved(name, n.home.Dir, n.home.Path)
	}
	if len(created) > 1 {
		others = fmt.Sprintf(" (and %d more)", len(created)-1)
	}
	return fmt.Sprintf("%s%s was created outside the project, so it stays on %s; to download it: rc cp --no-clobber %s %s",
		name, others, host, textfmt.ShellWord(host+":"+created[0]), textfmt.ShellWord(filepath.Dir(name)+"/"))
}

// hasOwnFile reports whether the first file at or below path belongs to the account. Mount points have no files.
func hasOwnFile(path string) (own bool) {
	_ = filepath.WalkDir(path, func(_ string, e fs.DirEntry, err error) error { // an error means no
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		own = err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == unix.Geteuid()
		return fs.SkipAll
	})
	return own
}

// recordNeighbors must be called before the job's program starts.
func (s *supervisor) recordNeighbors(home samepath.Home) {
	spec := s.order.Spec
	if !spec.wantsHome() || spec.Project.Inherited {
		return
	}
	_ = spec.User.Do(func() error { // only a note depends on it
		s.neighbors.Store(listNeighbors(spec.Project.Mirror, home))
		return nil
	})
}

// reportNeighbors appends a note about new files beside the project to the output of a finished job.
func (s *supervisor) reportNeighbors(writer *spool.Writer) {
	n, spec := s.neighbors.Swap(nil), s.order.Spec
	if n == nil {
		return
	}
	var note string
	err := proc.Respond("the job's home", mountTimeout, nil, func() error {
		return spec.User.Do(func() error {
			note = n.note(spec.Site.Host)
			return nil
		})
	})
	if err == nil && note != "" {
		output := &earlyOutput{writer: writer, board: s.board, terminal: spec.Stdio == model.StdioTTY}
		_, _ = io.WriteString(output, "rc: "+oneLine(note)+"\n") // never fails
	}
}
