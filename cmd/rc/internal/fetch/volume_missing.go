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

	"rcd/cmd/rc/internal/checkpoint"
	"rcd/cmd/rc/internal/files"
	"rcd/filecopy"
)

// A local directory often has a checkpoint's small files without its weights. This file records
// which weights a volume has, so that rc volume add does not upload such a part as a checkpoint,
// even after the volume is lost.

// weightsKey returns the ledger key for weights at a path in the volume whose local directory is
// mountPoint. The path is escaped, so that all keys of a volume share one file.
func weightsKey(mountPoint, name string) string {
	return "weights " + mountPoint + string(filepath.Separator) + url.PathEscape(name)
}

// namesBeside returns the saved records that share a file with a key, by name.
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

// rememberWeights records the weights in a listing. It forgets earlier ones only if the local files
// that belonged to them are gone or have successors, because rc volume clear keeps those files.
func (t *volumeTransfer) rememberWeights(listed []files.File) {
	mountPoint := t.to.absolute(t.volume.Path)
	earlier := t.ledger.listedWeights(mountPoint)
	inUse := map[string]bool{} // directories that contain more than reports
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
			t.ledger.put(weightsKey(mountPoint, name), record{Size: f.Bytes})
		}
		delete(earlier, name)
	}
	if !t.complete || len(t.volume.named) > 0 {
		return
	}
	for name := range earlier {
		dir := path.Dir(name)
		if _, err := os.Lstat(filepath.Join(mountPoint, dir)); inUse[dir] || os.IsNotExist(err) {
			t.ledger.put(weightsKey(mountPoint, name), record{})
		}
	}
}

// Incomplete describes the checkpoints of which a local directory has only a part. Its paths are
// sorted, and relative to that directory.
type Incomplete struct {
	Omitted []string // directories without their weights, from which only reports are uploaded
	Missing []string // absent weights of the directories that have others, and are uploaded
}

// OmitIncomplete removes the files of checkpoints without weights from tree, which is about to be
// uploaded from the absolute path dir. A program would try to resume from them, and fail.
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
			// Automatic fetches bring small files such as rng_state.pth, which are no substitute for a
			// missing large model.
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
				// In a copy of the project, rc would otherwise suggest uploading the file after all.
				l.refreshChangeTime(filepath.Join(dir, name))
			}
		}
	}
	l.save()
	slices.Sort(found.Omitted)
	slices.Sort(found.Missing)
	// Programs take even an empty checkpoint-500 for the latest checkpoint.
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

// expectedWeights is listedWeights, but falls back on the large files that rc 0.9 has mentioned for
// the given directories of the volume.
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
