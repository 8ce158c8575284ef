package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/bundle"
	"rcd/internal/version"
	"rcd/model"
	"rcd/wire"
)

// evictionShown is how long a status reports that a last copy was evicted.
const evictionShown = 7 * 24 * time.Hour

func (s *server) releaseRoutes() []route {
	return []route{{
		pattern: "POST /v1/jobs/{id}/results/release", role: model.RoleAgent, write: change(s.releaseResults), unlogged: true,
		summary: "Record that the controllers have the last copy of stored results. Only for their host, which may then delete them.",
		request: wire.ResultsRelease{}, codes: []command.Code{wire.CodeBundleMissing, command.FeatureRefused, wire.CodeNotReady},
	}}
}

// releaseResults checks the bundles twice. The first check keeps a false record out of the lease table. Only the
// second one is a proof, because a controller can evict until the record exists.
func (s *server) releaseResults(ctx context.Context, c *call, in wire.ResultsRelease) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	bundles, ok := s.backend.(LastCopyBackend)
	if !ok || v.FeatureLevel() < command.LevelServed {
		return nil, refuse(string(command.FeatureRefused), "last copies need %s; complete the upgrade, see: rc version", version.OfLevel(command.LevelServed))
	}
	release := &command.ResultsRelease{JobRef: model.JobRef{Lease: in.Lease}, Rest: in.Rest}
	release.Job, _ = model.ParseJobID(c.target)
	job := v.Job(release.Job)
	if job != nil {
		release.Host = job.WorkState().Run.Host
	}
	notKept := refuse(wire.CodeBundleMissing, "the controllers do not keep results of job %.40s under lease %s from this host; keep them there", c.target, model.LeaseID(in.Lease))
	versions := v.Releasable(release, v.now.UnixMilli())
	if versions == nil || c.who.Role != model.RoleAgent || !c.who.ActsFor(release.Host) {
		return nil, notKept
	}
	if err := checkVersions(ctx, bundles, job, versions); err != nil {
		return nil, err
	}
	switch result, err := s.proposeBoth(ctx, &call{}, command.Request{}, command.Request{}, release); {
	case result.Code == command.NoResults:
		return nil, notKept
	case err != nil:
		return nil, err
	}
	return nil, checkVersions(ctx, bundles, job, versions)
}

func checkVersions(ctx context.Context, bundles LastCopyBackend, job *model.Job, versions []*model.Version) error {
	for _, version := range versions {
		if version.Bundle == nil {
			continue
		}
		id, err := bundle.ParseSum(version.Bundle.ID)
		if err == nil {
			err = bundles.CheckBundle(ctx, job.OwnerKey(), id)
		}
		if err != nil {
			return bundleError(err)
		}
	}
	return nil
}

// isNeededUpload reports whether the upload of an accepted request may take the room of last copies.
func (s *server) isNeededUpload(ctx context.Context, r *http.Request) bool {
	number, ofJob := model.ParseJobID(r.PathValue("id"))
	if !ofJob {
		return true // the files of a submit
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	return err == nil && needsUpload(v.Job(number))
}

// needsUpload reports whether an unfinished job needs the upload that is due for a job, which can be nil. The rest
// is stored only if it fits, and a reader can get served results from their host.
func needsUpload(j *model.Job) bool {
	if j == nil || j.Work == nil || j.WantsRest() {
		return false
	}
	return !j.State.Terminal() || j.Work.Read && !j.Work.Run.Served
}

// evictionProblems lists the jobs whose last copies were evicted, one problem for each user.
func (v *view) evictionProblems() (out []wire.Problem) {
	byUser := map[string][]*model.Job{}
	for _, j := range slices.Backward(v.EvictedSince(v.now.Add(-evictionShown).UnixMilli())) {
		byUser[j.Submitter] = append(byUser[j.Submitter], j)
	}
	for _, user := range slices.Sorted(maps.Keys(byUser)) {
		var ids []string
		for _, j := range byUser[user] {
			ids = append(ids, j.ID())
		}
		out = append(out, wire.Problem{
			Code: wire.ProblemEvicted, Since: optionalTime(byUser[user][0].Work.EvictedAtMS), Command: "rc describe " + ids[0],
			Message: fmt.Sprintf("the controllers have deleted results of %s that no host has, to make room for unfinished jobs: %s affected", user, areNamed(ids)),
		})
	}
	return out
}

// notesOf returns the notes of a rank. The one about an eviction is derived from the row.
func notesOf(w *model.Work) (notes []wire.WorkNote) {
	for _, n := range w.Notes {
		notes = append(notes, wire.WorkNote{Attempt: n.Attempt, At: wireTime(n.AtMS), Message: n.Text()})
	}
	if w.EvictedAtMS != 0 {
		notes = append(notes, wire.WorkNote{Attempt: w.Run.Attempt, At: wireTime(w.EvictedAtMS), Message: fsm.EvictionText(w)})
	}
	return notes
}

// applyKeep corrects the times in a result of wireWork, which knows only the default of keep_results_ms.
func (v *view) applyKeep(w *wire.Work) *wire.Work {
	if w == nil {
		return nil
	}
	for _, version := range []*wire.StoredResults{w.Stored, w.Rest, w.Saved} {
		if version != nil && version.Until != nil {
			*version.Until = version.Until.Add(time.Duration(v.KeepResultsMS())*time.Millisecond - model.DefaultKeepResults)
		}
	}
	return w
}
