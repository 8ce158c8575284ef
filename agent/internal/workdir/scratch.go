package workdir

import (
	"context"
	"path"
	"path/filepath"
	"strings"

	"rcd/internal/bundle"
	"rcd/model"
)

// What a job has written outside of its paths of results is work, unless the job has shown that the paths
// are right: it has succeeded, and has left its results there. Then the rest is scratch, and goes with the inputs.

// Succeeded records that the job in a directory has completed its work, and that no attempt follows.
func (d *Dirs) Succeeded(number uint64) {
	d.updateOrigin(number, func(o *origin) { o.Succeeded = o.KeepsAll && o.Results != "" })
}

// workOf selects the files of a directory whose deletion would lose work.
func (d *Dirs) workOf(ctx context.Context, dir string, o origin) Selection {
	work := Selection{Paths: o.resultPaths(), Part: model.PartAll}
	switch {
	case len(work.Paths) == 0: // also if the origin is damaged
	case !o.KeepsAll, o.Serves:
		work.Part = model.PartPaths
	case o.Succeeded && d.pathsSuffice(ctx, dir, work.Paths):
		work.Part = model.PartPaths
	}
	return work
}

// pathsSuffice reports whether the paths of results have data, and no link to other files of the directory.
// Such a link keeps all the rest, because its target can lead on through further links.
func (d *Dirs) pathsSuffice(ctx context.Context, dir string, paths []string) (data bool) {
	for f, err := range d.results(ctx, dir, Selection{Paths: paths}) {
		if err != nil || f.Type == bundle.Link && leadsToRest(dir, f.Entry, paths) {
			return false
		}
		data = data || f.Type == bundle.File && f.Size > 0
	}
	return data
}

func leadsToRest(dir string, link bundle.Entry, paths []string) bool {
	target := string(link.Target)
	if !path.IsAbs(target) {
		return !covers(paths, path.Join(path.Dir(string(link.Path)), target))
	}
	// The job can have seen another path above its directory, for example through a link.
	_, below, inside := strings.Cut(target+"/", "/"+model.JobID(numberOf(dir))+"/")
	return inside && !covers(paths, filepath.Clean(below))
}

// hasRest reports whether a job may have written outside of its paths.
func (d *Dirs) hasRest(ctx context.Context, dir string, paths []string) bool {
	for range d.results(ctx, dir, Selection{Paths: paths, Part: model.PartRest}) { //nolint:errcheck // an error counts like a file
		return true
	}
	return false
}
