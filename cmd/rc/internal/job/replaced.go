package job

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/worktree"
	"rcd/wire"
)

// This file refuses a job that would read a generated file which an earlier job has replaced, or
// may replace before the job starts. A model that an earlier job has added counts too, because
// programs often choose the newest checkpoint in a directory.

const (
	// parallelLookups is well below a host's limit of 32 file transfers, which all users share.
	parallelLookups = 4
	// latestJobs is the largest page of jobs that a controller returns.
	latestJobs = 200
)

// replacement lists the files of an upload that an earlier job has made outdated.
type replacement struct {
	*earlierJob
	names []string // replaced or deleted files, sorted
	added []string // see upload.addedBy
	// unlisted is why the job's results could not be listed. names then has all files that the job had.
	unlisted  error
	aside     bool // the job's versions are in a directory such as j-12/
	remains   bool // the cluster still has the results
	continued bool // see markContinued
}

// search has what checkEarlier knows about the new job. Lookups use it concurrently.
type search struct {
	*upload
	inputs []string
	loop   submitLoop
	// folders, unless nil, has the only top-level directories in which an added model counts.
	folders map[string]bool
	outside sync.Map // from mirror.Job to *model.OutsideModel
}

func (r *Tracker) newSearch(o client.SubmitOptions, u *upload, all []mirror.Job) *search {
	s := &search{upload: u, inputs: u.inputs(), loop: r.currentLoop(o, all)}
	// Arrays and jobs without --mirror do not receive ignored files, so a fetch might change nothing.
	if u.record == nil || r.Members != nil {
		s.folders = u.modelFolders()
	}
	return s
}

// mayMissModelsOf reports whether it matters which models j has added.
func (s *search) mayMissModelsOf(j *earlierJob) bool {
	receivesModels := s.folders == nil || len(s.folders) > 0
	return s.tree != nil && receivesModels && !s.loop.isIndependentOf(j)
}

// missedModels returns the models that a listed job has added, and that the new job may need.
func (s *search) missedModels(j *earlierJob) []string {
	if !s.mayMissModelsOf(j) {
		return nil
	}
	return slices.DeleteFunc(s.addedBy(j), func(name string) bool { return s.folders != nil && !s.folders[mirror.FolderOf(name, false)] })
}

// isUnaffectedBy reports whether a listed job has changed nothing that the new job may need.
func (s *search) isUnaffectedBy(j *earlierJob) bool {
	return j.Changed == nil || len(s.replacedBy(j, s.inputs))+len(s.missedModels(j)) == 0
}

// needsListingOf reports whether a finished job may have changed something that the new job may need.
func (s *search) needsListingOf(j *earlierJob) bool {
	return !s.loop.includes(j) && (s.mayMissModelsOf(j) || len(s.couldBeReplacedBy(j, s.inputs)) > 0)
}

// checkSynced checks a tree that is sent without --mirror.
func (r *Tracker) checkSynced(o client.SubmitOptions, u *upload) error {
	if len(u.inputs()) == 0 {
		return nil
	}
	ctx, cancel := r.queueContext()
	defer cancel()
	states, err := r.latestJobs(ctx, 1)
	if err != nil {
		return err
	}
	var open []mirror.Job
	for id, state := range states {
		if state.Array == "" && SyncedDir(state) == u.dir {
			open = append(open, id)
		}
	}
	slices.SortFunc(open, mirror.Job.Compare)
	return r.checkEarlier(ctx, o, u, open, open, states)
}

// checkMirrored checks a tree that is sent with --mirror.
func (r *Tracker) checkMirrored(o client.SubmitOptions, tree *worktree.Tree) error {
	ctx, cancel := r.queueContext()
	defer cancel()
	return mirror.View(r.Files, func(record *mirror.Record) error {
		all := record.Recent(len(record.Jobs))
		open := slices.DeleteFunc(slices.Clone(all), func(j mirror.Job) bool { return !record.Jobs[j].NeedsReminder() })
		return r.checkEarlier(ctx, o, mirroredUpload(record, tree), all, open, nil)
	})
}

