package ledger

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/filecopy"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/worktree"
)

// A user deletes a run's local directory to start that run again, but jobs would resume from its
// weights in the volume. Those are often too large to have been downloaded, so the ledger records
// which local directory stands for them, and this file finds those that have disappeared since.

// ListedFile describes weights that the volume had at the last fetch or upload.
type ListedFile struct {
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

// rememberUpload updates Record.Listed for a local file that rc has uploaded.
func (c OutputDir) rememberUpload(name string, e filecopy.VolumeEntry) {
	if e.IsFile() && checkpoint.IsWeights(name, e.Size) {
		now := time.Now()
		c.ledger.Put(WeightsKey(c.dir, name), Record{Size: e.Size, At: now, Listed: ListedFile{Dir: c.volume, Modified: e.Modified, Up: 1, Seen: now}})
	}
}

// listed returns the record of the weights at name, and whether the volume still has them as far as
// this machine knows.
func (c OutputDir) listed(name string) (_ Record, isListed bool) {
	r := c.ledger.Get(WeightsKey(c.dir, name))
	return r, c.isCurrent(name, r)
}

func (c OutputDir) isCurrent(name string, r Record) bool {
	return r.Listed.Dir == c.volume && !c.ledger.WasClearedAfter(c.volume, name, r.At)
}

// withDownloads completes a weights record of version 0.10.0, which has only a size. It takes the
// rest from the last download into the nearest directory.
func (c OutputDir) withDownloads(name string, r Record) Record {
	for up := 1; r.At.IsZero() && up <= 1+strings.Count(name, "/"); up++ {
		for _, file := range c.ledger.namesBeside(c.absolute(ancestor(name, up)) + string(os.PathSeparator)) {
			if file.Source.Dir == c.volume && !file.Source.Reported && file.At.After(r.At) {
				r.At, r.Listed = file.At, ListedFile{Dir: c.volume, Up: up, Seen: file.At}
			}
		}
	}
	return r
}

// IsDeleted reports whether the local directory that is up levels above the weights at name is
// missing or empty. An empty root says nothing about weights in its subdirectories, because it is
// also what remains after the user has deleted another run.
func (c OutputDir) IsDeleted(name string, up int) bool {
	dir := ancestor(name, up)
	if _, known := c.emptied[dir]; !known && up > 0 {
		c.emptied[dir] = isEmptied(c.absolute(dir))
	}
	if up == 0 || !c.emptied[dir] {
		return false
	}
	return dir != "." || up == 1 || c.isMissing(dir)
}

func (c OutputDir) isMissing(name string) bool {
	_, err := os.Lstat(c.absolute(name))
	return os.IsNotExist(err)
}

// DeletedWeights returns the volume's weights whose local directory has been deleted, by path.
func (c OutputDir) DeletedWeights() map[string]ListedFile {
	deleted := map[string]ListedFile{}
	for name := range c.ledger.ListedWeights(c.dir) {
		r := c.ledger.Get(WeightsKey(c.dir, name))
		if r.Size > 0 && c.IsDeleted(name, 1) {
			r = c.withDownloads(name, r)
		}
		if c.isCurrent(name, r) && c.IsDeleted(name, r.Listed.Up) {
			deleted[name] = r.Listed
		}
	}
	return deleted
}

// deletedRuns returns the deleted local directories that have weights in the volume.
func (c OutputDir) deletedRuns() (deleted []localchanges.Output) {
	seen := map[string]time.Time{} // by directory
	for name, f := range c.DeletedWeights() {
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
