package fetch

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/checkpoint"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
)

// A user deletes a run's local directory to start that run again, but jobs would resume from its
// weights in the volume. Those are often too large to have been downloaded, so this file records
// which local directory stands for them, and finds the directories that have disappeared since.

// listedFile describes weights that the volume had at the last fetch or upload.
type listedFile struct {
	Dir      string `json:"dir"`      // model.Volume.Dir
	Modified int64  `json:"modified"` // in Unix nanoseconds
	// Up is the number of levels from the file up to the nearest directory that has existed locally:
	// 1 is the file's parent, and 0 means none. Seen is when a fetch last found that directory.
	Up   int       `json:"up,omitempty"`
	Seen time.Time `json:"seen,omitzero"`
}

func ancestor(name string, up int) string {
	for range up {
		name = path.Dir(name)
	}
	return name
}

// listsWholeVolume reports whether the volume lacks every file that the listing lacks.
func (t *volumeTransfer) listsWholeVolume() bool {
	return t.complete && t.job.VolumeSubdir == "" && len(t.volume.named) == 0
}

// rememberRuns updates record.Listed for the volume's weights, after the downloads are in place.
// deleted is the result of deletedWeights from before the fetch, which can remove directories itself.
func (t *volumeTransfer) rememberRuns(listed []files.File, deleted map[string]listedFile) {
	c := t.outputDir()
	unlisted := t.ledger.listedWeights(c.dir)
	for _, f := range listed {
		name, inside := strings.CutPrefix(f.Path, t.volume.Path+"/")
		if !inside || !f.Mode.IsRegular() || !checkpoint.IsWeights(name, f.Bytes) {
			continue
		}
		delete(unlisted, name)
		next := listedFile{Dir: c.volume, Modified: f.Modified.UnixNano()}
		if last := deleted[name]; c.isDeleted(name, last.Up) {
			// A fetch must not hide a deletion that no submission has seen yet.
			next.Up, next.Seen = last.Up, last.Seen
		}
		for up := 1; next.Up == 0 && up <= 1+strings.Count(name, "/"); up++ {
			if !c.isDeleted(name, up) {
				next.Up, next.Seen = up, t.listedAt
			}
		}
		t.ledger.put(weightsKey(c.dir, name), record{Size: f.Bytes, At: t.listedAt, Listed: next})
	}
	if !t.listsWholeVolume() {
		return
	}
	for name := range unlisted {
		last := t.ledger.get(weightsKey(c.dir, name))
		last.At, last.Listed = t.listedAt, listedFile{}
		t.ledger.put(weightsKey(c.dir, name), last)
	}
}

// rememberUpload updates record.Listed for a local file that rc has uploaded.
func (c outputDir) rememberUpload(name string, e filecopy.VolumeEntry) {
	if e.IsFile() && checkpoint.IsWeights(name, e.Size) {
		now := time.Now()
		c.ledger.put(weightsKey(c.dir, name), record{Size: e.Size, At: now, Listed: listedFile{Dir: c.volume, Modified: e.Modified, Up: 1, Seen: now}})
	}
}

// listed returns the record of the weights at name, and whether the volume still has them as far as
// this machine knows.
func (c outputDir) listed(name string) (_ record, isListed bool) {
	r := c.ledger.get(weightsKey(c.dir, name))
	return r, c.isCurrent(name, r)
}

func (c outputDir) isCurrent(name string, r record) bool {
	return r.Listed.Dir == c.volume && !c.ledger.wasClearedAfter(c.volume, name, r.At)
}

// withDownloads completes a weights record of version 0.10.0, which has only a size. It takes the
// rest from the last download into the nearest directory.
func (c outputDir) withDownloads(name string, r record) record {
	for up := 1; r.At.IsZero() && up <= 1+strings.Count(name, "/"); up++ {
		for _, file := range c.ledger.namesBeside(c.absolute(ancestor(name, up)) + string(os.PathSeparator)) {
			if file.Source.Dir == c.volume && !file.Source.Reported && file.At.After(r.At) {
				r.At, r.Listed = file.At, listedFile{Dir: c.volume, Up: up, Seen: file.At}
			}
		}
	}
	return r
}

// isDeleted reports whether the local directory that is up levels above the weights at name is
// missing or empty. An empty root says nothing about weights in its subdirectories, because it is
// also what remains after the user has deleted another run.
func (c outputDir) isDeleted(name string, up int) bool {
	dir := ancestor(name, up)
	if _, known := c.emptied[dir]; !known && up > 0 {
		c.emptied[dir] = isEmptied(c.absolute(dir))
	}
	if up == 0 || !c.emptied[dir] {
		return false
	}
	return dir != "." || up == 1 || c.isMissing(dir)
}

func (c outputDir) isMissing(name string) bool {
	_, err := os.Lstat(c.absolute(name))
	return os.IsNotExist(err)
}

// deletedWeights returns the volume's weights whose local directory has been deleted, by path.
func (c outputDir) deletedWeights() map[string]listedFile {
	deleted := map[string]listedFile{}
	for name := range c.ledger.listedWeights(c.dir) {
		r := c.ledger.get(weightsKey(c.dir, name))
		if r.Size > 0 && c.isDeleted(name, 1) {
			r = c.withDownloads(name, r)
		}
		if c.isCurrent(name, r) && c.isDeleted(name, r.Listed.Up) {
			deleted[name] = r.Listed
		}
	}
	return deleted
}

// deletedRuns returns the deleted local directories that have weights in the volume.
func (c outputDir) deletedRuns() (deleted []localchanges.Output) {
	seen := map[string]time.Time{} // by directory
	for name, f := range c.deletedWeights() {
		if dir := ancestor(name, f.Up); f.Seen.After(seen[dir]) {
			seen[dir] = f.Seen
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(seen)) {
		top := dir
		for top != "." && c.isMissing(path.Dir(top)) {
			top = path.Dir(top)
		}
		key := fmt.Sprintf("deleted %q %d", dir, seen[dir].UnixNano())
		deleted = append(deleted, localchanges.Output{Key: key, Names: []string{top}, Paths: []string{top}})
	}
	return deleted
}

// isEmptied reports whether a local directory is missing, or contains only placeholders such as
// .gitkeep.
func isEmptied(local string) bool {
	// A directory with this many entries is assumed to contain more than placeholders.
	const enough = 20
	dir, err := os.Open(local)
	if err != nil {
		return os.IsNotExist(err)
	}
	defer func() { _ = dir.Close() }()
	names, err := dir.Readdirnames(enough)
	isContent := func(name string) bool { return !worktree.IsPlaceholder(name) }
	return (err == nil || err == io.EOF) && len(names) < enough && !slices.ContainsFunc(names, isContent)
}
