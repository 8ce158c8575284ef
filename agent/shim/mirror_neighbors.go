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
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/agent/spool"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

const (
	// maxSearched limits the search for a model in one directory to about 20 ms, because the job still has its GPUs.
	maxSearched = 10_000
	// fileClockLag covers the kernel's tick, by which a file's time can lag behind the clock.
	fileClockLag = 10 * time.Millisecond
)

// neighbors finds the files that appear beside a project while its job runs, which are not results.
// Its methods must run as the job's account.
type neighbors struct {
	home   samepath.Home
	dirs   []string        // on the host
	before map[string]bool // their entries at the start
	since  time.Time
	own    []string // the job's mount points
}

// listNeighbors records the entries of the project's parent, the home, and the directories between them.
func listNeighbors(project model.Mirror, home samepath.Home) *neighbors {
	n := &neighbors{home: home, before: map[string]bool{}, since: time.Now().Add(-fileClockLag), own: []string{project.Path}}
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
	name, others := n.inJob(created[0]), ""
	if len(created) > 1 {
		others = fmt.Sprintf(" (and %d more)", len(created)-1)
	}
	return fmt.Sprintf("%s%s was created outside the project, so it stays on %s; to download it: rc cp --no-clobber %s %s",
		name, others, host, textfmt.ShellWord(host+":"+created[0]), textfmt.ShellWord(filepath.Dir(name)+"/"))
}

// inJob converts a path on the host to the path that the job sees.
func (n *neighbors) inJob(path string) string {
	if n.home.Path == "" {
		return path
	}
	return samepath.Moved(path, n.home.Dir, n.home.Path)
}

// findModel returns the first entry to which a model was written while the job ran, or nil. It searches
// an older entry only if its name suggests models, because a home can have millions of files.
func (n *neighbors) findModel(host string) *model.OutsideModel {
	for _, path := range n.entries() {
		name, seen := filepath.Base(path), n.inJob(path)
		isMounted := slices.ContainsFunc(n.own, func(point string) bool { return slashpath.Within(point, seen) })
		isCandidate := !n.before[path] || checkpoint.SuggestsRuns(name)
		found := &model.OutsideModel{Path: seen, Host: host, Dir: path}
		if isCandidate && !isMounted && found.Valid() && n.hasNewModel(path) {
			return found
		}
	}
	return nil
}

func (n *neighbors) hasNewModel(root string) (found bool) {
	visited := 0
	_ = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error { // an error means no
		visited++
		switch {
		case err != nil, found, visited > maxSearched:
			return fs.SkipAll
		case e.IsDir() && checkpoint.SuggestsData(e.Name()):
			return fs.SkipDir
		case e.Type().IsRegular() && checkpoint.HasModelExtension(path):
			info, err := e.Info()
			found = err == nil && info.ModTime().After(n.since) && hasOwnFile(path)
		}
		return nil
	})
	return found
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
		n := listNeighbors(spec.Project.Mirror, home)
		for _, v := range spec.volumes() {
			n.own = append(n.own, v.Point(spec.Project.Path))
		}
		s.neighbors.Store(n)
		return nil
	})
}

// reportNeighbors appends a note about new files beside the project to the output of a finished job.
// It returns the entry among them that has a model, if any.
func (s *supervisor) reportNeighbors(writer *spool.Writer) *model.OutsideModel {
	n, spec := s.neighbors.Swap(nil), s.order.Spec
	if n == nil {
		return nil
	}
	var note string
	var found *model.OutsideModel
	err := proc.Respond("the job's home", mountTimeout, nil, func() error {
		return spec.User.Do(func() error {
			note, found = n.note(spec.Site.Host), n.findModel(spec.Site.Host)
			return nil
		})
	})
	if err != nil {
		return nil
	}
	if note != "" {
		output := &earlyOutput{writer: writer, board: s.board, terminal: spec.Stdio == model.StdioTTY}
		_, _ = io.WriteString(output, "rc: "+oneLine(note)+"\n") // never fails
	}
	return found
}
