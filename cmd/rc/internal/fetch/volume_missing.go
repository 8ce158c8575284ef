package fetch

import (
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/checkpoint"
	"rcd/filecopy"
)

// Automatic fetches skip large files, so a local directory often contains a checkpoint's small
// files without its weights. This file records which weights a volume contains. With those records,
// rc volume add can recognize an incomplete local checkpoint and avoid uploading it, even after the
// original volume is lost.

// weightsKey returns the ledger key for the weights at name, a path in the volume whose local
// directory is mountPoint. Slashes in name are escaped, so that all of a volume's keys are stored
// in one ledger file.
func weightsKey(mountPoint, name string) string {
	return "weights " + mountPoint + string(filepath.Separator) + url.PathEscape(name)
}

// namesBeside returns all saved records in the ledger file that key belongs to, indexed by the last
// element of their keys.
func (l *ledger) namesBeside(key string) map[string]record {
	dir, _ := filepath.Split(key)
	all := map[string]record{}
	for quoted, r := range l.read(dir) {
		if name, err := strconv.Unquote(quoted); err == nil {
			all[name] = r
		}
	}
	return all
}

// listedWeights returns the sizes of the weights that fetches have seen, by path in the volume.
func (l *ledger) listedWeights(mountPoint string) map[string]int64 {
	sizes := map[string]int64{}
	for escaped, r := range l.namesBeside(weightsKey(mountPoint, "")) {
		if name, err := url.PathUnescape(escaped); err == nil {
			sizes[name] = r.Size
		}
	}
	return sizes
}

// rememberWeights records the weights files in a listing, for OmitIncomplete.
//
// It usually keeps the record of weights that were deleted from the volume, because rc volume clear
// leaves the checkpoint's small files in the local directory. It drops such a record only if that
// local directory is gone, or if the same directory in the volume contains other checkpoint files.
func (t *volumeTransfer) rememberWeights(listed []files.File) {
	mountPoint := t.to.absolute(t.volume.Path)
	earlier := t.ledger.listedWeights(mountPoint)
	inUse := map[string]bool{} // directories with files other than logs, plots and metrics
	for _, f := range listed {
		name, inside := strings.CutPrefix(f.Path, t.volume.Path+"/")
		if !inside || !f.Mode.IsRegular() || checkpoint.IsReport(name) {
			continue
		}
		inUse[path.Dir(name)] = true
		if !checkpoint.IsWeights(name, f.Bytes) {
			continue
		}
		if earlier[name] != f.Bytes {
			next := t.ledger.get(weightsKey(mountPoint, name))
			next.Size = f.Bytes
			t.ledger.put(weightsKey(mountPoint, name), next)
		}
		delete(earlier, name)
	}
	if !t.listsWholeVolume() {
		return
	}
	for name := range earlier {
		dir := path.Dir(name)
		if _, err := os.Lstat(filepath.Join(mountPoint, dir)); inUse[dir] || os.IsNotExist(err) {
			t.ledger.put(weightsKey(mountPoint, name), record{})
		}
	}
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
	l := newLedger()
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
			from := l.get(filepath.Join(dir, name)).Source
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
	l.save()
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
// path. They normally come from listedWeights, but rc 0.9 did not write those records. If there are
// none, expectedWeights falls back to the large files in dirs that fetches have told the user
// about; see markMentioned.
func (l *ledger) expectedWeights(mountPoint string, dirs []string) map[string]int64 {
	sizes := l.listedWeights(mountPoint)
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
