package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// Hosts keep unfetched results for longer than the job history may keep their jobs, and a restore
// loses jobs too. The leader therefore asks the hosts, and uses the history only to add details.

func (s *server) unfetchedRoutes() []route {
	return []route{{
		pattern: "POST /v1/unfetched:list", role: model.RoleClient, write: change(s.listUnfetched), unlogged: true, class: bulk,
		summary: "List your unfetched results by job, or another user's for an administrator. It changes nothing. Unless a host's state is complete, the host may have more.",
		request: wire.UnfetchedRequest{}, optional: true, response: wire.UnfetchedList{},
		codes: []command.Code{wire.CodeNotFound},
	}, {
		pattern: "POST /v1/hosts/{id}/unfetched/delete", role: model.RoleClient, write: change(s.deleteUnfetched), unlogged: true,
		summary: "Permanently delete one unfetched directory on a host. Unless you own it or are an administrator, the state is nothing. The request is idempotent.",
		request: wire.UnfetchedDirectoryRequest{}, response: wire.HostDeletion{},
		codes: []command.Code{wire.CodeNotFound},
	}, {
		pattern: "GET /v1/hosts/{id}/unfetched/files", role: model.RoleClient, read: within(s.readers, s.readUnfetched), class: exempt,
		summary: "Stream the results in one of your unfetched directories, in frames. The format is internal to rc.",
		query: []parameter{
			{"job", "the job_id of the directory (required)", ""},
			{"lease", "its lease_id (default: that of any attempt)", ""},
			{"submitter", "your name, if your token has none", ""},
			{"version", "the version in the index; without it, the response is the index", ""},
			{"offset", "offset of the first byte of data", uint64(0)},
			{"until", "the offset after the last byte", uint64(0)},
		},
		status: http.StatusSwitchingProtocols, codes: []command.Code{wire.CodeNotFound},
	}, {
		pattern: "POST /v1/hosts/{id}/unfetched/fetched", role: model.RoleClient, write: change(s.markUnfetchedRead), unlogged: true,
		summary: "Report that you have downloaded all results in one of your unfetched directories, so that automatic cleanup may delete it.",
		request: wire.UnfetchedReceipt{}, codes: []command.Code{wire.CodeNotFound},
	}}
}

// unfetchedQuery is a wire.UnfetchedRequest whose caller may see all the results that it selects.
type unfetchedQuery struct {
	// owner is the caller's key, if the query is for the caller's own results. Otherwise, the query
	// is for all results of the submitter user, or for everybody's if user is "".
	owner, user string
	job         uint64 // 0: every job
}

// selects reports whether the query selects results with an owner key and a submitter.
func (q unfetchedQuery) selects(owner, submitter string) bool {
	if q.owner != "" {
		return owner == q.owner
	}
	return q.user == "" || submitter == q.user
}

func parseUnfetchedQuery(who auth.Identity, in wire.UnfetchedRequest) (q unfetchedQuery, _ error) {
	caller := submitterOf(who, in.Submitter)
	number, validJob := model.ParseJobID(in.JobID)
	isAdmin, ofOthers := who.Role == model.RoleAdmin, in.AllUsers || cmp.Or(in.User, caller) != caller
	switch {
	case ofOthers && !isAdmin:
		return q, refuse(wire.CodeForbidden, "only an administrator can list the results of other users").with(steps.ListUnfetched)
	case in.AllUsers && in.User != "":
		return q, badRequest("set either user or all_users")
	case in.JobID != "" && !validJob:
		return q, badRequest("job_id must be a complete job ID, such as j-7")
	case max(len(in.User), len(caller)) > model.MaxNameBytes:
		return q, badRequest("a user's name can have at most %d bytes", model.MaxNameBytes)
	case in.AllUsers, isAdmin && in.User != "":
		return unfetchedQuery{user: in.User, job: number}, nil
	case caller == "":
		return q, badRequest("your token has no name; set submitter to your name")
	}
	return unfetchedQuery{owner: model.OwnerKey(who.Scope, caller), user: caller, job: number}, nil
}

