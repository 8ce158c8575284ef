package fetch

import (
	"os"
	"path"
	"path/filepath"
	"strings"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/internal/files/checkpoint"
)

// This file records in the ledger which weights a listing of a volume contains. Submissions and
// uploads read these records, because the weights are often too large to have been downloaded.

func (t *volumeTransfer) outputDir() ledger.OutputDir {
	return t.ledger.OutputDir(t.to.Absolute(t.volume.Path), t.volume.Dir)
}

// listsWholeVolume reports whether the volume lacks every file that the listing lacks.
func (t *volumeTransfer) listsWholeVolume() bool {
	return t.complete && t.job.VolumeSubdir == "" && len(t.volume.named) == 0
}

// rememberWeights records the weights files in a listing, for ledger.OmitIncomplete.
//
// It usually keeps the record of weights that were deleted from the volume, because rc volume clear
// leaves the checkpoint's small files in the local directory. It drops such a record only if that
// local directory is gone, or if the same directory in the volume contains other checkpoint files.
func (t *volumeTransfer) rememberWeights(listed []files.File) {
	mountPoint := t.to.Absolute(t.volume.Path)
	earlier := t.ledger.ListedWeights(mountPoint)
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
			next := t.ledger.Get(ledger.WeightsKey(mountPoint, name))
			next.Size = f.Bytes
			t.ledger.Put(ledger.WeightsKey(mountPoint, name), next)
		}
		delete(earlier, name)
	}
	if !t.listsWholeVolume() {
		return
	}
	for name := range earlier {
		dir := path.Dir(name)
		if _, err := os.Lstat(filepath.Join(mountPoint, dir)); inUse[dir] || os.IsNotExist(err) {
			t.ledger.Put(ledger.WeightsKey(mountPoint, name), ledger.Record{})
		}
	}
}

// rememberRuns updates Record.Listed for the volume's weights, after the downloads are in place.
// deleted is the result of DeletedWeights from before the fetch, which can remove directories itself.
func (t *volumeTransfer) rememberRuns(listed []files.File, deleted map[string]ledger.ListedFile) {
	c, mountPoint := t.outputDir(), t.to.Absolute(t.volume.Path)
	unlisted := t.ledger.ListedWeights(mountPoint)
	for _, f := range listed {
		name, inside := strings.CutPrefix(f.Path, t.volume.Path+"/")
		if !inside || !f.Mode.IsRegular() || !checkpoint.IsWeights(name, f.Bytes) {
			continue
		}
		delete(unlisted, name)
		next := ledger.ListedFile{Dir: t.volume.Dir, Modified: f.Modified.UnixNano()}
		if last := deleted[name]; c.IsDeleted(name, last.Up) {
			// A fetch must not hide a deletion that no submission has seen yet.
			next.Up, next.Seen = last.Up, last.Seen
		}
		for up := 1; next.Up == 0 && up <= 1+strings.Count(name, "/"); up++ {
			if !c.IsDeleted(name, up) {
				next.Up, next.Seen = up, t.listedAt
			}
		}
		t.ledger.Put(ledger.WeightsKey(mountPoint, name), ledger.Record{Size: f.Bytes, At: t.listedAt, Listed: next})
	}
	if !t.listsWholeVolume() {
		return
	}
	for name := range unlisted {
		last := t.ledger.Get(ledger.WeightsKey(mountPoint, name))
		last.At, last.Listed = t.listedAt, ledger.ListedFile{}
		t.ledger.Put(ledger.WeightsKey(mountPoint, name), last)
	}
}

// forgetRemovedWeights drops the ledger record of each weights file that is missing locally and has
// a different version in the volume. The user may have moved the file's directory away, and may
// later move it back. That leaves the file's ctime unchanged, so a submission would not notice.
// Without a record, the returning file counts as a local change.
func (t *volumeTransfer) forgetRemovedWeights(listed []files.File) {
	for _, f := range listed {
		if f.Mode.IsDir() || !checkpoint.IsWeights(f.Path, f.Bytes) {
			continue
		}
		local := t.to.Absolute(f.Path)
		last := t.ledger.Get(local)
		if last == (ledger.Record{}) || last.IsOfVersion(f.Bytes, f.Modified) {
			continue
		}
		if _, err := os.Lstat(local); os.IsNotExist(err) {
			t.ledger.Put(local, ledger.Record{})
		}
	}
}
