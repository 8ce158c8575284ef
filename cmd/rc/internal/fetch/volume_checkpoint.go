package fetch

import (
	"cmp"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/internal/files/checkpoint"
	"rcd/internal/text/slashpath"
)

// This file determines which files belong to a downloaded checkpoint. It changes nothing on disk,
// and uses two terms:
//
//   - A file is "held" if it belongs to a downloaded checkpoint. A fetch writes or deletes a held
//     file only if the user names that checkpoint.
//   - A "unit" is a directory that the user has fetched by name, as in rc fetch JOB out/final. A
//     unit that contains weights counts as one checkpoint, including its subdirectories.

// listing is an index of a volume's listed files.
type listing struct {
	files   map[string]files.File
	weights map[string][]files.File // by directory
	// spelled returns the set of the files' spellings. It is built on demand.
	spelled func() map[spelledName]bool
}

// spelledName is equal for the names in one directory that a file system could treat as identical.
type spelledName struct{ dir, spelling string }

func spelledNameOf(name string) spelledName {
	return spelledName{path.Dir(name), fetchplan.Spelling(name)}
}

func indexOf(listed []files.File) listing {
	l := listing{files: map[string]files.File{}, weights: map[string][]files.File{}}
	for _, f := range listed {
		l.files[f.Path] = f
		if !f.Mode.IsDir() && checkpoint.IsWeights(f.Path, f.Bytes) {
			dir := path.Dir(f.Path)
			l.weights[dir] = append(l.weights[dir], f)
		}
	}
	l.spelled = sync.OnceValue(func() map[spelledName]bool {
		names := map[spelledName]bool{}
		for name := range l.files {
			names[spelledNameOf(name)] = true
		}
		return names
	})
	return l
}

// localCopy is a local file that may be part of a checkpoint: a file that rc has downloaded or
// uploaded, or the user's own weights (see addDownload). It is never a log, a plot or a metrics
// file.
type localCopy struct {
	ledger.Record
	path string
	name string // the file in the volume, which differs for a copy such as best.volume.pt
	size int64
}

// unit returns the outermost directory above the file that the user has fetched by name, or "".
func (c localCopy) unit() string {
	if c.Source.Depth == 0 {
		return ""
	}
	dir := c.name
	for range min(c.Source.Depth, strings.Count(c.name, "/")) {
		dir = path.Dir(dir)
	}
	return dir
}

// isPart reports whether a weights file is one part of a larger checkpoint, rather than a complete
// model.
func (c localCopy) isPart() bool {
	// Source.Part is not set for a shard that was fetched alone or by rc 0.9, so check the file
	// name too.
	return c.Source.Part || checkpoint.ShardSet(c.name) != ""
}

// downloads describes the local files in the directories that this fetch has listed in the volume.
type downloads struct {
	weights  map[string][]localCopy // the downloaded weights, by directory
	units    map[string]bool        // the named directories that contain downloaded weights
	orphaned map[string]bool        // the units for which the volume has no weights
	unlisted []localCopy            // the local files that are missing from the volume's listing
}

// findDownloads sets t.saved from the local directory and the ledger.
func (t *volumeTransfer) findDownloads() {
	t.saved = downloads{weights: map[string][]localCopy{}, units: map[string]bool{}}
	parts, above := t.volume.parts(), map[string]bool{}
	for part := range parts {
		for dir := path.Dir(part); dir != "."; dir = path.Dir(dir) {
			above[dir] = true
		}
	}
	var walk func(dir string, covered bool)
	walk = func(dir string, covered bool) {
		// Ignore errors, because a fetch cannot replace unreadable files either.
		entries, _ := os.ReadDir(t.to.Absolute(dir))
		for _, e := range entries {
			name := path.Join(dir, e.Name())
			if !e.IsDir() {
				t.addDownload(name, covered || parts[name] || t.namedWeights[dir])
			} else if covered || parts[name] || above[name] {
				walk(name, covered || parts[name])
			}
		}
	}
	walk(t.volume.Path, parts[t.volume.Path])
	t.saved.orphaned = t.findOrphanedUnits(slices.Collect(maps.Keys(parts)))
}

