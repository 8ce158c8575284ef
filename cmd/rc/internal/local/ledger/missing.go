package ledger

import (
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	"rcd/filecopy"
	"rcd/internal/files/checkpoint"
)

// Automatic fetches skip large files, so a local directory often contains a checkpoint's small
// files without its weights. Fetches record which weights a volume contains. With those records,
// rc volume add can recognize an incomplete local checkpoint and avoid uploading it, even after the
// original volume is lost.

// WeightsKey returns the ledger key for the weights at name, a path in the volume whose local
// directory is mountPoint. Slashes in name are escaped, so that all of a volume's keys are stored
// in one ledger file.
func WeightsKey(mountPoint, name string) string {
	return "weights " + mountPoint + string(filepath.Separator) + url.PathEscape(name)
}

// namesBeside returns all saved records in the ledger file that key belongs to, indexed by the last
// element of their keys.
func (l *Ledger) namesBeside(key string) map[string]Record {
	dir, _ := filepath.Split(key)
	all := map[string]Record{}
	for quoted, r := range l.read(dir) {
		if name, err := strconv.Unquote(quoted); err == nil {
			all[name] = r
		}
	}
	return all
}

// ListedWeights returns the sizes of the weights that fetches have seen, by path in the volume.
func (l *Ledger) ListedWeights(mountPoint string) map[string]int64 {
	sizes := map[string]int64{}
	for escaped, r := range l.namesBeside(WeightsKey(mountPoint, "")) {
		if name, err := url.PathUnescape(escaped); err == nil {
			sizes[name] = r.Size
		}
	}
	return sizes
}

// Incomplete describes the checkpoints in a volume's local directory that lack some or all of their
// weights. The paths are sorted, and relative to that directory.
type Incomplete struct {
	// Omitted lists the directories that lack their weights. Only the logs, plots and metrics in
	// them are uploaded.
	Omitted []string
	// Missing lists the absent weights in directories that are uploaded anyway, because they
	// contain other weights.
	Missing []string
}

// OmitIncomplete edits tree, which is about to be uploaded from the absolute path dir, to exclude
// the checkpoints that lack their weights. Otherwise, a program would try to resume from such a
// checkpoint, and fail.
func OmitIncomplete(dir string, tree filecopy.VolumeTree) (found Incomplete) {
	l := New()
	children := map[string][]string{}
	for name := range tree {
		children[path.Dir(name)] = append(children[path.Dir(name)], name)
	}
	missing, lacksLarge := map[string][]string{}, map[string]bool{} // by directory
	for name, size := range l.expectedWeights(dir, slices.Collect(maps.Keys(children))) {
		if _, isHere := tree[name]; !isHere && len(children[path.Dir(name)]) > 0 {
			missing[path.Dir(name)] = append(missing[path.Dir(name)], name)
			lacksLarge[path.Dir(name)] = lacksLarge[path.Dir(name)] || size > checkpoint.SmallFile
		}
	}
	for parent, names := range missing {
		isModel := func(name string) bool {
			e := tree[name]
			if !e.IsFile() || !checkpoint.IsWeights(name, e.Size) {
				return false
			}
			// Automatic fetches download small weights files such as rng_state.pth. If a large
			// model is missing, such a file alone does not make the checkpoint usable.
			from := l.Get(filepath.Join(dir, name)).Source
			wasChosen := from.Dir == "" || (from.Named && !from.Part)
			return e.Size > checkpoint.SmallFile || wasChosen || !lacksLarge[parent]
		}
		if slices.ContainsFunc(children[parent], isModel) {
			found.Missing = append(found.Missing, names...)
			continue
		}
		found.Omitted = append(found.Omitted, parent)
		for _, name := range children[parent] {
			if e := tree[name]; !e.Mode.IsDir() && e.HostPath == "" && !checkpoint.IsReport(name) {
				delete(tree, name)
				// If the project was copied, this file's ctime has changed, which looks like a
				// local change. Record the current ctime, or the next submission would suggest
				// uploading the omitted file.
				l.refreshChangeTime(filepath.Join(dir, name))
			}
		}
	}
	l.Save()
	slices.Sort(found.Omitted)
	slices.Sort(found.Missing)
	// Also omit directories that are now empty, because programs mistake even an empty
	// checkpoint-500 for the latest checkpoint.
	remains := func(name string) bool {
		_, inTree := tree[name]
		return inTree
	}
	for _, name := range found.Omitted {
		for ; name != "." && !slices.ContainsFunc(children[name], remains); name = path.Dir(name) {
			delete(tree, name)
		}
	}
	return found
}

// expectedWeights returns the sizes of the weights that the volume is known to have contained, by
// path. They normally come from ListedWeights, but rc 0.9 did not write those records. If there are
// none, expectedWeights falls back to the large files in dirs that fetches have told the user
// about.
func (l *Ledger) expectedWeights(mountPoint string, dirs []string) map[string]int64 {
	sizes := l.ListedWeights(mountPoint)
	if len(sizes) > 0 {
		return sizes
	}
	for _, dir := range dirs {
		for name := range l.namesBeside("mentioned " + filepath.Join(mountPoint, dir) + string(filepath.Separator)) {
			if !checkpoint.IsReport(name) {
				sizes[path.Join(dir, name)] = checkpoint.SmallFile + 1
			}
		}
	}
	return sizes
}
