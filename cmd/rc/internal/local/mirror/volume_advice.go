package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/files/worktree"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// This file suggests rc volume add commands for data that is too large to upload or is outside the
// project.

// VolumeHost identifies the host to suggest for a new volume.
type VolumeHost struct {
	Name  string // "" if rc volume add needs no --on
	Local bool   // the host is this machine
}

// Advisor suggests commands that create volumes. Its methods return nil if they have no advice. The
// zero value assumes a single remote host and the default size limit.
type Advisor struct {
	// Host chooses the host for the files of a job, or for local files if jobID is "".
	Host func(jobID string) VolumeHost
	// Limit returns the cluster's size limit for a project, or 0 if that is unknown.
	Limit func() int64
	// Existing returns the mount points of the default volumes of the project in root.
	Existing func(root string) []string
	// Elsewhere means that the user's working directory is unknown.
	Elsewhere bool
}

func (a Advisor) limit() int64 {
	usual, _ := model.Settings{}.BundleLimits()
	if a.Limit == nil {
		return usual
	}
	return cmp.Or(a.Limit(), usual)
}

func (a Advisor) host(jobID string) VolumeHost {
	if a.Host == nil {
		return VolumeHost{}
	}
	return a.Host(jobID)
}

// volumePlan collects the directories that should become volumes.
type volumePlan struct {
	tree     *worktree.Tree
	isOutput func(worktree.Entry) bool
	blocked  map[string]bool // directories that contain code, tracked files or a volume
	dirs     map[string]bool // true if jobs write to the directory
	existing []string        // the project's default volumes, which the job may omit
	stuck    string          // a large file that no volume can contain
}

func (a Advisor) newVolumePlan(tree *worktree.Tree, isOutput func(worktree.Entry) bool) *volumePlan {
	p := &volumePlan{tree: tree, isOutput: isOutput, blocked: map[string]bool{".": true}, dirs: map[string]bool{}}
	if a.Existing != nil {
		p.existing = a.Existing(tree.Dir)
	}
	block := func(name string) {
		for dir := path.Dir(name); !p.blocked[dir]; dir = path.Dir(dir) {
			p.blocked[dir] = true
		}
	}
	for _, e := range tree.Entries {
		tracked := e.Tracked && !worktree.IsPlaceholder(e.Path)
		newCode := !e.Ignored && isSource(e.Path) && !isOutput(e)
		if !e.Mode.IsDir() && (tracked || newCode) {
			block(e.Path)
		}
	}
	for _, name := range slices.Concat(tree.Volumes, p.existing, tree.UnsentTracked()) {
		if !worktree.IsPlaceholder(name) {
			block(name)
		}
	}
	return p
}

func noOutputs(worktree.Entry) bool { return false }

func isSource(name string) bool {
	ext := path.Ext(name)
	return slices.Contains([]string{".py", ".sh", ".ipynb", ".jl", ".R"}, ext) || slices.Contains(nativeSources, ext)
}

// dirOf returns the highest directory in name's path that can become a volume, or "". If name is
// itself a directory, it must end with a slash.
func (p *volumePlan) dirOf(name string) string {
	for _, dir := range lineage(path.Dir(name)) {
		if p.blocked[dir] {
			continue
		}
		if _, known := p.dirs[dir]; !known && (model.Volume{Path: dir, Dir: dir}).Validate() != nil {
			return ""
		}
		return dir
	}
	return ""
}

func (p *volumePlan) add(name string, written bool) {
	if dir := p.dirOf(name); dir != "" {
		p.dirs[dir] = p.dirs[dir] || written
	} else if p.stuck == "" {
		p.stuck = name
	}
}

// shrink adds directories to the plan, largest first, until the remaining files total at most limit
// bytes.
func (p *volumePlan) shrink(limit int64) {
	sizes, written := map[string]int64{}, map[string]bool{}
	var rest int64
	for _, e := range p.tree.Entries {
		dir := p.dirOf(e.Path)
		if _, chosen := p.dirs[dir]; chosen || !e.Mode.IsRegular() {
			continue
		}
		part := e.Path
		if dir != "" {
			part = dir + "/"
		}
		rest += e.Size
		sizes[part] += e.Size
		written[part] = written[part] || p.isOutput(e)
	}
	largerFirst := func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) }
	for _, part := range slices.SortedFunc(maps.Keys(sizes), largerFirst) {
		if rest <= limit {
			return
		}
		p.add(part, written[part])
		rest -= sizes[part]
	}
}

// addStep returns one step that adds volumes at paths of the project in root.
func (a Advisor) addStep(label, root string, names []string, host VolumeHost, flags func(name string) []string) suggest.Step {
	here, _ := os.Getwd() // on error, the command starts with a cd to the project
	here, _ = filepath.EvalSymlinks(here)
	worksHere := !a.Elsewhere && (here == root || hasProjectFile(here))
	var commands [][]string
	for _, name := range names {
		typed := name
		if relative, err := filepath.Rel(here, filepath.Join(root, name)); worksHere && err == nil && !path.IsAbs(name) {
			typed = filepath.ToSlash(relative)
		}
		if strings.HasPrefix(typed, "-") {
			typed = "./" + typed
		}
		args := append([]string{"rc", "volume", "add", typed}, flags(name)...)
		if host.Name != "" {
			args = append(args, "--on", host.Name)
		}
		commands = append(commands, args)
	}
	step := suggest.Sequence(label, commands...)
	if !worksHere {
		step.Dir = root
	}
	return step
}