// findOrphanedUnits returns the units for which the volume contains no weights, even in a
// subdirectory. Only units at or below parts, the paths that this fetch has listed, can qualify.
func (t *volumeTransfer) findOrphanedUnits(parts []string) map[string]bool {
	orphaned := map[string]bool{}
	for unit := range t.saved.units {
		orphaned[unit] = slashpath.WithinAny(unit, parts)
	}
	hasWeights := slices.Collect(maps.Keys(t.listed.weights))
	for dir, saved := range t.saved.weights {
		if slices.ContainsFunc(saved, t.isListed) {
			hasWeights = append(hasWeights, dir)
		}
	}
	for _, dir := range hasWeights {
		for ; dir != "."; dir = path.Dir(dir) {
			delete(orphaned, dir)
		}
	}
	return orphaned
}

func (t *volumeTransfer) isListed(c localCopy) bool { return t.listed.files[c.name].Path != "" }

// addDownload adds a local file to t.saved if rc has transferred it. It also adds the user's own
// weights if the volume has weights in the same directory. covered means that the listing would
// include the file if the volume had it.
func (t *volumeTransfer) addDownload(local string, covered bool) {
	c := localCopy{Record: t.ledger.Get(t.to.Absolute(local)), path: local, name: local}
	if name, err := strconv.Unquote(c.Source.Name); err == nil {
		c.name = name
	}
	remote, listed := t.listed.files[c.name]
	isOwn := c.Record == (ledger.Record{})
	if (isOwn && len(t.listed.weights[path.Dir(c.name)]) == 0) || checkpoint.IsReport(c.name) {
		return
	}
	info, err := os.Lstat(t.to.Absolute(local))
	if err != nil {
		return
	}
	c.size = info.Size()
	if isOwn && !checkpoint.IsWeights(c.name, c.size) {
		return
	}
	if covered && !listed {
		t.saved.unlisted = append(t.saved.unlisted, c)
	}
	// Small weights are usually updated automatically. That stops once the volume's version is
	// large, so the local copy then counts as a downloaded checkpoint.
	staysBehind := checkpoint.HasModelExtension(c.name) && remote.Bytes > smallFile
	if isOwn || t.isBackup(local, c.size) || staysBehind {
		dir := path.Dir(c.name)
		t.saved.weights[dir] = append(t.saved.weights[dir], c)
		if unit := c.unit(); unit != "" {
			t.saved.units[unit] = true
		}
	}
}

// holder returns the top directory of the downloaded checkpoint that dir belongs to, or "".
// Subdirectories of a unit normally belong to the unit. The exception is a subdirectory whose
// weights exist only in the volume, such as a newer checkpoint-500, which is a separate checkpoint.
func (t *volumeTransfer) holder(dir string) (found string) {
	if len(t.saved.weights[dir]) > 0 {
		found = dir
	}
	for ; len(t.saved.units) > 0 && dir != "."; dir = path.Dir(dir) {
		isOtherCheckpoint := len(t.listed.weights[dir]) > 0 && len(t.saved.weights[dir]) == 0
		if t.saved.units[dir] {
			found = dir
		} else if isOtherCheckpoint && found == "" {
			return ""
		}
	}
	return found
}

// isIndependent reports whether a file is updated automatically even if it is next to downloaded
// weights.
func (t *volumeTransfer) isIndependent(name string) bool {
	return checkpoint.IsReport(name) || (t.ledger.Get(t.to.Absolute(name)).Source.Live && t.to.Exists(name))
}

// isHeld reports whether a file's path belongs to a downloaded checkpoint.
func (t *volumeTransfer) isHeld(name string) bool {
	return t.holder(path.Dir(name)) != "" && !t.isIndependent(name)
}

