package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

func (s *server) deleteResultsRoutes() []route {
	return []route{{
		pattern: "POST /v1/jobs/{id}/results/delete", role: model.RoleClient, write: change(s.deleteResults), unlogged: true,
		summary: "Delete the directories of a finished job on its hosts, by its complete ID. Only for its owner and for administrators. " +
			"Files stored on the controllers are kept unless purge is set. The request is idempotent.",
		request: wire.DeleteResultsRequest{}, optional: true, response: wire.ResultsDeletion{},
		codes: ownedCodes(command.NoResults, wire.CodeResultsInUse, command.FeatureRefused),
	}, {
		pattern: "POST /v1/results/delete", role: model.RoleClient, write: change(s.deletePage), unlogged: true, large: true,
		summary: "Delete the directories of up to 500 finished jobs, or up to 500 unfetched directories, under the same rules as a single one. " +
			"A refused deletion does not affect the others. The request is idempotent.",
		request: wire.DeletionPage{}, response: wire.DeletionPageResult{},
		codes: []command.Code{command.FeatureRefused},
	}}
}

// recordWithin is how long an action, such as a deletion, waits for its audit log entry to commit.
const recordWithin = 2 * time.Second

// deletion is the state of the request to delete one job's files, or one unfetched directory.
type deletion struct {
	refused error  // if set, nothing is deleted
	number  uint64 // of the job; 0 if there is nothing to do
	by      string
	ranks   []*model.Job // whose files it deletes; nil for an unfetched directory
	// hosts is sorted by name, and receives the outcomes of orders, which has the same sequence.
	hosts  []wire.HostDeletion
	orders []wire.DeleteOrder
}

// deleteResults deletes the files of one job.
func (s *server) deleteResults(ctx context.Context, c *call, in wire.DeleteResultsRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	d := v.jobDeletion(c.who, v.exactJob, c.target, in)
	purged, err := s.runDeletions(ctx, v, c, []*deletion{d}, in.Purge)
	if err := cmp.Or(d.refused, err); err != nil {
		return nil, err
	}
	return wire.ResultsDeletion{JobID: model.JobID(d.number), Hosts: d.hosts, Purge: purged}, nil
}

