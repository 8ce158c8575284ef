package stored

import (
	"context"
	"errors"
	"slices"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

// Ranks returns the ranks whose files a job ID refers to, in rank order: those that have run, or only
// the named one for rank 1 or higher. If there are none, it returns the job itself.
func Ranks(view *wire.JobView) []wire.Job {
	ranks := slices.DeleteFunc(slices.Clone(view.Ranks), func(rank wire.Job) bool {
		named := view.Job.Rank == 0 || rank.ID == view.Job.ID
		return !named || !HasRun(&rank)
	})
	if len(ranks) == 0 {
		return []wire.Job{view.Job}
	}
	return ranks
}

// HasRun reports whether a job's program has started in any attempt. Jobs from old versions have no Work.
func HasRun(job *wire.Job) bool {
	return (job.Work != nil && job.Work.Hosts != nil) || HostAttempt(job) > 0
}

// Scope is the set of files that a reader needs. Each scope includes the previous ones.
type Scope int

// The scopes.
const (
	NamedResults Scope = iota // what the job wrote at the paths of --results
	AllResults                // everything that the job wrote
	Directory                 // also the submitted files, which stored results omit
)

// Source says where to read a job's files.
type Source int

// The sources. A reader tries the other place if the first fails.
const (
	HostOnly Source = iota
	HostFirst
	ControllersFirst
)

// SourceOf chooses the source for a job or one of its ranks. It prefers the controllers only if the
// host cannot have anything more or newer in the scope.
func SourceOf(job *wire.Job, scope Scope) Source {
	version := job.Work.StoredVersion()
	switch {
	case version == nil:
		return HostOnly
	case !version.Complete, job.KeptBy != "": // the owner can change files in a kept hold
		return HostFirst
	case scope == Directory, scope == AllResults && job.Work.LacksRest():
		return HostFirst
	}
	return ControllersFirst
}

// RestExpiredText is the message for the restExpired result of OpenRank.
const RestExpiredText = "the controllers no longer have the files outside of --results"

// OpenRank opens everything that the controllers still store of a rank whose source is not HostOnly.
// restExpired means that only the paths of --results remain. The errors are those of Open.
func OpenRank(ctx context.Context, c Client, rank *wire.Job) (results *Results, restExpired bool, err error) {
	results, err = Open(ctx, All{c}, rank.ID, rank.ID)
	restExpired = errors.Is(err, client.ErrBundleLost) && rank.Work.Rest != nil && rank.Work.Stored != nil
	if restExpired {
		results, err = Open(ctx, c, rank.ID, rank.ID)
	}
	return results, restExpired, err
}

// Host returns the host to which the controllers assign a transfer of the rank's files.
func Host(rank *wire.Job) string {
	device := rank.DeviceID
	switch {
	case rank.Work != nil && len(rank.Work.Hosts) > 0:
		return rank.Work.Hosts[0]
	case device == "" && len(rank.EarlierAttempts) > 0:
		device = rank.EarlierAttempts[len(rank.EarlierAttempts)-1].DeviceID
	}
	host, _ := model.SplitDeviceID(device)
	return host
}

// HostAttempt returns the number of the last attempt of a rank whose program has started, or 0.
func HostAttempt(rank *wire.Job) (started uint32) {
	next := 1
	for _, a := range rank.EarlierAttempts {
		next = a.Number + 1
		if a.StartedAt != nil {
			started = uint32(a.Number)
		}
	}
	if rank.StartedAt != nil {
		return uint32(next)
	}
	return started
}