func (s *server) listUnfetched(ctx context.Context, c *call, in wire.UnfetchedRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	if err := takeSlot(ctx); err != nil {
		return nil, err
	}
	c.index = v.Index()
	q, err := parseUnfetchedQuery(c.who, in)
	if err != nil {
		return nil, err
	}
	agents := v.Agents()
	if in.Host != "" {
		if agents = []*model.Agent{v.Agent(in.Host)}; agents[0] == nil {
			return nil, noSuchVolumeHost(in.Host)
		}
	}
	// As for deleteResults, rank 0 stands for all ranks, and any other rank only for its own directories.
	job := v.Job(q.job)
	laterRank := job != nil && job.Rank > 0
	var rankOn map[string]*model.Job
	if laterRank {
		rankOn = v.ranksByHost([]*model.Job{job})
		agents = slices.DeleteFunc(slices.Clone(agents), func(a *model.Agent) bool { return rankOn[a.Host] == nil })
	} else if job != nil {
		rankOn = v.ranksByHost(v.Ranks(job))
	}
	releaseSlot(ctx, len(agents)*hostRequestBytes)
	replies, errs := make([]wire.UnfetchedReply, len(agents)), make([]error, len(agents))
	var requests sync.WaitGroup
	for i, a := range agents {
		order := &wire.UnfetchedOrder{Owner: q.owner, Submitter: q.user, AllUsers: q.user == "", Directory: q.job}
		if rank := rankOn[a.Host]; rank != nil {
			order.Directory = rank.DirectoryNumber(a.Host)
		}
		requests.Go(func() {
			replies[i], errs[i] = s.unfetchedOnHost(ctx, a.Host, submitterOf(c.who, in.Submitter), order)
		})
	}
	stop := progress.Busy(ctx, time.Minute) // or the client reports the controller as unresponsive
	requests.Wait()
	stop()
	if err := errors.Join(errs...); errors.Is(err, raftnode.ErrNotLeader) {
		return nil, err
	}
	// An unresponsive host may have used up the deadline of ctx, but the listing is still valid.
	if err := takeSlot(context.WithoutCancel(ctx)); err != nil {
		return nil, err
	}
	out := wire.UnfetchedList{Results: []wire.UnfetchedResults{}, Hosts: []wire.UnfetchedHost{}}
	add := func(owner string, results wire.UnfetchedResults) {
		if q.selects(owner, results.User) {
			out.Results = append(out.Results, results)
		} else if results.User == q.user {
			out.OtherTokenBytes += results.Bytes
		}
	}
	for i, a := range agents {
		// Every host is asked for a job, because a restore can lose the record of an attempt. But a job's
		// list is not incomplete because of a host on which the job is not known to have run.
		state := replies[i].State
		unrelated := job != nil && rankOn[a.Host] == nil && in.Host == ""
		if unrelated && state == wire.InventoryHostAway {
			continue
		}
		out.Hosts = append(out.Hosts, wire.UnfetchedHost{Host: a.Host, State: state, Message: unfetchedMessages[state]})
		for _, dir := range replies[i].Directories {
			add(dir.Owner, v.describeDirectory(a.Host, dir))
		}
	}
	if in.Host == "" && !laterRank { // a last copy can be purged only for all ranks
		for _, last := range v.lastCopiesFor(q) {
			add(last.owner, last.UnfetchedResults)
		}
	}
	slices.SortStableFunc(out.Results, func(a, b wire.UnfetchedResults) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return out, nil
}

// unfetchedMessages explains each wire.UnfetchedHost.State except the complete one.
var unfetchedMessages = map[string]string{
	wire.InventoryHostAway:  msgVolumesHostAway,
	wire.InventoryMeasuring: "the host is still measuring its directories; try again in a minute",
	wire.InventoryPartial:   fmt.Sprintf("only the %d largest directories are listed; delete some to see the others", wire.MaxHostUnfetched),
}

// unfetchedOnHost asks a host for its unfetched directories. The reply is usable even if the error is
// not nil: its state then says that the host is unreachable, or needs more time.
func (s *server) unfetchedOnHost(ctx context.Context, host, caller string, order *wire.UnfetchedOrder) (wire.UnfetchedReply, error) {
	away := wire.UnfetchedReply{State: wire.InventoryHostAway}
	ctx, cancel := progress.WithTimeout(ctx, hostTimeout)
	defer cancel()
	conn, err := s.backend.Attach(ctx, callerOnHost(host, caller), 0, wire.StreamOpen{Unfetched: order})
	if err != nil {
		return away, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var dirs []wire.HostDirectory
	for len(dirs) <= wire.MaxHostUnfetched {
		frame, err := wire.ReadFrame(conn, nil)
		if err != nil && ctx.Err() != nil { // the host has a session, so it is only slow
			return wire.UnfetchedReply{State: wire.InventoryMeasuring}, err
		} else if err != nil {
			return away, err
		}
		progress.Report(ctx)
		reply, err := frame.Unfetched()
		if err != nil {
			return away, err
		}
		dirs = append(dirs, reply.Directories...)
		if reply.State != "" {
			return wire.UnfetchedReply{Directories: dirs, State: reply.State}, nil
		}
	}
	return away, fmt.Errorf("host %q has sent more than %d directories", host, wire.MaxHostUnfetched)
}

// callerOnHost returns a placeholder for Backend.Attach, which uses only a job's host, and its
// submitter because each user may open only a share of a host's streams.
func callerOnHost(host, caller string) *model.Job {
	return &model.Job{Host: host, JobSpec: model.JobSpec{Submitter: caller}}
}

// describeDirectory combines a host's description of a directory with the job history.
func (v *view) describeDirectory(host string, dir wire.HostDirectory) wire.UnfetchedResults {
	out := wire.UnfetchedResults{
		JobID: model.JobID(dir.Directory), Kind: wire.UnfetchedNotInHistory, Host: host, User: dir.Submitter,
		Bytes: dir.Bytes, AgeSeconds: max(dir.AgeMS, 0) / 1000, InUse: dir.InUse, Path: dir.Path,
	}
	if dir.Lease != 0 {
		out.LeaseID = model.LeaseID(dir.Lease)
	}
	// After a restore, a job that was running has a record, but with an unknown owner.
	job := v.Job(dir.Directory)
	if job == nil || dir.OtherCluster || cmp.Or(dir.Owner, job.OwnerKey()) != job.OwnerKey() {
		return out
	}
	ranks := v.Ranks(job)
	ranLastThere := func(j *model.Job) bool { return cmp.Or(j.WorkState().Run.Host, j.Host) == host }
	out.Kind = wire.UnfetchedDirectory
	if dir.SetAside || !slices.ContainsFunc(ranks, ranLastThere) {
		out.Kind = wire.UnfetchedEarlierAttempt
	}
	if dir.OnlyRest || out.Kind == wire.UnfetchedEarlierAttempt {
		out.FetchFlag = "--unfetched"
	}
	out.Name, out.Array = job.Name, arrayIDOf(job)
	out.InUse = out.InUse || slices.ContainsFunc(ranks, needsItsResults)
	return out
}

// lastCopy is the results of a job that only the controllers have.
type lastCopy struct {
	owner string
	wire.UnfetchedResults
}

// lastCopiesFor returns the last copies of a query's user and job, oldest first. The ranks of a
// multi-node job share one entry.
func (v *view) lastCopiesFor(q unfetchedQuery) (all []*lastCopy) {
	nowMS := v.now.UnixMilli()
	byJob := map[uint64]*lastCopy{}
	for _, kept := range v.KeptResults(nowMS) {
		job, first := kept.Job, kept.Job.FirstRank()
		if !kept.Last || cmp.Or(q.user, job.Submitter) != job.Submitter || cmp.Or(q.job, first) != first {
			continue
		}
		if byJob[first] == nil {
			ranks := v.Ranks(job)
			byJob[first] = &lastCopy{kept.Owner, wire.UnfetchedResults{
				JobID: ranks[0].ID(), Kind: wire.UnfetchedLastCopy, User: job.Submitter, Name: job.Name, Array: arrayIDOf(job),
				InUse: slices.ContainsFunc(ranks, needsItsResults),
			}}
			all = append(all, byJob[first])
		}
		// SinceMS counts only uptime, so a jump of the clock cannot make results old enough to delete.
		byJob[first].AgeSeconds = max(nowMS-kept.SinceMS, 0) / 1000
		if saved := job.Work.Saved; saved != nil && saved.Bundle != nil && saved.Bundle.ID == kept.ID {
			byJob[first].FetchFlag = "--saved"
		}
		bundles := job.Work.Bundles()
		byJob[first].Bytes += bundles[slices.IndexFunc(bundles, func(b *model.Bundle) bool { return b.ID == kept.ID })].Bytes
	}
	return all
}

// needsItsResults reports whether a job may run again, or another job uses its results.
func needsItsResults(j *model.Job) bool { return !j.State.Terminal() || j.WorkState().Read }

func arrayIDOf(j *model.Job) string {
	if !j.InArray() {
		return ""
	}
	return model.ArrayID(j.Array)
}
