package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/internal/version"
	"rcd/model"
	"rcd/wire"
)

func (s *server) releaseRoutes() []route {
	return []route{{
		pattern: "POST /v1/jobs/{id}/results/release", role: model.RoleAgent, write: change(s.releaseResults), unlogged: true,
		summary: "Record that the controllers have the last copy of stored results. Only for their host, before it deletes them.",
		request: wire.ResultsRelease{}, codes: []command.Code{wire.CodeBundleMissing, command.FeatureRefused, wire.CodeNotReady},
	}}
}

// releaseResults handles a host's notice that it is deleting its copy of a job's results, which leaves
// the controllers with the only copy. It verifies twice that the controllers have the files. The first
// check keeps a false record out of the cluster state. The second follows the record, because until
// the record exists, a controller may evict the files.
func (s *server) releaseResults(ctx context.Context, c *call, in wire.ResultsRelease) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	if v.FeatureLevel() < command.LevelServed {
		return nil, refuse(string(command.FeatureRefused), "last copies need %s; complete the upgrade", version.OfLevel(command.LevelServed)).
			with(steps.ShowVersions)
	}
	release := &command.ResultsRelease{JobRef: model.JobRef{Lease: in.Lease}, Rest: in.Rest}
	release.Job, _ = model.ParseJobID(c.target)
	job := v.Job(release.Job)
	if job != nil {
		release.Host = job.WorkState().Run.Host
	}
	notStored := refuse(wire.CodeBundleMissing, "the controllers do not keep results of job %.40s under lease %s from this host; keep them there", c.target, model.LeaseID(in.Lease))
	versions := v.Releasable(release, v.now.UnixMilli())
	if versions == nil || c.who.Role != model.RoleAgent || !c.who.ActsFor(release.Host) {
		return nil, notStored
	}
	if err := checkVersions(ctx, s.backend, job, versions); err != nil {
		return nil, err
	}
	switch result, err := s.proposeBoth(ctx, &call{}, command.Request{}, command.Request{}, release); {
	case result.Code == command.NoResults:
		return nil, notStored
	case err != nil:
		return nil, err
	}
	return nil, checkVersions(ctx, s.backend, job, versions)
}

// checkVersions verifies that a quorum stores every nonempty version of a job's results.
func checkVersions(ctx context.Context, bundles BundleBackend, job *model.Job, versions []*model.Version) error {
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

// lastCopiesAdvice tells the owner of j which last copies take the most space on the controllers. It
// is zero if the owner has none.
func (v *view) lastCopiesAdvice(j *model.Job) suggest.Message {
	owner := j.OwnerKey()
	jobs := slices.DeleteFunc(v.LastCopies(j.Submitter), func(other *model.Job) bool { return other.OwnerKey() != owner })
	if len(jobs) == 0 {
		return suggest.Message{}
	}
	slices.SortStableFunc(jobs, func(a, b *model.Job) int { return cmp.Compare(v.LastCopyBytes(b), v.LastCopyBytes(a)) })
	var largest []string
	for _, other := range jobs[:min(len(jobs), maxNamed)] {
		largest = append(largest, fmt.Sprintf("%s (%s)", other.ID(), textfmt.Size(v.LastCopyBytes(other))))
	}
	return suggest.Textf("the controllers keep the only copy of the results of %s; download what you need, then delete them",
		strings.Join(largest, ", ")).With(steps.ListUnfetched, suggest.RC("Delete the largest", "files", model.JobID(jobs[0].FirstRank()), "--purge"))
}
