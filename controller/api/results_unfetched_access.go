package api

import (
	"context"
	"errors"
	"math"
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// The job of an unfetched directory may have no record. These routes therefore pass the caller's
// owner key to the host, which compares it with the key that it has stored beside the directory.

// directoryAccess names a directory on a host, and the user who asks for it.
type directoryAccess struct {
	caller        *model.Job // from callerOnHost, with the directory's job number
	owner         string     // the caller's key
	number, lease uint64
}

func (v *view) parseDirectoryAccess(who auth.Identity, host string, in wire.UnfetchedDirectoryRequest) (a directoryAccess, _ error) {
	number, validJob := model.ParseJobID(in.JobID)
	lease, validLease := model.ParseLeaseID(in.LeaseID)
	caller := submitterOf(who, in.Submitter)
	switch {
	case !validJob, in.LeaseID != "" && !validLease:
		return a, badRequest("name the directory by the job_id and lease_id that POST /v1/unfetched:list returns")
	case len(caller) > model.MaxNameBytes:
		return a, badRequest("a user's name can have at most %d bytes", model.MaxNameBytes)
	case v.Agent(host) == nil:
		return a, noSuchVolumeHost(host)
	}
	a = directoryAccess{caller: callerOnHost(host, caller), owner: model.OwnerKey(who.Scope, caller), number: number, lease: lease}
	a.caller.Number = number
	return a, nil
}

// deleteUnfetched is like deleteResults, for one directory. It also works on full disks.
func (s *server) deleteUnfetched(ctx context.Context, c *call, in wire.UnfetchedDirectoryRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	d := v.directoryDeletion(c.who, c.target, in)
	if d.refused != nil {
		return nil, d.refused
	}
	if _, err := s.runDeletions(ctx, v, c, []*deletion{d}, false); err != nil {
		return nil, err
	}
	return d.hosts[0], nil
}

// directoryDeletion checks and plans the deletion of one unfetched directory.
func (v *view) directoryDeletion(who auth.Identity, host string, in wire.UnfetchedDirectoryRequest) *deletion {
	a, err := v.parseDirectoryAccess(who, host, in)
	if err != nil {
		return &deletion{refused: err}
	}
	// The host learns with a delay that a new job needs the directory.
	if job := v.Job(a.number); job != nil && slices.ContainsFunc(v.Ranks(job), needsItsResults) {
		return &deletion{hosts: []wire.HostDeletion{{Host: host, State: wire.DeletionInUse}}}
	}
	order := wire.DeleteOrder{Unfetched: true, Directory: a.number, Lease: a.lease, Owner: a.owner, Admin: who.Role == model.RoleAdmin}
	return &deletion{number: a.number, by: a.caller.Submitter, hosts: []wire.HostDeletion{{Host: host}}, orders: []wire.DeleteOrder{order}}
}

func (s *server) readUnfetched(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	return s.frames(w, r, who, s.parseUnfetchedRead)
}

// parseUnfetchedRead gives administrators no more access than other users.
func (s *server) parseUnfetchedRead(r *http.Request, who auth.Identity) (output, error) {
	q := queryOf(r)
	read := &wire.ServedRead{
		Unfetched: true, Version: q.Get("version"), From: q.int("offset", 0, math.MaxInt64, 0), Until: q.int("until", 0, math.MaxInt64, 0),
	}
	if q.err != nil {
		return output{}, q.err
	}
	v, err := s.viewFor(r, false)
	if err != nil {
		return output{}, err
	}
	in := wire.UnfetchedDirectoryRequest{Submitter: q.Get("submitter"), JobID: q.Get("job"), LeaseID: q.Get("lease")}
	a, err := v.parseDirectoryAccess(who, r.PathValue("id"), in)
	if err != nil {
		return output{}, err
	}
	read.Owner = a.owner
	read.Part = model.LayerPart{Job: in.JobID, Host: a.caller.Host, Directory: a.number, Lease: a.lease}
	return output{job: a.caller, index: v.Index(), served: read, query: r.URL.Query()}, nil
}

// markUnfetchedRead passes a receipt to a host. If the host is unreachable, the directory stays in
// the list of unfetched results.
func (s *server) markUnfetchedRead(ctx context.Context, c *call, in wire.UnfetchedReceipt) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	a, err := v.parseDirectoryAccess(c.who, c.target, in.UnfetchedDirectoryRequest)
	if err != nil {
		return nil, err
	}
	if _, err := bundle.ParseSum(in.Version); err != nil {
		return nil, badRequest("version must be the version in the directory's index")
	}
	order := &wire.UnfetchedOrder{Fetched: in.Version, Directory: a.number, Lease: a.lease, Owner: a.owner}
	if _, err := s.frameOfHost(ctx, a.caller, wire.StreamOpen{Unfetched: order}); errors.Is(err, raftnode.ErrNotLeader) {
		return nil, err
	}
	return nil, nil
}