// deletePage deletes the files of several jobs, or several unfetched directories.
func (s *server) deletePage(ctx context.Context, c *call, in wire.DeletionPage) (any, error) {
	switch {
	case len(in.Directories) > 0 && (len(in.Jobs) > 0 || in.Purge):
		return nil, badRequest("directories cannot be combined with jobs or purge; send separate requests")
	case len(in.Jobs)+len(in.Directories) > wire.MaxDeletionPage:
		return nil, badRequest("the request has too many jobs or directories; send at most %d at once", wire.MaxDeletionPage)
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	var all []*deletion
	for _, id := range in.Jobs {
		all = append(all, v.jobDeletion(c.who, v.jobOfPage, id, wire.DeleteResultsRequest{Submitter: in.Submitter, Purge: in.Purge}))
	}
	for _, dir := range in.Directories {
		request := wire.UnfetchedDirectoryRequest{Submitter: in.Submitter, JobID: dir.JobID, LeaseID: dir.LeaseID}
		all = append(all, v.directoryDeletion(c.who, dir.Host, request))
	}
	out := wire.DeletionPageResult{Deletions: make([]wire.PagedDeletion, len(all))}
	if out.Purge, err = s.runDeletions(ctx, v, c, all, in.Purge); err != nil {
		return nil, err
	}
	for i, d := range all {
		out.Deletions[i].Hosts = d.hosts
		if refused := refusalOfJob(d.refused); refused != nil {
			out.Deletions[i] = wire.PagedDeletion{Hosts: []wire.HostDeletion{}, Refused: refused, Status: statusOf(refused.Code)}
		} else if d.refused != nil {
			return nil, d.refused
		}
	}
	return out, nil
}

// jobDeletion checks and plans the deletion of a finished job's files.
// find looks up the job.
func (v *view) jobDeletion(who auth.Identity, find func(id string) (*model.Job, error), id string, in wire.DeleteResultsRequest) *deletion {
	job, err := find(id)
	if err != nil {
		return &deletion{refused: err}
	}
	by := submitterOf(who, in.Submitter)
	owns := job.OwnedBy(who.Scope, by)
	if !owns && who.Role != model.RoleAdmin {
		return &deletion{refused: refuse(string(command.NotJobOwner), "job %s belongs to %s, and only its owner or an administrator can delete its results%s",
			job.ID(), job.Submitter, fsm.OwnerAdvice(job, who.Scope, by)).with(steps.ShowSelf, steps.ListOwnJobs)}
	}
	// A multi-node job consists of one job (rank) per host. Naming rank 0 deletes the files of all
	// ranks, and so does a purge. Naming any other rank deletes only that rank's files.
	ranks := []*model.Job{job}
	if job.Rank == 0 || in.Purge {
		ranks = v.Ranks(job)
	}
	if err := checkDeletable(ranks); err != nil {
		return &deletion{refused: err}
	}
	d := &deletion{number: job.Number, by: by, ranks: ranks, hosts: []wire.HostDeletion{}}
	rankOn := v.ranksByHost(ranks)
	for _, host := range slices.Sorted(maps.Keys(rankOn)) {
		order := wire.DeleteOrder{Directory: rankOn[host].DirectoryNumber(host), Owner: job.OwnerKey(), Admin: !owns}
		if in.Purge && job.Bundle != nil {
			order.Bundle = job.Bundle.ID
		}
		d.hosts = append(d.hosts, wire.HostDeletion{Host: host})
		d.orders = append(d.orders, order)
	}
	return d
}

// runDeletions records the deletions that are not refused, and then sends them to the hosts. With
// purge, it also deletes the controllers' copies of the files, and returns what remains of them.
//
// Without purge, it must work when a disk is full, so it depends neither on committing a Raft
// log entry nor on running a helper job on the host. The cluster state therefore learns of the
// deletion only later, as for any deletion on a host: when the host asks to release its copy of the
// results, or when another job needs them.
func (s *server) runDeletions(ctx context.Context, v *view, c *call, all []*deletion, purge bool) (left *wire.Purge, err error) {
	c.index = v.Index()
	all = permitted(all)
	for _, d := range all {
		s.Logger.Info("deleting a job's files on request", "job", d.number, "unfetched", d.ranks == nil, "by", d.by, "role", c.who.Role)
	}
	if purge && len(all) > 0 {
		left, err = s.purge(ctx, c, all)
	} else {
		err = s.recordDeletions(ctx, v, c, all)
	}
	if err != nil {
		return nil, err
	}
	progress.Report(ctx)
	return left, s.deleteOnHosts(ctx, permitted(all))
}

// permitted returns the deletions that may proceed.
func permitted(all []*deletion) []*deletion {
	return slices.DeleteFunc(slices.Clone(all), func(d *deletion) bool { return d.refused != nil || d.number == 0 })
}

// recordDeletions calls recordDeletion for each deletion. It fails only if the request must be
// repeated, not if an entry cannot be committed.
func (s *server) recordDeletions(ctx context.Context, v *view, c *call, all []*deletion) error {
	errs, err := s.deletionPages.proposeEach(ctx, len(all), func(i int) error {
		return s.recordDeletion(ctx, v, c.who, &command.ResultsDelete{Job: all[i].number, By: all[i].by})
	})
	if err := cmp.Or(err, ifNotLeader(errs)); err != nil {
		return err
	}
	for i, err := range errs {
		if err != nil {
			s.Logger.Warn("the deletion is missing from the audit log", "job", all[i].number, "err", err)
		}
	}
	return nil
}

// recordDeletion records an attempted deletion for rc audit. Call it before contacting the hosts, so
// that a crash of the leader cannot hide a deletion. Clients repeat the request until all hosts are
// done, so the request ID is derived from the job and user to avoid duplicate entries.
func (s *server) recordDeletion(ctx context.Context, v *view, who auth.Identity, b *command.ResultsDelete) error {
	request := command.Request{Scope: auth.OwnScope(who), ID: storedRequestID("d:", model.JobID(b.Job)+" "+b.By)}
	if v.FeatureLevel() < command.LevelResultsDelete || v.RequestFor(request.Scope, request.ID) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	_, err := s.proposeBoth(ctx, &call{who: who}, request, command.Request{}, b)
	return err
}

// purge deletes jobs' files from the controllers' disks. It first records each deletion in the
// replicated state, because otherwise the controllers would restore the files from each other. If
// the lease table rejects one, purge marks it as refused.
func (s *server) purge(ctx context.Context, c *call, all []*deletion) (*wire.Purge, error) {
	if _, err := s.viewAtLevel(ctx, command.LevelPurge, "purges"); err != nil {
		return nil, err
	}
	errs, err := s.deletionPages.proposeEach(ctx, len(all), func(i int) error {
		job, by := all[i].ranks[0], all[i].by
		if job.WorkState().Purged {
			return nil
		}
		request := command.Request{Scope: auth.OwnScope(c.who), ID: storedRequestID("p:", job.ID()+" "+by)}
		_, err := s.proposeBoth(ctx, &call{who: c.who}, request, command.Request{}, &command.ResultsDelete{Job: job.Number, By: by, Purge: true})
		return err
	})
	if err != nil {
		return nil, err
	}
	ranksByOwner := map[string][]*model.Job{}
	for i, d := range all {
		switch {
		case errs[i] == nil:
			owner := d.ranks[0].OwnerKey()
			ranksByOwner[owner] = append(ranksByOwner[owner], d.ranks...)
		case refusalOfJob(errs[i]) != nil:
			d.refused = errs[i]
		default:
			return nil, errs[i]
		}
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	left := new(wire.Purge)
	for _, owner := range slices.Sorted(maps.Keys(ranksByOwner)) {
		progress.Report(ctx)
		ranks := ranksByOwner[owner]
		var ids []string
		for _, j := range ranks {
			ids = append(ids, fsm.BundlesOf(j)...)
		}
		slices.Sort(ids)
		own := s.backend.Purge(ctx, owner, slices.Compact(ids), v.BundleUsers(ranks[0]))
		left.Controllers = append(left.Controllers, own.Controllers...)
		left.SameFiles = append(left.SameFiles, own.SameFiles...)
		left.OtherFiles = append(left.OtherFiles, own.OtherFiles...)
	}
	slices.Sort(left.Controllers)
	left.Controllers = slices.Compact(left.Controllers)
	return left, nil
}

func checkDeletable(ranks []*model.Job) error {
	for _, j := range ranks {
		switch {
		case j.Kind != model.KindJob || !j.HasDirectory():
			return refuse(string(command.NoResults), "%s %s has no directory of its own, so it has no results to delete", j.Kind, j.ID())
		case !j.State.Terminal():
			return refuse(wire.CodeResultsInUse, "job %s is still active and needs its files; wait for it to finish", j.ID()).
				with(suggest.RC("Or stop it", "kill", j.ID()))
		case j.WorkState().Read:
			return refuse(wire.CodeResultsInUse, "a service or an unfinished job uses the results of job %s through --from or --resume; wait for it to finish, or stop it", j.ID())
		}
	}
	return nil
}

// ranksByHost finds the registered hosts that may have a directory of a job, even from an earlier
// attempt. ranks is the job itself or, for a multi-node job, one job per host. The result maps each
// host to one of the ranks that ran there.
func (v *view) ranksByHost(ranks []*model.Job) map[string]*model.Job {
	rankOn := map[string]*model.Job{}
	for _, j := range ranks {
		hosts := []string{j.Host, j.FilesHost, j.WorkState().Run.Host}
		for _, a := range j.Earlier {
			if a.StartedAtMS != 0 && len(a.Devices) > 0 {
				host, _ := model.SplitDeviceID(a.Devices[0])
				hosts = append(hosts, host)
			}
		}
		for _, host := range hosts {
			if v.Agent(host) != nil {
				rankOn[host] = j
			}
		}
	}
	return rankOn
}

// deleteOnHosts sends each host its orders concurrently, and stores the outcomes in the deletions.
// An unreachable host gets the state wire.DeletionHostAway, and does not cause an error.
func (s *server) deleteOnHosts(ctx context.Context, all []*deletion) error {
	orders, outcomes := map[string][]wire.DeleteOrder{}, map[string][]*wire.HostDeletion{}
	for _, d := range all {
		for i, order := range d.orders {
			host := d.hosts[i].Host
			orders[host] = append(orders[host], order)
			outcomes[host] = append(outcomes[host], &d.hosts[i])
		}
	}
	hosts := slices.Collect(maps.Keys(orders))
	errs := make([]error, len(hosts))
	var requests sync.WaitGroup
	for i, host := range hosts {
		requests.Go(func() {
			var done []wire.HostResults
			done, errs[i] = s.deleteOnHost(ctx, callerOnHost(host, all[0].by), orders[host])
			for k, outcome := range outcomes[host] {
				outcome.State = wire.DeletionHostAway
				if k < len(done) {
					outcome.State, outcome.Bytes = done[k].State, done[k].Bytes
				}
			}
		})
	}
	requests.Wait()
	return ifNotLeader(errs)
}

// deleteOnHost sends orders to the host of caller, and returns their outcomes. After an error, it
// returns only the first ones.
func (s *server) deleteOnHost(ctx context.Context, caller *model.Job, orders []wire.DeleteOrder) (done []wire.HostResults, _ error) {
	open := wire.StreamOpen{Deletions: &wire.DeleteOrders{List: orders}}
	if len(orders) == 1 {
		open = wire.StreamOpen{Job: model.JobID(orders[0].Directory), Delete: &orders[0]}
	}
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	conn, err := s.backend.Attach(ctx, caller, 0, open)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for range orders {
		frame, err := wire.ReadFrame(conn, nil)
		if err != nil {
			return done, err
		}
		outcome, err := frame.HostResults()
		if err != nil {
			return done, err
		}
		done = append(done, outcome)
	}
	return done, nil
}
