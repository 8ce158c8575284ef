package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

const (
	// maxSearched limits the search of the user's job history for this project's jobs.
	maxSearched = 2000
	historyPage = 200
	// maxUnrecorded limits the jobs whose hosts are asked for results without any sign that they have some.
	maxUnrecorded = 50
)

// planSeed lists the local directory and the unfetched results, and merges them.
func (a *adder) planSeed(ctx context.Context) (planned *seed, err error) {
	f := &finder{adder: a, record: &mirror.Record{}, views: map[string]*wire.JobView{}}
	local, err := a.listUpload(ctx, a.entry.Path)
	if err != nil {
		return nil, err
	}
	f.tree = local.files
	var jobs []*jobResults
	if !a.NoResults && a.entry.InProject() {
		err := mirror.View(a.File.Root, func(r *mirror.Record) error {
			f.record = r
			return nil
		})
		if err != nil && !errors.Is(err, mirror.ErrUntrusted) {
			return nil, err
		}
		if jobs, err = f.find(ctx); err != nil {
			return nil, err
		}
	}
	planned = merge(f.tree, jobs, f.supersedes)
	planned.local = local
	if a.From != "" {
		planned.conflict = nil
	}
	return planned, nil
}

// finder finds the results at the volume's path that have not reached the local directory.
type finder struct {
	*adder
	tree   filecopy.VolumeTree // the local files
	record *mirror.Record      // empty without --mirror
	views  map[string]*wire.JobView
}

// inVolume converts a path in the project to one below the volume.
func (f *finder) inVolume(name string) (string, bool) {
	return strings.CutPrefix(name, f.entry.Path+"/")
}

// view returns a job, or nil if the cluster has forgotten it.
func (f *finder) view(ctx context.Context, id string) (*wire.JobView, error) {
	if view, known := f.views[id]; known {
		return view, nil
	}
	view, err := f.Cluster.Client.JobView(ctx, id)
	if errors.Is(err, client.ErrNotFound) {
		view, err = nil, nil
	}
	f.views[id] = view
	return view, err
}

// find returns the jobs with results for the volume, the oldest first.
func (f *finder) find(ctx context.Context) (found []*jobResults, err error) {
	ids := []string{f.From}
	if f.From == "" {
		if ids, err = f.candidates(ctx); err != nil {
			return nil, err
		}
	}
	needed, caughtUp := f.awaitedJobs(), false
	for len(ids) > 0 {
		id := slices.MaxFunc(ids, compareIDs)
		ids = slices.DeleteFunc(ids, func(other string) bool { return other == id })
		_, isNeeded := needed[id]
		if caughtUp && !isNeeded {
			continue
		}
		results, err := f.resultsOf(ctx, id)
		switch {
		case failure.CodeOf(err) == failure.ExitNotFound && id != f.From:
			if isNeeded {
				f.Warn(suggest.Textf("the results of %s no longer exist, so the volume lacks any that were not fetched", id))
			}
			continue
		case err != nil:
			return nil, refusal(failure.Message(err).With(suggest.Sequence("Use only local files", f.commandWithoutResults())))
		case len(results.files)+len(results.deleted) == 0 && id == f.From && len(results.ancestors) == 0:
			return nil, failure.NotFound(fmt.Sprintf("%s has no results in %q", id, f.entry.Path), suggest.RC("See", "files", id))
		}
		found = append(found, results)
		for ancestor := range results.ancestors {
			if view := f.views[ancestor]; view != nil && !f.isSettled(&view.Job) && compareIDs(ancestor, id) < 0 {
				needed[ancestor] = mirror.JobOf(&view.Job)
				ids = append(ids, ancestor)
			}
		}
		// Without --mirror, nothing records what was fetched. Runs before the last fetched one are history.
		caughtUp = caughtUp || f.isAllLocal(results)
	}
	slices.Reverse(found)
	f.addResumeDeletions(found)
	return found, nil
}