// checkReusedUpload checks a rerun that has the files of the earlier job. The user has asked for
// those files, so only a job that the rerun waits for can make them outdated.
func (r *Tracker) checkReusedUpload(o client.SubmitOptions) error {
	if r.again == nil || r.Files != "" || len(r.awaited(o)) == 0 || !mirror.Exists(r.again.origin.Sync) {
		return nil
	}
	ctx, cancel := r.queueContext()
	defer cancel()
	repeated, err := r.earlier(r.again.ID)
	if err != nil || repeated.Bundle == nil {
		return err
	}
	dir := r.again.origin.Sync
	return mirror.View(dir, func(record *mirror.Record) error {
		open := slices.DeleteFunc(record.Recent(len(record.Jobs)), func(j mirror.Job) bool {
			return !record.Jobs[j].NeedsReminder() || !slices.Contains(r.awaited(o), j.ID)
		})
		return r.checkEarlier(ctx, o, recordedUpload(record, dir, record.GeneratedInBundle(repeated.Bundle.ID)), nil, open, nil)
	})
}

// checkEarlier records the changes that earlier jobs cause. all lists the project's jobs, and open
// those that may be unfetched, oldest first. states has the jobs that were already read, or is nil.
func (r *Tracker) checkEarlier(ctx context.Context, o client.SubmitOptions, u *upload, all, open []mirror.Job, states map[mirror.Job]*wire.Job) error {
	s := r.newSearch(o, u, all)
	u.unfetched = open
	if states == nil {
		var err error
		open = slices.DeleteFunc(slices.Clone(open), func(id mirror.Job) bool { return r.isKnownHarmless(s, id) })
		if open, states, err = r.readMany(ctx, open, len(all)); err != nil {
			return err
		}
	}
	found, errs := make([]*replacement, len(open)), make([]error, len(open))
	var lookups sync.WaitGroup
	slots := make(chan struct{}, parallelLookups)
	for i, id := range open {
		slots <- struct{}{}
		lookups.Go(func() {
			defer func() { <-slots }()
			found[i], errs[i] = r.findReplacement(ctx, s, id, states[id])
		})
	}
	lookups.Wait()
	aside, err := r.findAside(ctx, s)
	if err := cmp.Or(cmp.Or(errs...), err); err != nil {
		return err
	}
	found = slices.DeleteFunc(append(found, aside...), func(f *replacement) bool { return f == nil })
	// A repeated request returns the earlier job, and nothing runs.
	if slices.ContainsFunc(found, func(f *replacement) bool { return f.Request != "" && f.Request == o.RequestID }) {
		return nil
	}
	continued := sync.OnceValue(func() []mirror.Job { return r.continuedBySources(ctx, o, u.unfetched) })
	for _, f := range found {
		isRecorded := u.record != nil && u.record.Jobs[f.Job].Continued
		if isRecorded || slices.Contains(continued(), f.Job) {
			f.markContinued(u)
		} else if len(f.added) > 0 && r.repeatsLoop(ctx, s.loop, f.earlierJob, all) {
			f.added = nil
		}
	}
	if found, err = r.withoutSuperseded(ctx, o, found); err != nil {
		return err
	}
	r.addChanges(r.describeReplacements(o, u, found))
	if err := r.checkOutsideModels(ctx, o, s); err != nil {
		return err
	}
	return r.checkAwaited(ctx, o, u)
}

// isKnownHarmless reports whether the cache shows that a finished job does not affect the new one.
func (r *Tracker) isKnownHarmless(s *search, id mirror.Job) bool {
	if j := r.cachedJob(id, cacheListed); j != nil {
		s.addOutsideModel(j)
		return s.isUnaffectedBy(j)
	}
	j := r.cachedJob(id, cacheFinished)
	if j != nil {
		s.addOutsideModel(j)
	}
	return j != nil && !s.needsListingOf(j)
}

