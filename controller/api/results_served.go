package api

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
)

// servedRoutes returns the routes for host-to-host result transfers. Controllers relay the data
// without storing it.
func (s *server) servedRoutes() []route {
	return []route{
		{
			pattern: "GET /v1/jobs/{id}/served", role: model.RoleAgent, read: within(s.readers, s.served), class: exempt,
			summary: "Stream results that another host serves, in frames. Only for the host of a starting job, and for a part of its layers.",
			query: []parameter{
				{"of", "the job of the part", ""},
				{"lease", "the lease of the part", uint64(0)},
				{"part", "0: the result paths; 1: the other files", uint64(0)},
				{"only", "a path that the layer is restricted to; repeat for each path", ""},
				{"version", "the version in the index; without it, the response is the index", ""},
				{"offset", "offset of the first byte of data", uint64(0)},
				{"until", "the offset after the last byte", uint64(0)},
				{"verify", "check at the end that the files are unchanged", false},
			},
			status: http.StatusSwitchingProtocols, codes: ownedCodes(wire.CodeResultsChanged),
		}, {
			pattern: "GET /v1/jobs/{id}/fetch", role: model.RoleViewer, write: s.fetchProgress, unlogged: true, class: quick,
			summary:  "Show how much of the results from other hosts a starting job has received.",
			response: wire.Fetch{}, codes: []command.Code{wire.CodeNotFound},
		},
	}
}

func (s *server) served(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	return s.frames(w, r, who, s.parseServed)
}

// parseServed parses and authorizes a host's request to download an earlier job's results from
// another host. The sending host and its directory are looked up in the cluster state, so the
// caller cannot choose them.
func (s *server) parseServed(r *http.Request, who auth.Identity) (output, error) {
	q := queryOf(r)
	read := &wire.ServedRead{
		Only: r.URL.Query()["only"], Version: q.Get("version"), Verify: q.bool("verify", false),
		From: q.int("offset", 0, math.MaxInt64, 0), Until: q.int("until", 0, math.MaxInt64, 0),
	}
	wanted := model.LayerPart{
		Job: q.Get("of"), Lease: uint64(q.int("lease", 0, math.MaxInt64, 0)), Part: model.Part(q.int("part", 0, math.MaxUint8, 0)),
	}
	if q.err != nil {
		return output{}, q.err
	}
	v, err := s.viewFor(r, false)
	if err != nil {
		return output{}, err
	}
	job, err := v.jobWithFiles(r, who)
	if err != nil {
		return output{}, err
	}
	if who.Role != model.RoleAgent || job.State != model.JobAssigned {
		return output{}, refuse(wire.CodeForbidden, "only the host of job %s can fetch these files, before the job runs; use rc cp", job.ID()).
			with(steps.ShowSelf)
	}
	layers := v.Layers(job)
	// A request without a version asks only for the list of file names. Allow it to list all names
	// even if the job uses only some paths, so that the host can suggest the closest match for a
	// mistyped path. The same applies to results that the controllers store.
	if read.Version == "" && len(read.Only) == 0 {
		for i := range layers {
			layers[i].Only = nil
		}
	}
	var found bool
	if read.Part, found = servedPart(layers, wanted, read.Only); !found {
		return output{}, refuse(wire.CodeResultsChanged, "no host serves these files to job %s; list its layers again", job.ID())
	}
	read.Owner = job.OwnerKey()
	return output{job: job, index: v.Index(), served: read, query: r.URL.Query()}, nil
}

// servedPart looks for wanted in layers, the earlier jobs' results that a job uses as input. It
// matches files that another host sends directly, never those stored on the controllers. The
// layer's path filter (Layer.Only) must equal the last argument.
func servedPart(layers []model.Layer, wanted model.LayerPart, only []string) (model.LayerPart, bool) {
	for _, l := range layers {
		if !slices.Equal(l.Only, only) {
			continue
		}
		for _, p := range l.Parts {
			if p.Host != "" && p.Job == wanted.Job && p.Lease == wanted.Lease && p.Part == wanted.Part {
				return p, true
			}
		}
	}
	return model.LayerPart{}, false
}

// openServed connects to the host that has the requested result files. Like openAttach, it returns
// a function that relays that host's stream to the caller's connection.
func (s *server) openServed(ctx context.Context, want output) (func(net.Conn), error) {
	there := *want.job
	there.Host = want.served.Part.Host
	far, err := s.backend.Attach(ctx, &there, 0, wire.StreamOpen{Job: want.served.Part.Job, Served: want.served})
	if errors.Is(err, ErrHostAway) {
		return notServed(model.UnsavedHostAway), nil
	}
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = far.Close() })
	return func(conn net.Conn) { splice(ctx, conn, far) }, nil
}

// notServed returns a stream handler that tells the receiving host why the other host cannot send
// the result files. It uses the error format that the sending host itself would use.
func notServed(cause model.Unsaved) func(net.Conn) {
	return func(conn net.Conn) {
		_ = relay.Refuse(conn, wire.StreamError{Code: cause.String(), Message: cause.Text()}) // the peer may be gone
	}
}

// fetchProgress reports how much of its input a starting job has received from other hosts. It
// queries the job's hosts directly, to keep progress updates out of the Raft log.
func (s *server) fetchProgress(ctx context.Context, c *call) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	job, err := v.exactJob(c.target)
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	ranks := v.Ranks(job)
	frames, errs := make([]wire.Frame, len(ranks)), make([]error, len(ranks))
	var requests sync.WaitGroup
	for i, rank := range ranks {
		if rank.State == model.JobAssigned {
			requests.Go(func() { frames[i], errs[i] = s.frameOfHost(ctx, rank, wire.StreamOpen{Job: rank.ID(), Fetch: true}) })
		}
	}
	requests.Wait()
	var sum wire.Fetch
	for i, frame := range frames {
		if errors.Is(errs[i], raftnode.ErrNotLeader) { // other errors mean an unreachable host
			return nil, errs[i]
		}
		if rank, err := frame.Fetch(); err == nil {
			sum = wire.Fetch{From: cmp.Or(sum.From, rank.From), Bytes: sum.Bytes + rank.Bytes, Total: sum.Total + rank.Total}
		}
	}
	return sum, nil
}
