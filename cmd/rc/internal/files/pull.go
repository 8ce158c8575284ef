package files

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/wire"
)

// source is a download location: the controllers or one rank's host. Either stored or rank is set.
type source struct {
	stored    *stored.Results
	rank      *wire.Job
	transfers *Transfers // may be nil
}

// Pull downloads one job's regular files into the directory to, preserving their relative paths.
// Each file is read from the location where it was listed, unless that copy is gone (see
// readEitherCopy). Missing or unreadable files are skipped with a note. Pull returns the number of
// bytes transferred, and sets only Done and Sent in progress reports.
func Pull(ctx context.Context, c *client.Client, submitter string, wanted []File, to string, o filecopy.Options) (sent int64, err error) {
	var done int64
	report := o.Progress
	o.Silence = client.DefaultCopySilence
	o.Progress = func(p filecopy.Progress) { report(filecopy.Progress{Done: done + p.Done, Sent: sent + p.Sent}) }
	err = readEitherCopy(ctx, wanted, func(files []File) error {
		done = 0 // a second call counts the completed files again
		for from, paths := range pathsBySource(files) {
			_, result, err := client.ResumeCopy(ctx, client.CopyOptions{Options: o}, func() (string, filecopy.Result, error) {
				result, err := from.pull(ctx, c, submitter, paths, to, o)
				sent += result.Sent
				return "", result, err
			})
			if err != nil {
				return err
			}
			done += result.Bytes
		}
		return nil
	})
	return sent, err
}

func pathsBySource(files []File) map[source]map[string]bool {
	bySource := map[source]map[string]bool{}
	for _, f := range files {
		from := source{f.stored, f.rank, f.transfers}
		if bySource[from] == nil {
			bySource[from] = map[string]bool{}
		}
		bySource[from][f.Path] = true
	}
	return bySource
}

func (s source) pull(ctx context.Context, c *client.Client, submitter string, paths map[string]bool, to string, o filecopy.Options) (filecopy.Result, error) {
	dir := commonDirectory(paths) // keeps the host's recursive listing small
	to = filepath.Join(to, filepath.FromSlash(dir))
	if err := os.MkdirAll(to, 0o700); err != nil {
		return filecopy.Result{}, err
	}
	pull := func(offer *filecopy.Offer) (filecopy.Result, error) {
		offer.Select(func(name string) bool { return paths[path.Join(dir, name)] })
		return filecopy.PullOffers(ctx, []*filecopy.Offer{offer}, ".", to, o)
	}
	if s.stored != nil {
		results, stop := s.stored.ReadAhead(ctx, func(name string) bool { return paths[name] })
		defer stop()
		offer, err := filecopy.RequestFS(ctx, results, "./"+dir+"/", o)
		if err != nil {
			return filecopy.Result{}, err
		}
		return pull(offer)
	}
	job, offer, err := s.transfers.request(ctx, c, submitter, s.rank, pathOnHost(s.rank, dir)+"/", o)
	if err != nil {
		return filecopy.Result{}, err
	}
	result, err := pull(offer)
	if err != nil {
		err = job.Explain(ctx, err)
	}
	return result, err
}

// pathOnHost converts a result path to a copy source on the host. Result paths are relative to the
// job's directory, but copy sources are relative to its working directory.
func pathOnHost(rank *wire.Job, name string) string {
	if v, found := rank.Volumes.At(name); found {
		return stored.VolumePath(rank, v, name)
	}
	if rank.Cwd != "" {
		return rank.Directory + "/" + name
	}
	return "./" + name
}

// commonDirectory returns the deepest directory that contains all paths.
func commonDirectory(paths map[string]bool) (dir string) {
	for name := range paths {
		if dir == "" {
			dir = path.Dir(name)
		}
		for dir != "." && !strings.HasPrefix(name, dir+"/") {
			dir = path.Dir(dir)
		}
	}
	return dir
}
