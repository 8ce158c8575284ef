package fetch

import (
	"context"
	"os"
	"path"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/net/progress"
)

// This file stages the results that arrive in pages, without a transfer job.

const (
	// pagedDir is their directory in the stage. It is flat, which saves creating and removing a
	// directory for each array member, and no two of its names can collide on any file system.
	pagedDir = "paged"
	// maxResent is the largest file that a page downloads if an earlier version or a partial download
	// exists locally. Larger ones use a transfer job, which sends only the missing data.
	maxResent = 1 << 20
)

// pagedPath returns the staging path of a result that arrives in a page. Like stage, the path of the
// staging directory, it is relative to the destination.
func pagedPath(stage string, r *result) string {
	return path.Join(stage, pagedDir, bundle.SumOf([]byte(r.name)).String()[:32])
}

// pullPages stages the wanted results that pages can deliver, and sets paged and contents in each.
func (t *transfer) pullPages(ctx context.Context, wanted []*result) error {
	var missing []*result
	var list []files.File
	for _, r := range wanted {
		switch {
		case r.Target != "":
		case r.Bytes > maxResent && (r.earlier != "" || t.stage.Has(t.stage.Of(r.JobID, "."))):
		case t.resumePaged(r):
			t.advance(&filecopy.Progress{}, filecopy.Progress{Done: r.Bytes})
		default:
			missing, list = append(missing, r), append(list, r.File)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	name := path.Join(t.stage.Name, pagedDir)
	if err := staging.MakeRealDirectory(t.to.root, name, 0o700); err != nil {
		return err
	}
	dir, err := t.to.root.OpenRoot(name)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	silence := t.watchSilence(hostsOf(list))
	defer silence.Stop()
	ctx = progress.Observe(ctx, func() { // on a slow link, a page takes longer than longSilence
		if silence.Stop() {
			silence.Reset(longSilence)
		}
	})
	return files.Download(ctx, list, func(i int, data []byte) error {
		r := missing[i]
		if err := filecopy.CreateFile(dir, path.Base(pagedPath(t.stage.Name, r)), data, r.Mode, r.Modified); err != nil {
			return err
		}
		r.paged, r.contents = true, bundle.SumOf(data).String()
		t.advance(&filecopy.Progress{}, filecopy.Progress{Done: r.Bytes, Sent: r.Bytes})
		progress.Report(ctx)
		return nil
	})
}

// resumePaged takes over the download of an interrupted fetch, if fillStage has kept one.
func (t *transfer) resumePaged(r *result) bool {
	staged := pagedPath(t.stage.Name, r)
	info, err := os.Lstat(t.to.Absolute(staged))
	if err != nil {
		return false
	}
	if t.to.resembles(staged, info, r) {
		r.contents, err = t.to.ContentsOf(staged)
		r.paged = err == nil
	}
	if !r.paged {
		_ = t.to.root.RemoveAll(staged) // if this fails, so does its download
	}
	return r.paged
}