func compareIDs(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// awaitedJobs returns the jobs whose results for the volume were postponed or set aside, by ID.
func (f *finder) awaitedJobs() map[string]mirror.Job {
	jobs := map[string]mirror.Job{}
	for name, by := range f.record.Unfetched {
		if f.entry.Contains(name) && !by.IsArray() {
			jobs[by.ID] = by
		}
	}
	for by, aside := range f.record.Aside {
		for name, e := range aside.Entries {
			if e.At != "" && f.entry.Contains(name) {
				jobs[by.ID] = by
			}
		}
	}
	return jobs
}

// isSettled reports whether a fetch has put all results of a job with --mirror in place. Whatever the
// local directory lacks of them, the user has deleted.
func (f *finder) isSettled(j *wire.Job) bool {
	return !f.record.Jobs[mirror.JobOf(j)].NeedsReminder() && len(f.awaitedJobs()) == 0
}

// candidates returns the jobs that may have unfetched results for the volume.
func (f *finder) candidates(ctx context.Context) (ids []string, _ error) {
	searched := 0
	err := f.Cluster.Client.EachJob(ctx, client.JobsOptions{Submitter: f.Submitter, Limit: historyPage, ByArray: true}, func(j *wire.Job) bool {
		_, hasVolume := model.Volumes(j.Volumes).At(f.entry.Path)
		isSingleJob := j.Kind == model.KindJob.String() && j.Array == "" && j.Service == "" && j.Rank == 0
		mayHaveResults := isSingleJob && !hasVolume && stored.HasRun(j) && f.record.Jobs[mirror.JobOf(j)].NeedsReminder()
		if mayHaveResults && job.PlaceOf(j).Dir == f.File.Root {
			ids = append(ids, j.ID)
		}
		searched++
		return searched < maxSearched && len(ids) < maxUnrecorded
	})
	if err != nil {
		return nil, err
	}
	for id, awaited := range f.awaitedJobs() {
		view, err := f.view(ctx, id)
		if err != nil {
			return nil, err
		}
		if view != nil && mirror.JobOf(&view.Job) != awaited {
			return nil, refusal(suggest.Textf("the newest files are results of %s in another cluster; fetch them from there", id).
				With(suggest.Sequence("Use only local files", f.commandWithoutResults())))
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// resultsOf lists what a job has changed at the volume's path.
func (f *finder) resultsOf(ctx context.Context, id string) (*jobResults, error) {
	view, err := f.view(ctx, id)
	if view == nil {
		return nil, cmp.Or(err, failure.NotFound("no such job: "+id))
	}
	j := &view.Job
	list, err := files.OfJob(ctx, f.Cluster.Client, view, files.Query{Path: ".", Only: []string{f.entry.Path}, Directories: true, Deleted: j.Mirror != nil})
	if err != nil {
		return nil, err
	}
	if list.Incomplete {
		return nil, errors.New(strings.Join(list.Warnings, "; "))
	}
	r := &jobResults{id: id, submitted: cmp.Or(job.PlaceOf(j).Submitted, j.SubmittedAt), ancestors: map[string]bool{}, files: map[string]resultFile{}}
	r.copySource = id + ":" + f.entry.Path
	if j.Cwd != "" {
		r.copySource = id + ":" + path.Join(j.Directory, f.entry.Path)
	}
	ranks := stored.Ranks(view)
	for _, file := range list.Files {
		if name, inside := f.inVolume(file.Path); inside {
			rank := &ranks[max(slices.IndexFunc(ranks, func(rank wire.Job) bool { return stored.Host(&rank) == file.Host }), 0)]
			r.files[name] = resultFile{host: stored.Host(rank), VolumeEntry: filecopy.VolumeEntry{
				Mode: file.Mode, Size: file.Bytes, Modified: file.Modified.UnixNano(), Target: file.Target, HostPath: rank.Directory + "/" + file.Path,
			}}
		}
	}
	if len(r.files) > 0 && !client.Terminal(j) {
		wait := suggest.Sequence("Wait for it", command("wait", id), f.commandWith(func(*AddOptions) {}))
		return nil, suggest.Textf("%s is still writing to %q", id, f.entry.Path).With(wait).Err()
	}
	if len(r.files) > 0 {
		for _, warning := range list.Warnings {
			f.Warn(suggest.Text(warning))
		}
	}
	f.addDeletions(r, j, list)
	if id != f.From {
		f.dropDelivered(r, mirror.JobOf(j))
	}
	return r, f.addAncestors(ctx, j, r.ancestors)
}

// addDeletions adds the files that a job received and deleted, and those that it deleted after
// rc fetch --watch had downloaded them.
func (f *finder) addDeletions(r *jobResults, j *wire.Job, list *files.List) {
	gone := list.Deleted
	if listsAll := len(list.Warnings) == 0 && len(j.EarlierAttempts) == 0; listsAll {
		for name, output := range f.record.Outputs {
			if output.By == mirror.JobOf(j) {
				gone = append(gone, name)
			}
		}
	}
	for _, name := range gone {
		name, inside := f.inVolume(name)
		if _, exists := r.files[name]; inside && !exists {
			r.deleted = append(r.deleted, name)
		}
	}
}

// dropDelivered omits the results that a fetch has put in place, and the user may have changed since.
func (f *finder) dropDelivered(r *jobResults, by mirror.Job) {
	if !f.record.Jobs[by].Tried {
		return
	}
	maps.DeleteFunc(r.files, func(name string, file resultFile) bool {
		full := path.Join(f.entry.Path, name)
		_, postponed := f.record.Unfetched[full]
		local, isLocal := f.tree[name]
		unchanged := isLocal && sameVersion(local, file.VolumeEntry)
		return !postponed && !unchanged && f.record.Aside[by].Entries[full].At == ""
	})
}

// addResumeDeletions covers jobs without --mirror, whose hosts record no deletions. The results of a
// resumed job include those of its predecessor, so it has deleted any that are absent.
func (f *finder) addResumeDeletions(jobs []*jobResults) {
	for _, r := range jobs {
		at := slices.IndexFunc(jobs, func(earlier *jobResults) bool { return earlier.id == f.views[r.id].Job.Resume })
		if at < 0 || f.views[r.id].Job.Mirror != nil || len(r.files) == 0 {
			continue
		}
		for name := range jobs[at].files {
			if _, remains := r.files[name]; !remains {
				r.deleted = append(r.deleted, name)
			}
		}
	}
}

// addAncestors adds the jobs from which j received files at the volume's path.
func (f *finder) addAncestors(ctx context.Context, j *wire.Job, ancestors map[string]bool) error {
	sources := j.FromPaths
	if sources == nil {
		sources = j.From
	}
	for _, source := range append(slices.Clip(sources), j.Resume) {
		id, only, _ := strings.Cut(source, ":")
		only = path.Clean(only)
		overlaps := f.entry.Contains(only) || slashpath.WithinRelative(f.entry.Path, only)
		if _, isJob := model.ParseJobID(id); !isJob || !overlaps || ancestors[id] {
			continue
		}
		ancestors[id] = true
		view, err := f.view(ctx, id)
		if view != nil {
			err = f.addAncestors(ctx, &view.Job, ancestors)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isAllLocal reports whether a job wrote files, and the local directory has all of them.
func (f *finder) isAllLocal(r *jobResults) bool {
	hasFiles := false
	for name, file := range r.files {
		if local, found := f.tree[name]; !found || !sameVersion(local, file.VolumeEntry) {
			return false
		}
		hasFiles = hasFiles || file.IsFile()
	}
	return hasFiles
}

// supersedes reports whether a job's version of a file is a successor of the local one.
func (f *finder) supersedes(r *jobResults, name string) bool {
	local, full := f.tree[name], path.Join(f.entry.Path, name)
	output, wasFetched := f.record.Outputs[full]
	if !wasFetched {
		return local.Modified < r.submitted.UnixNano()
	}
	contents := output.Contents
	if unedited := local.IsFile() && output.Size == local.Size && output.Modified == local.Modified; !unedited {
		contents = f.contentsOf(full, local.Size)
	}
	sameRun := !output.IsAdopted() && (output.By.ID == r.id || r.ancestors[output.By.ID])
	if sameRun && contents == output.Contents {
		return true
	}
	bundle := f.views[r.id].Job.Bundle
	return bundle != nil && f.record.WasGiven(bundle.ID, full, contents)
}

// contentsOf is mirror.ContentsOf. After an error, it returns "", which matches no version.
func (f *finder) contentsOf(name string, size int64) string {
	root, err := os.OpenRoot(f.File.Root)
	if err != nil {
		return ""
	}
	defer func() { _ = root.Close() }()
	contents, _ := mirror.ContentsOf(root, name, size)
	return contents
}