// hasNoSuccessor reports whether dir belongs to a downloaded checkpoint, and the volume contains no
// weights to replace that checkpoint's. This happens when a new run has written only its
// configuration so far, which must not overwrite the configuration of the downloaded weights.
func (t *volumeTransfer) hasNoSuccessor(dir string) bool {
	if t.saved.orphaned[t.holder(dir)] {
		return true
	}
	saved := t.saved.weights[dir]
	return len(saved) > 0 && len(t.listed.weights[dir]) == 0 && !slices.ContainsFunc(saved, t.isListed)
}

// isRequested reports whether the user has requested a file by naming it, a directory above it, or
// the weights beside it. Naming a directory does not request the files of a checkpoint whose
// weights the volume cannot replace; see hasNoSuccessor. isRequested implements transfer.isNamed.
func (t *volumeTransfer) isRequested(name string) bool {
	if t.volume.named[name] != nil || t.neighbors[name] {
		return true
	}
	if len(t.volume.namesFor(name)) == 0 {
		return false
	}
	return !t.hasNoSuccessor(path.Dir(name)) || t.isIndependent(name)
}

// findNamedWeights returns the directories of the weights files that the user has named directly,
// rather than through a directory.
func (s volumeScope) findNamedWeights(l listing) map[string]bool {
	dirs := map[string]bool{}
	for name := range s.named {
		if f, found := l.files[name]; found && !f.Mode.IsDir() && checkpoint.IsWeights(name, f.Bytes) {
			dirs[path.Dir(name)] = true
		}
	}
	return dirs
}

// addNeighbors fills t.neighbors with the other files of each checkpoint whose weights the user has
// named. To find those files, open has listed whole directories. addNeighbors therefore returns the
// listing without the extra files, which are neither requested nor neighbors.
func (t *volumeTransfer) addNeighbors(listed []files.File) []files.File {
	parts := t.volume.parts()
	return slices.DeleteFunc(slices.Clone(listed), func(f files.File) bool {
		if f.Mode.IsDir() {
			return false
		}
		if t.namedWeights[path.Dir(f.Path)] && t.isNeighbor(f) {
			t.neighbors[f.Path] = true
			return false
		}
		for name := f.Path; name != "."; name = path.Dir(name) {
			if parts[name] {
				return false
			}
		}
		return true
	})
}

// isNeighbor reports whether a file is part of the same checkpoint as the named weights beside it.
func (t *volumeTransfer) isNeighbor(f files.File) bool {
	saved := t.saved.weights[path.Dir(f.Path)]
	at := slices.IndexFunc(saved, func(c localCopy) bool { return c.name == f.Path })
	switch {
	case checkpoint.IsReport(f.Path):
		return false
	case t.isSiblingShard(f.Path):
		return true
	case at < 0:
		return f.Bytes <= smallFile
	case saved[at].unit() != "": // the shards of a named directory change together
		return true
	}
	return saved[at].Source.Part && max(f.Bytes, saved[at].size) <= smallFile
}

// isSiblingShard reports whether name is a model shard, and the user has named any shard of that
// model in this fetch.
func (t *volumeTransfer) isSiblingShard(name string) bool {
	set := checkpoint.ShardSet(name)
	if set == "" {
		return false
	}
	for named := range t.volume.named {
		if _, listed := t.listed.files[named]; listed && checkpoint.ShardSet(named) == set {
			return true
		}
	}
	return false
}

// groupOf returns the directory that identifies a file's group. The checkpoint files in a group
// must be replaced together. The directory is the outermost one above the file that the user has
// named or, if there is none, the file's parent.
func (t *volumeTransfer) groupOf(name string) string {
	return cmp.Or(t.volume.unitOf(name), path.Dir(name))
}

// findCheckpoints returns the results that are checkpoint files, keyed by groupOf. The results in
// each group must be installed together.
func (t *volumeTransfer) findCheckpoints() map[string][]*result {
	groups, checkpoints := map[string][]*result{}, map[string]bool{}
	for _, r := range t.results {
		if r.Mode.IsDir() || r.follows || t.isIndependent(r.name) {
			continue
		}
		group := t.groupOf(r.name)
		groups[group] = append(groups[group], r)
		// wasNamed covers a small model with an unknown extension. The only sign that such a file
		// is a model is that the user once fetched it by name.
		if checkpoint.IsWeights(r.name, r.Bytes) || t.isHeld(r.name) || t.wasNamed(r, r.earlier) {
			checkpoints[group] = true
		}
	}
	for group := range groups {
		if !checkpoints[group] {
			delete(groups, group)
		}
	}
	return groups
}

