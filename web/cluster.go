package web

import (
	"context"
	"slices"

	"rcd/client"
	"rcd/wire"
)

type clusterPage struct {
	Status  *wire.Status
	Raft    *wire.RaftStatus
	Members []member
	Racks   bool             // a controller has a rack; Members is grouped by them
	Log     []wire.RaftEntry // newest first
	Kind    string
}

// member is a controller with the build that it has reported.
type member struct {
	wire.RaftPeer
	Build string
	Lag   uint64 // entries behind the first
}

func (v *visit) cluster() (any, error) {
	v.title = "Cluster"
	p := clusterPage{Kind: v.r.URL.Query().Get("kind")}
	var peers []wire.RaftPeer
	var log *wire.RaftLog
	err := inParallel(
		into(v, &p.Status, func(ctx context.Context) (*wire.Status, error) { return v.Client.Status(ctx, "") }),
		into(v, &p.Raft, func(ctx context.Context) (*wire.RaftStatus, error) { return v.Client.RaftStatus(ctx, "") }),
		into(v, &peers, func(ctx context.Context) ([]wire.RaftPeer, error) { return v.Client.RaftPeers(ctx, "") }),
		into(v, &log, func(ctx context.Context) (*wire.RaftLog, error) {
			return v.Client.RaftLog(ctx, "", client.LogOptions{N: 30, Kind: p.Kind})
		}),
	)
	if err != nil {
		return nil, err
	}
	builds := map[string]string{}
	if members, err := v.Client.Members(v.ctx); err == nil {
		for _, m := range members.Members {
			builds[m.ID] = m.Build
		}
	}
	p.Racks = wire.GroupByRack(peers)
	last := uint64(0)
	for _, peer := range peers {
		last = max(last, peer.LastLog)
	}
	for _, peer := range peers {
		m := member{RaftPeer: peer, Build: builds[peer.ID]}
		if peer.Reachable {
			m.Lag = last - peer.Applied
		}
		p.Members = append(p.Members, m)
	}
	p.Log = log.Entries
	slices.Reverse(p.Log)
	return p, nil
}
