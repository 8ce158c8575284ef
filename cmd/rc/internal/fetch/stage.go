package fetch

import (
	"path"
	"strings"

	"rcd/filecopy"
)

// This file lets a download build on what is already on this machine: an earlier version of the
// file, or what an interrupted fetch has left in the staging directory.

// seed primes a download with the earlier local version, so that matching data need not be
// transferred again. It ignores errors, which only slow down the download.
func (t *transfer) seed(r *result) {
	earlier, err := t.to.root.Open(r.earlier)
	if err != nil {
		return
	}
	defer func() { _ = earlier.Close() }()
	parent, name := path.Split(t.stage.Of(r.JobID, r.Path))
	if _, err := t.to.root.Lstat(parent + name); err == nil || t.to.root.MkdirAll(parent, 0o700) != nil {
		return
	}
	if dir, err := t.to.root.OpenRoot(parent); err == nil {
		_ = filecopy.Seed(dir, name, r.Bytes, earlier)
		_ = dir.Close()
	}
}

// demote turns a result's completed download in the staging directory, if any, into a partial
// download. The next download then verifies the data by checksum, instead of skipping the file
// because its size and time match.
func (t *transfer) demote(r *result) {
	if paged := pagedPath(t.stage.Name, r); t.stage.Has(paged) {
		_ = t.to.root.RemoveAll(paged) // it is small, so it is downloaded again
	}
	staged := t.stage.Of(r.JobID, r.Path)
	if !t.stage.Has(staged) {
		return
	}
	if dir, err := t.to.root.OpenRoot(path.Dir(staged)); err == nil {
		if earlier, err := dir.Open(path.Base(staged)); err == nil {
			// A failure only means that more data is downloaded.
			_ = filecopy.Seed(dir, path.Base(staged), r.Bytes, earlier)
			_ = earlier.Close()
		}
		_ = dir.Close()
	}
	_ = t.to.root.RemoveAll(staged) // if this fails, the download reports the unwritable directory
}

// finalList is the name of a file in the staging directory. An interrupted fetch uses it to list
// the downloads that the job could no longer change (see transfer.isFinal). The next fetch can
// reuse those downloads without a checksum, so losing the list only slows it down.
const finalList = "final"

func (t *transfer) saveFinalList(lines []string) {
	_ = t.stage.WriteFile(finalList, []byte(strings.Join(lines, "\n")), 0o600)
}

// takeFinalList returns the lines of the finalList file. It deletes the file, because the download
// that follows makes the list obsolete.
func (t *transfer) takeFinalList() map[string]bool {
	name, lines := path.Join(t.stage.Name, finalList), map[string]bool{}
	if data, err := t.to.root.ReadFile(name); err == nil && t.to.root.Remove(name) == nil {
		for line := range strings.SplitSeq(string(data), "\n") {
			lines[line] = true
		}
	}
	return lines
}