// readMany avoids a request for each job of a large sweep. It returns jobs without those that are
// known to be unfinished, and any states that it has read. total is the project's number of jobs.
func (r *Tracker) readMany(ctx context.Context, jobs []mirror.Job, total int) (_ []mirror.Job, states map[mirror.Job]*wire.Job, _ error) {
	if len(jobs) <= recentJobs {
		return jobs, nil, nil
	}
	owner, err := r.Config.Owner(ctx, r.Client, r.Submitter)
	if err != nil {
		return nil, nil, err
	}
	list, err := r.Client.Rows(ctx, wire.RowQuery{Submitter: owner, ByArray: true})
	if err != nil {
		return nil, nil, err
	}
	unfinished := map[string]bool{}
	for _, row := range list.Rows {
		unfinished[row.ID] = true
	}
	jobs = slices.DeleteFunc(jobs, func(j mirror.Job) bool { return unfinished[j.ID] })
	if len(jobs) > recentJobs {
		states, err = r.latestJobs(ctx, min(1+total/latestJobs, wire.MaxJoinedPages))
	}
	return jobs, states, err
}

// latestJobs returns pages of the user's latest jobs, with one member for each array.
func (r *Tracker) latestJobs(ctx context.Context, pages int) (map[mirror.Job]*wire.Job, error) {
	owner, err := r.Config.Owner(ctx, r.Client, r.Submitter)
	if err != nil {
		return nil, err
	}
	list, err := r.Client.Jobs(ctx, client.JobsOptions{Submitter: owner, Limit: latestJobs, Pages: pages, ByArray: true})
	states := map[mirror.Job]*wire.Job{}
	for i := range list {
		states[mirror.JobOf(&list[i])] = &list[i]
	}
	return states, err
}

// findReplacement returns what a job has made outdated, or nil. state is the job's state if it was
// already read.
func (r *Tracker) findReplacement(ctx context.Context, s *search, id mirror.Job, state *wire.Job) (_ *replacement, err error) {
	if cached := r.cachedJob(id, cacheListed); cached != nil && s.isUnaffectedBy(cached) {
		return nil, nil
	}
	if state == nil {
		if state, err = r.lookUp(ctx, id); err != nil {
			return nil, err
		}
	}
	if state == nil { // rc fetch would not find it either
		r.cacheJob(&earlierJob{Job: id}, cacheListed)
		return nil, nil
	}
	if !client.Terminal(state) {
		return nil, nil
	}
	j := earlierJobOf(state)
	s.addOutsideModel(j)
	if !s.needsListingOf(j) {
		r.cacheJob(j, cacheFinished)
		return nil, nil
	}
	if !r.mayHaveResults(ctx, state) { // they may have been deleted since they were listed
		r.cacheJob(j, cacheListed)
		return nil, nil
	}
	had := s.couldBeReplacedBy(j, s.inputs)
	switch err := r.listChanges(ctx, j); {
	case ctx.Err() != nil, failure.IsOverload(err):
		return nil, cmp.Or(err, context.Cause(ctx))
	case err != nil:
		return &replacement{earlierJob: j, names: s.everWritten(had), unlisted: err}, nil
	case j.Changed == nil:
		return nil, nil
	}
	return &replacement{earlierJob: j, names: s.replacedBy(j, had), added: s.missedModels(j), remains: true}, nil
}

// findAside returns the newer versions and added models that a fetch has set aside because of a conflict.
func (r *Tracker) findAside(ctx context.Context, s *search) (found []*replacement, err error) {
	if s.record == nil || r.Files == "" {
		return nil, nil
	}
	for id, aside := range s.record.Aside {
		if !aside.Complete || s.record.Jobs[id].NeedsReminder() {
			continue
		}
		j := &earlierJob{Job: id, Bundle: aside.Bundle, Sources: aside.Sources}
		j.Changed, j.Sizes = s.record.ChangesAside(id)
		f := &replacement{earlierJob: j, aside: true}
		for _, name := range s.inputs {
			if _, changed := j.Changed[name]; changed && s.had(j, name) {
				f.names = append(f.names, name)
			}
		}
		if f.names == nil && len(s.addedBy(j)) == 0 {
			continue
		}
		if j.state, err = r.lookUp(ctx, id); err != nil {
			return nil, err
		}
		if j.state != nil {
			j.Run, f.remains = earlierJobOf(j.state).Run, r.mayHaveResults(ctx, j.state)
		}
		f.added = s.missedModels(j)
		found = append(found, f)
	}
	return found, nil
}