// hasProjectFile reports whether dir, or a parent in the same repository, contains a .rc.yaml.
// Without one, rc volume add would treat dir as the project root.
func hasProjectFile(dir string) bool {
	found := false
	for at := dir; at != filepath.Dir(at); at = filepath.Dir(at) {
		found = found || contains(at, ".rc.yaml")
		if contains(at, ".git") {
			return found
		}
	}
	return contains(dir, ".rc.yaml")
}

func contains(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}

func noFlags(string) []string { return nil }

func outputsFlag(string) []string { return []string{"--outputs"} }

// ways returns the steps for a plan. rc cannot tell datasets from checkpoints, so it suggests
// both a plain volume and an output volume, the likelier one first.
func (a Advisor) ways(p *volumePlan, jobID string) []suggest.Step {
	dirs := slices.Sorted(maps.Keys(p.dirs))
	if len(dirs)+len(p.tree.Volumes) > model.MaxVolumes {
		p.stuck, dirs = cmp.Or(p.stuck, dirs[0]), nil
	}
	if len(dirs) == 0 && p.stuck == "" {
		return nil
	}
	host := a.host(jobID)
	var ways []suggest.Step
	// Adding a volume again would not help a job that omits it.
	for _, volume := range p.existing {
		inside := func(dir string) bool { return slashpath.Within(dir, volume) }
		if slices.ContainsFunc(dirs, inside) {
			ways = append(ways, suggest.Advice(fmt.Sprintf("Use the existing volume %q, which new jobs mount unless --volume or a profile omits it", volume)))
			dirs = slices.DeleteFunc(dirs, inside)
		}
	}
	if len(dirs) > 0 {
		ways = append(ways, a.directoryWays(p, dirs, host)...)
	}
	if p.stuck != "" {
		verb, example, flags := "move", "data", noFlags
		if jobID != "" {
			verb, example, flags = "write", "checkpoints", outputsFlag
		}
		for p.blocked[example] {
			example += "/large"
		}
		label := fmt.Sprintf("A volume needs a directory without code or tracked files, so %s files like %q into %s/", verb, p.stuck, example)
		if p.tree.InVolume(example) {
			return append(ways, suggest.RC(label+", which is a volume; see", "volume", "list"))
		}
		step := a.addStep(label+", then", p.tree.Dir, []string{example}, host, flags)
		step.Incomplete = true
		ways = append(ways, step)
	}
	return ways
}

// Labels of the steps that add a volume.
const (
	keepData    = "Keep data on the host"
	readInPlace = "Read it in place on this host"
)

func (a Advisor) directoryWays(p *volumePlan, dirs []string, host VolumeHost) []suggest.Step {
	root := p.tree.Dir
	anyWritten := slices.ContainsFunc(dirs, func(dir string) bool { return p.dirs[dir] })
	data := a.addStep(keepData, root, dirs, host, noFlags)
	checkpoints := a.addStep("Keep checkpoints on the host", root, dirs, host, func(dir string) []string {
		if anyWritten && !p.dirs[dir] {
			return nil
		}
		return outputsFlag(dir)
	})
	if anyWritten { // no --dir: the local directory may lack the newest checkpoint
		return []suggest.Step{checkpoints, data}
	}
	if !host.Local {
		return []suggest.Step{data, checkpoints}
	}
	inPlace := a.addStep(readInPlace, root, dirs, host, func(dir string) []string { return readOnlyDir(filepath.Join(root, dir)) })
	return []suggest.Step{inPlace, data, checkpoints}
}

func readOnlyDir(dir string) []string { return []string{"--dir", filepath.ToSlash(dir), "--ro"} }

// ForSize suggests volumes for a project that is too large for the cluster to store.
func (a Advisor) ForSize(tree *worktree.Tree) []suggest.Step {
	limit := a.limit()
	if tree.Bytes <= limit { // a full disk or the user's storage quota caused the rejection
		limit = max(tree.Bytes/2, worthAVolume)
	}
	p := a.newVolumePlan(tree, noOutputs)
	p.shrink(limit)
	return a.ways(p, "")
}

// worthAVolume is the size below which a project is probably just code.
const worthAVolume = 16 << 20

// ForResults suggests volumes for large files that a job wrote. Directories in names must end with
// a slash.
func (a Advisor) ForResults(tree *worktree.Tree, jobID string, names []string) []suggest.Step {
	p := a.newVolumePlan(tree, noOutputs)
	for _, name := range names {
		if !tree.InVolume(name) {
			p.add(name, true)
		}
	}
	return a.ways(p, jobID)
}

