package filecopy

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"rcd/internal/files/gitdir"
)

// Merging two repositories damages the local one even if no file is replaced: a new "shallow" file
// hides its history, and a new loose ref overrides a packed branch. A Pull of a directory or a
// pattern therefore skips every .git that exists at the destination. It downloads a new .git under
// a temporary name. Otherwise, the retry of an interrupted copy would find the incomplete .git and
// skip it.

// gitState is what a Pull knows about the repositories in an existing destination directory. Paths
// are relative to that directory. Only the goroutine that compares the file list with the
// destination may use it.
type gitState struct {
	dirs    map[string]gitPlace // cache of placeOf
	skipped []string            // the topmost skipped paths
	stages  []gitStage          // the new .git directories, parents first
	staged  map[string]string   // the temporary path of each entry in a new .git
	// enclosed means that the destination's files belong to a repository in a parent directory. A
	// new .git would hide that repository from them, so it is skipped like an existing one.
	enclosed bool
}

func newGitState(t *target) *gitState {
	g := &gitState{dirs: map[string]gitPlace{}, staged: map[string]string{}}
	if _, err := t.root.Lstat(partName(gitdir.Name, 0)); err == nil {
		return g // the existing files are from an interrupted copy, not an enclosing repository
	}
	if dir, err := t.root.Open("."); err == nil {
		names, _ := dir.Readdirnames(1) // none if it is empty
		_ = dir.Close()                 // it was only read
		g.enclosed = len(names) > 0 && gitdir.InWorkTree(t.path)
	}
	return g
}

// gitPlace describes a destination directory.
type gitPlace struct {
	inGit  bool // it is an existing .git, or inside one
	hasGit bool
}

// gitStage is a new .git directory, and the temporary name under which it is downloaded.
type gitStage struct{ temporary, final string }

// checkOutsideGit rejects a destination that is an existing .git or inside one. If to is an
// existing directory, the destination is name inside it, as in openTarget.
func checkOutsideGit(to, name string) error {
	to, err := expandHome(cmp.Or(to, "."))
	if err != nil {
		return err
	}
	if info, err := os.Stat(to); err == nil && info.IsDir() {
		to = filepath.Join(to, name)
	}
	if gitdir.Contains(to) {
		return targetError("copying to %s would change an existing .git; choose another destination, or name a single file as the source", to)
	}
	return nil
}

// avoidGit reports whether an entry must be skipped because it would change an existing .git. If
// the entry belongs to a new .git directory, avoidGit changes e.Path to its temporary path.
func (r *receiver) avoidGit(e *entry) (skip bool, _ error) {
	g := r.git
	if g == nil {
		return false, nil
	}
	listed := string(e.Path)
	dir, base := path.Dir(listed), path.Base(listed)
	dir = cmp.Or(g.staged[dir], dir)
	local := path.Join(dir, base)
	if r.changesGit(local, e.Type == typeDir) {
		if !r.placeOf(dir).inGit && !slices.Contains(g.skipped, listed) {
			g.skipped = append(g.skipped, listed)
		}
		return true, nil
	}
	if e.Type == typeLink {
		clear(g.dirs) // a new symlink can change where cached paths lead
	}
	if e.Type == typeDir && base == gitdir.Name {
		stage := gitStage{temporary: path.Join(dir, partName(base, 0)), final: local}
		if info, err := r.target.root.Lstat(stage.temporary); err == nil && !info.IsDir() {
			if err := r.target.root.Remove(stage.temporary); err != nil {
				return false, err
			}
		}
		if !slices.Contains(g.stages, stage) { // two sources can contain the same path
			g.stages = append(g.stages, stage)
		}
		local = stage.temporary
	}
	if local != listed {
		g.staged[listed], e.Path = local, []byte(local)
	}
	return false, nil
}

// changesGit reports whether writing to a path would change an existing .git. If the path is a
// symlink, its target matters only for a directory, because a file replaces the link itself.
func (r *receiver) changesGit(name string, isDir bool) bool {
	if isDir {
		return r.placeOf(name).inGit
	}
	return r.isGitOrBelow(name)
}

func (r *receiver) isGitOrBelow(name string) bool {
	parent := r.placeOf(path.Dir(name))
	if parent.inGit || !parent.hasGit {
		return parent.inGit
	}
	return gitdir.HasName(path.Base(name)) || gitdir.Is(r.target.pathOf(name))
}

func (r *receiver) placeOf(dir string) gitPlace {
	place, known := r.git.dirs[dir]
	if known {
		return place
	}
	if dir != "." {
		info, err := os.Lstat(r.target.pathOf(dir))
		isLink := err == nil && info.Mode().Type() == fs.ModeSymlink
		place.inGit = r.isGitOrBelow(dir) || (isLink && gitdir.Contains(r.target.pathOf(dir)))
	}
	_, err := r.target.root.Lstat(path.Join(dir, gitdir.Name))
	place.hasGit = err == nil || (dir == "." && r.git.enclosed)
	r.git.dirs[dir] = place
	return place
}

func (t *target) pathOf(name string) string { return filepath.Join(t.path, filepath.FromSlash(name)) }

// finishGit renames the new .git directories from their temporary names to their final ones, and
// reports the skipped ones. Call it only after all requested files have arrived.
func (r *receiver) finishGit() error {
	g := r.git
	if g == nil {
		return nil
	}
	if len(g.skipped) > 0 {
		names := printable(r.target.pathOf(g.skipped[0]))
		if more := len(g.skipped) - 1; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		r.summarize("skipped " + names + ", because a directory copy never changes or hides an existing .git")
	}
	listed := make(map[string]bool, len(g.staged))
	for name, local := range g.staged {
		listed[local] = true
		if r.names.omitted[local] {
			r.names.omitted[name] = true
		}
	}
	for _, stage := range g.stages { // an interrupted copy of another source may have left files
		if err := r.pruneDir(stage.temporary, listed); err != nil {
			return err
		}
	}
	r.old.close() // Windows cannot rename a directory while one below it is open
	r.out.close()
	for _, stage := range slices.Backward(g.stages) {
		if err := r.target.root.Rename(stage.temporary, stage.final); err != nil {
			return err
		}
	}
	return nil
}