// withoutSuperseded drops the files that --from or --resume provides, and leaves each other file
// only to the newest job that replaced it, because fetching that job settles the older ones. It
// returns the jobs oldest first.
func (r *Tracker) withoutSuperseded(ctx context.Context, o client.SubmitOptions, found []*replacement) ([]*replacement, error) {
	slices.SortFunc(found, func(a, b *replacement) int { return a.Compare(b.Job) })
	sources, known := r.sources(o), map[string]*earlierJob{}
	newest := map[string]*replacement{}
	var failed error
	for _, f := range slices.Backward(found) {
		isSettled := func(name string) bool {
			if later := newest[name]; later != nil && (later.Changed == nil || !later.Changed[name].Before(f.Changed[name])) {
				return true
			}
			newest[name] = f
			ids := sourcesOf(name, sources)
			if slices.Contains(ids, f.ID) || failed != nil {
				return true
			}
			var provided bool
			provided, failed = r.provides(ctx, ids, name, f.continued, known)
			return provided
		}
		f.names, f.added = slices.DeleteFunc(f.names, isSettled), slices.DeleteFunc(f.added, isSettled)
	}
	return slices.DeleteFunc(found, func(f *replacement) bool { return len(f.names)+len(f.added) == 0 }), failed
}

// provides reports whether one of the source jobs has a version of a file, or may still write one.
// With orLater, another checkpoint of its series suffices. known caches the jobs.
func (r *Tracker) provides(ctx context.Context, ids []string, name string, orLater bool, known map[string]*earlierJob) (bool, error) {
	for _, id := range ids {
		if describe.IsArrayID(id) { // each member's results go into a directory of their own
			continue
		}
		if known[id] == nil {
			state, err := r.Client.Job(ctx, id)
			if err != nil {
				return false, err
			}
			known[id] = earlierJobOf(state)
			if client.Terminal(state) {
				if err := r.listChanges(ctx, known[id]); err != nil {
					return false, fmt.Errorf("cannot check whether %s provides %q: %w", id, name, err)
				}
			}
		}
		j := known[id]
		if !client.Terminal(j.state) || !j.Changed[name].IsZero() {
			return true, nil
		}
		if orLater && slices.ContainsFunc(slices.Collect(maps.Keys(j.Sizes)), func(other string) bool { return seriesOf(other) == seriesOf(name) }) {
			return true, nil
		}
	}
	return false, nil
}

// sources returns the job's values of --from, and the job of --resume.
func (r *Tracker) sources(o client.SubmitOptions) []string {
	sources := o.From
	if r.again != nil {
		sources = r.again.sources
	}
	if o.Resume != "" {
		sources = append(slices.Clip(sources), o.Resume)
	}
	return sources
}

// awaited returns the IDs in --after and --after-any, sorted.
func (r *Tracker) awaited(o client.SubmitOptions) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(o.After, o.AfterAny, r.After, r.AfterAny))))
}

// checkAwaited records a change for each unfinished job in --after or --after-any that has the same
// model files. Other generated files are usually prepared data, which a pipeline only reads.
func (r *Tracker) checkAwaited(ctx context.Context, o client.SubmitOptions, u *upload) error {
	models := slices.DeleteFunc(u.everWritten(u.inputs()), func(name string) bool {
		return !checkpoint.HasModelExtension(name) || u.generated[name].By.IsArray() // jobs do not write to a-12/
	})
	if len(models) == 0 {
		return nil
	}
	var found []*replacement
	for _, id := range r.awaited(o) {
		if describe.IsArrayID(id) { // its results go to a-12/, and replace nothing
			continue
		}
		state, err := r.Client.Job(ctx, id)
		if err != nil && failure.CodeOf(err) != failure.ExitNotFound { // the submission reports an unknown job
			return err
		}
		if err != nil || client.Terminal(state) || state.Array != "" {
			continue
		}
		j := earlierJobOf(state)
		if names := slices.DeleteFunc(slices.Clone(models), func(name string) bool { return !j.keeps(name) || !u.had(j, name) }); len(names) > 0 {
			found = append(found, &replacement{earlierJob: j, names: names, remains: true})
		}
	}
	if len(r.sources(o)) > 0 {
		var err error
		if found, err = r.withoutSuperseded(ctx, o, found); err != nil {
			return err
		}
	}
	r.addChanges(r.describeReplacements(o, u, found))
	return nil
}