// ForIgnored returns how a job can receive an ignored path: through .rcignore if the path's
// directory fits, and otherwise through a volume. label introduces the command for .rcignore.
func (a Advisor) ForIgnored(tree *worktree.Tree, name, label string) []suggest.Step {
	send := []suggest.Step{SendStep(label, tree, name)}
	for _, at := range lineage(name) {
		if ways := a.ForLink(tree, at); ways != nil {
			return append(send, ways...)
		}
	}
	p := a.newVolumePlan(tree, noOutputs)
	room := a.limit() - tree.Bytes
	own := measure(tree, name)
	whole := own
	if dir := p.dirOf(own.Path); dir != "" && dir != name && !InFetchedDir(tree.Dir, name) {
		whole = measure(tree, dir)
	}
	if whole.fits(room) || room < 0 {
		return send
	}
	p.add(own.Path, false)
	if !own.fits(room) {
		return a.ways(p, "")
	}
	// The path fits but its directory does not, so suggest both options.
	lines := directoryLines(tree, name)
	if lines == nil {
		lines = []string{own.Line}
	}
	return append(a.ways(p, ""), AppendStep("Send only this path", tree.Dir, lines...))
}

// ForLink suggests volumes to replace a symlink to a directory outside the project.
func (a Advisor) ForLink(tree *worktree.Tree, name string) []suggest.Step {
	link := filepath.Join(tree.Dir, name)
	if _, err := os.Readlink(link); err != nil {
		return nil
	}
	target, _ := filepath.EvalSymlinks(link) // on error, Stat fails below
	relative, _ := filepath.Rel(tree.Dir, target)
	if info, err := os.Stat(target); err != nil || !info.IsDir() || filepath.IsLocal(relative) {
		return nil
	}
	return a.ForOutside(tree.Dir, name, target)
}

// ForOutside suggests volumes that make source available to jobs at mountPoint. source is a local
// directory outside the project at root.
func (a Advisor) ForOutside(root, mountPoint, source string) []suggest.Step {
	names, host := []string{mountPoint}, a.host("")
	label, owner := "Read it from a shared disk", VolumeHost{}
	if host.Local {
		label, owner = readInPlace, host
	}
	mount := a.addStep(label, root, names, owner, func(string) []string { return readOnlyDir(source) })
	ways := []suggest.Step{mount, a.addStep(keepData, root, names, host, noFlags)}
	if !host.Local && isPersonal(root, source) { // a shared disk is unlikely, so suggest it last
		slices.Reverse(ways)
	}
	return ways
}

// isPersonal reports whether a local directory is in the user's home or beside the project at root.
func isPersonal(root, dir string) bool {
	// After an error, home is "", which contains no absolute path.
	home, _ := os.UserHomeDir()
	return slices.ContainsFunc([]string{home, filepath.Dir(root)}, func(top string) bool { return localpath.Within(dir, top) })
}

// ForNew suggests a volume for a directory that jobs need to create outside the project at root.
func (a Advisor) ForNew(root, mountPoint string) []suggest.Step {
	return []suggest.Step{a.addStep(keepData, root, []string{mountPoint}, a.host(""), noFlags)}
}

// ForProject returns advice about project data that requires a volume, because it is too large or
// is linked from outside the project. left is the result of LeftBehind.
func (a Advisor) ForProject(tree *worktree.Tree, left []Left) (lines []suggest.Message) {
	if tree.Bytes > worthAVolume && tree.Bytes > a.limit() {
		lines = append(lines, suggest.Textf("the files exceed the limit of %s", textfmt.Size(a.limit())).With(a.ForSize(tree)...))
	}
	p := a.newVolumePlan(tree, noOutputs)
	// Total the sizes by directory, because a pattern such as *.jpg ignores a dataset file by file.
	parts := map[string]Left{}
	for _, l := range left {
		if isInstallation(tree.Dir, l.Path) || InFetchedDir(tree.Dir, l.Path) {
			continue
		}
		if ways := a.ForLink(tree, l.Path); ways != nil {
			lines = append(lines, suggest.Textf("%q links to a directory outside the project", l.Path).With(ways...))
		}
		if dir := p.dirOf(l.Path); dir != "" {
			l.Path = dir + "/"
		}
		parts[l.Path] = Left{Bytes: parts[l.Path].Bytes + l.Bytes, More: parts[l.Path].More || l.More}
	}
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		if part := parts[name]; !part.fits(worthAVolume) && !part.fits(a.limit()) {
			p.dirs, p.stuck = map[string]bool{}, ""
			p.add(name, false)
			lines = append(lines, suggest.Textf("%q is too large to send with each job", name).With(a.ways(p, "")...))
		}
	}
	return lines[:min(len(lines), model.MaxVolumes)]
}

// isInstallation reports whether a path contains packages or a tool's cache, rather than data.
func isInstallation(root, name string) bool {
	base := path.Base(name)
	if strings.HasPrefix(base, ".") || base == "node_modules" {
		return true
	}
	return worktree.EnvironmentOf(root, name) != "" || contains(filepath.Join(root, name), "CACHEDIR.TAG")
}
