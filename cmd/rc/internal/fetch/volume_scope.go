package fetch

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/stored"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file decides which parts of which output volumes a fetch covers.

// selection splits the requested paths between the job's results and its volumes.
type selection struct {
	results []string // paths outside volumes, as typed
	named   []string // project paths in output volumes, fetched regardless of size
	scanned []string // directories whose volumes are scanned for small files
}

func (f *Fetcher) selection() (s selection, err error) {
	if len(f.Paths) == 0 {
		s.scanned = []string{"."}
	}
	for _, typed := range f.Paths {
		meanings, err := f.meanings(typed)
		if err != nil {
			// The path may be in a volume outside the project. If not, the listing reports the
			// error.
			meanings = []string{path.Clean(filepath.ToSlash(typed)), path.Join(f.job.Cwd, filepath.ToSlash(typed))}
		}
		v, name := f.volumeAt(meanings)
		switch {
		case name == "":
			s.results = append(s.results, typed)
			s.scanned = append(s.scanned, meanings[0])
		case f.Saved:
			return s, &failure.Usage{Text: stored.NotSavedText}
		case v.Mode != model.VolumeOutputs:
			return s, failure.Refusal(failure.ExitUsage, "usage",
				suggest.Textf("%q is not an output volume, so rc fetch does not read it", v.Path).
					With(suggest.RC("Copy from it", "cp", "--no-clobber", job.CopyArgument(f.job, name), f.copyDestination(name))))
		default:
			s.named = append(s.named, name)
		}
	}
	return s, nil
}

// copyDestination returns a destination to suggest for copying name with rc cp, such that nothing
// is overwritten: "." if possible, and otherwise a new directory.
func (f *Fetcher) copyDestination(name string) string {
	exists := func(name string) bool {
		_, err := os.Lstat(filepath.Join(f.Here, name))
		return err == nil
	}
	// A collision cannot be ruled out if the names that rc cp would create are unknown. That is the
	// case for a pattern, and for the job's working directory, because rc cp copies its contents.
	isPattern, isContents := strings.ContainsAny(name, "*?[{"), slashpath.WithinRelative(path.Clean(f.job.Cwd), name)
	if !isPattern && !isContents && !exists(path.Base(name)) {
		return "."
	}
	for n := 1; ; n++ {
		if dir := fetchplan.Candidate("copy", f.id, n); !exists(dir) {
			return dir + "/"
		}
	}
}

// volumeAt returns the first name that is inside a volume, along with that volume. The name is ""
// if there is none.
func (f *Fetcher) volumeAt(names []string) (model.Volume, string) {
	for _, name := range names {
		if v, found := f.job.Volumes.At(name); found {
			return v, name
		}
	}
	return model.Volume{}, ""
}

// containsOutputVolume reports whether a path of the project is above an output volume.
func (f *Fetcher) containsOutputVolume(name string) bool {
	return slices.ContainsFunc(f.job.Volumes, func(v model.Volume) bool {
		return v.Mode == model.VolumeOutputs && slashpath.WithinRelative(v.Path, name)
	})
}

// startedRanks returns the ranks of the job, or of the array's members, that have run.
func (f *Fetcher) startedRanks(ctx context.Context) (ranks []wire.Job, ended bool, err error) {
	views := []*wire.JobView{f.end}
	if f.isArray() {
		views, ended, err = f.memberViews(ctx)
	} else if f.end == nil {
		views[0], err = f.owner.JobView(ctx, f.id)
	}
	if err != nil {
		return nil, false, err
	}
	if !f.isArray() {
		ended = client.Terminal(&views[0].Job)
	}
	for _, view := range views {
		ranks = append(ranks, stored.Ranks(view)...)
	}
	return slices.DeleteFunc(ranks, func(rank wire.Job) bool { return !stored.HasRun(&rank) }), ended, nil
}

// lastFinish returns the latest time at which a rank finished, or the zero time.
func lastFinish(ranks []wire.Job) (last time.Time) {
	for _, rank := range ranks {
		if rank.FinishedAt != nil && rank.FinishedAt.After(last) {
			last = *rank.FinishedAt
		}
	}
	return last
}

func (f *Fetcher) memberViews(ctx context.Context) (views []*wire.JobView, ended bool, err error) {
	list, err := f.owner.ArrayMembers(ctx, f.id, client.MembersOptions{})
	if err != nil {
		return nil, false, err
	}
	var started []string
	for _, m := range list.Members {
		if describe.HasStarted(&m) {
			started = append(started, m.JobID)
		}
	}
	views, err = files.Views(ctx, f.owner, started, files.Query{FetchID: f.fetchID})
	return views, list.Array.Ended(), err
}