// dropNewlyHeld discards the automatic downloads that would change a checkpoint which a concurrent
// fetch has installed since this fetch selected its files.
func (t *volumeTransfer) dropNewlyHeld() {
	t.results = slices.DeleteFunc(t.results, func(r *result) bool {
		if r.Mode.IsDir() || r.follows || r.state == fetchplan.Present || t.isNamed(r.name) || !t.isHeld(r.name) {
			return false
		}
		t.omitted = append(t.omitted, r)
		return true
	})
}

// findRemains returns the unedited files of old checkpoints that the new versions no longer
// include, such as surplus shards. written contains the directories and groups (see groupOf) that
// are about to change.
func (t *volumeTransfer) findRemains(written map[string]bool) (remains []localCopy) {
	leaving := map[string]bool{}
	for _, c := range t.saved.unlisted {
		dir := path.Dir(c.name)
		isCovered := len(t.volume.namesFor(dir)) > 0 || t.isSiblingShard(c.name)
		isReplaced := written[dir] && c.isPart() && isCovered && !t.hasNoSuccessor(dir)
		if isReplaced && t.isBackup(c.path, c.size) && t.isRemovable(c) {
			remains, leaving[c.path] = append(remains, c), true
		}
	}
	stays := func(weights localCopy) bool {
		_, listed := t.listed.files[weights.name]
		isUpdated := listed && t.isNamed(weights.name)
		return !isUpdated && !leaving[weights.path]
	}
	for _, c := range t.saved.unlisted {
		dir := path.Dir(c.name)
		isListed := dir == t.volume.Path || t.listed.files[dir].Mode.IsDir()
		if !isListed || !written[t.groupOf(c.name)] || !t.isHeld(c.name) || t.isBackup(c.path, c.size) {
			continue
		}
		// Keep the file if old weights remain in its directory, because they may need it.
		if !slices.ContainsFunc(t.saved.weights[dir], stays) && t.isRemovable(c) {
			remains = append(remains, c)
		}
	}
	return remains
}

// isRemovable reports whether a local file that is missing from the volume's listing may be
// removed. It must be a download that the user has not edited, and the volume must no longer
// contain it.
func (t *volumeTransfer) isRemovable(c localCopy) bool {
	if c.Original || c.At.After(t.listedAt) || fetchplan.IsGitignore(c.path) || t.hasOtherSpelling(c.name) {
		return false
	}
	return c.Contents != "" && t.observe(c.path).Contents == c.Contents
}

// hasOtherSpelling reports whether the listing contains a name that a file system could treat as
// identical to name, such as Model.pt for model.pt.
func (t *volumeTransfer) hasOtherSpelling(name string) bool {
	return t.listed.spelled()[spelledNameOf(name)]
}

// namesToUpdate returns the paths to fetch in order to update a local file together with its
// checkpoint. It returns nil if the volume has no replacement for that checkpoint's weights.
func (t *volumeTransfer) namesToUpdate(name string) (names []string) {
	dir := path.Dir(name)
	switch holder := t.holder(dir); {
	case !t.isHeld(name):
		return []string{name}
	case t.hasNoSuccessor(dir):
		return nil
	case t.saved.units[holder]:
		return []string{holder}
	}
	// Suggest the weights files rather than their directory where possible, because fetching the
	// directory could download many other checkpoints.
	for _, c := range t.saved.weights[dir] {
		if _, listed := t.listed.files[c.name]; listed {
			names = append(names, c.name)
		} else if c.isPart() {
			return []string{dir}
		}
	}
	if names == nil {
		return []string{slices.MaxFunc(t.listed.weights[dir], func(a, b files.File) int { return a.Modified.Compare(b.Modified) }).Path}
	}
	return slices.Compact(names)
}