// volumeScope describes which parts of one volume to fetch.
type volumeScope struct {
	model.Volume
	requests map[string]*files.VolumeRequest // by host
	named    map[string][]string             // maps local paths to selection.named entries
	roots    map[string]bool                 // the local paths of the directories that the ranks have mounted
	moves    int                             // how often the volume has moved
}

// scopeOf returns the parts of a volume that the ranks have used, at the volume's current location.
func (s selection) scopeOf(ctx context.Context, v model.Volume, ranks []wire.Job, locate stored.VolumeLocator) (volumeScope, error) {
	scope := volumeScope{Volume: v, requests: map[string]*files.VolumeRequest{}, named: map[string][]string{}, roots: map[string]bool{}}
	scanned := slashpath.WithinAny(v.Path, s.scanned)
	if v.Mode != model.VolumeOutputs {
		return scope, nil
	}
	if !scanned && !slices.ContainsFunc(s.named, v.Contains) {
		return scope, nil
	}
	for i := range ranks {
		rank := &ranks[i]
		at, err := locate(ctx, rank, v)
		if err != nil {
			return scope, err
		}
		scope.Hosts, scope.moves = at.Hosts, at.Moves
		if scope.requests[at.Host] == nil {
			scope.requests[at.Host] = &files.VolumeRequest{Rank: rank, DeviceID: at.DeviceID}
		}
		request, top := scope.requests[at.Host], stored.InVolume(rank, v, v.Path)
		scope.roots[path.Join(v.Path, top)] = true
		if scanned {
			request.Scanned = append(request.Scanned, []byte(top))
		}
		for _, name := range s.named {
			if !v.Contains(name) {
				continue
			}
			// Each array member mounts its own subdirectory of the volume. Accept the path either
			// as the member sees it, or as it appears locally, with the subdirectory.
			inside := stored.InVolume(rank, v, name)
			switch local := strings.TrimPrefix(name, v.Path+"/"); {
			case top == ".":
			case local == path.Dir(top):
				inside = top
			case slashpath.WithinRelative(local, top):
				inside = local
			}
			request.Named = append(request.Named, []byte(inside))
			if inside != "." { // a database is incomplete without its journals
				for _, journal := range fetchplan.Journals(inside) {
					request.Named = append(request.Named, []byte(journal))
				}
			}
			local := path.Join(v.Path, inside)
			scope.named[local] = append(scope.named[local], name)
		}
	}
	return scope, nil
}

// namesFor returns the entries of selection.named that cover a local path.
func (s volumeScope) namesFor(local string) (names []string) {
	for ; len(s.named) > 0 && local != "."; local = path.Dir(local) {
		names = append(names, s.named[local]...)
	}
	return names
}

// parts returns the local paths of the files and directories to list.
func (s volumeScope) parts() map[string]bool {
	parts := map[string]bool{}
	for _, request := range s.requests {
		for _, part := range slices.Concat(request.Scanned, request.Named) {
			parts[path.Join(s.Path, string(part))] = true
		}
	}
	return parts
}

// requestsWith returns a copy of s.requests, extended to list whole directories. It adds the parent
// directory of each path that the user has named, if that directory's local path is in dirs.
func (s volumeScope) requestsWith(dirs map[string]bool) map[string]*files.VolumeRequest {
	requests := map[string]*files.VolumeRequest{}
	for host, request := range s.requests {
		wider := *request
		wider.Named = slices.Clone(request.Named)
		for _, part := range request.Named {
			if dir := path.Dir(string(part)); dirs[path.Join(s.Path, dir)] {
				wider.Named = append(wider.Named, []byte(dir))
			}
		}
		requests[host] = &wider
	}
	return requests
}

// unitOf returns the outermost directory above a file that the user has named in this fetch, or "".
// The top directory that the job has mounted does not count, because it contains all of the job's
// outputs rather than one checkpoint.
func (s volumeScope) unitOf(local string) (unit string) {
	for dir := path.Dir(local); len(s.named) > 0 && dir != s.Path && dir != "." && !s.roots[dir]; dir = path.Dir(dir) {
		if s.named[dir] != nil {
			unit = dir
		}
	}
	return unit
}
