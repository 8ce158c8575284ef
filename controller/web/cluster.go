package web

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/wire"
)

const (
	hostsOnCluster = 12
	entriesOnPage  = 20
)

// clusterPage shows the members of the cluster, its problems and its log.
type clusterPage struct {
	Status    *wire.Status
	Alerts    []alert
	Raft      *wire.RaftStatus
	Members   []member
	Racks     bool      // a controller has a rack; Members is grouped by them
	Hosts     []hostRow // first those that are not ready, then those with a low disk
	MoreHosts int
	Groups    []wire.Group
	Log       []logLine // newest first
	Gaps      []wire.LogGap
	Kind      string
	BadFilter string // why the controller rejected the log filter, or ""
	Routine   bool   // the log includes routine entries
	Paged     bool   // the log does not begin with the newest entry
	Older     string // address of the next page of the log, or ""
}

// member is a controller with the build that it has reported.
type member struct {
	wire.RaftPeer
	Build  string
	Lag    uint64   // entries behind the first
	NoLink []string // the other ends of its failed links
}

// Fault returns the state of the controller in words, or "" if it works.
func (m member) Fault() string {
	if m.State() == wire.PeerUp {
		return ""
	}
	return strings.ReplaceAll(m.State(), "_", " ")
}

// logLine is a command of the log with the time that its entry has as text.
type logLine struct {
	wire.RaftEntry
	At time.Time
}

func (v *visit) cluster() (any, error) {
	v.title = "Cluster"
	q := v.r.URL.Query()
	p := clusterPage{Kind: strings.TrimSpace(q.Get("kind")), Routine: q.Get("routine") != ""}
	var peers []wire.RaftPeer
	err := inParallel(
		into(v, &p.Status, func(ctx context.Context) (*wire.Status, error) { return v.Status(ctx, "") }),
		into(v, &p.Raft, func(ctx context.Context) (*wire.RaftStatus, error) { return v.RaftStatus(ctx, "") }),
		into(v, &peers, func(ctx context.Context) ([]wire.RaftPeer, error) { return v.RaftPeers(ctx, "") }),
		func() error { return v.readLog(&p, q) },
	)
	if err != nil {
		return nil, err
	}
	builds := map[string]string{}
	var hosts []wire.Host
	var troubles map[string]string
	_ = inParallel( // they need a leader, and the page is most useful without one
		func() error {
			if members, err := v.Members(v.ctx); err == nil {
				for _, m := range members.Members {
					builds[m.ID] = m.Build
				}
			}
			return nil
		},
		into(v, &hosts, v.Hosts),
		into(v, &troubles, v.diskTroubles),
		into(v, &p.Groups, v.Groups),
	)
	for _, h := range hosts {
		p.Hosts = append(p.Hosts, hostRow{h, troubles[h.Name]})
	}
	p.Alerts = v.alerts(p.Status)
	p.addMembers(peers, builds)
	return p, nil
}

// Joined reports whether a host of a group is in the cluster, and so has a page.
func (clusterPage) Joined(g wire.Group, host string) bool { return !slices.Contains(g.NotJoined, host) }

// addMembers adds the controllers, and selects the hosts.
func (p *clusterPage) addMembers(peers []wire.RaftPeer, builds map[string]string) {
	p.Racks = wire.GroupByRack(peers)
	last := uint64(0)
	for _, peer := range peers {
		last = max(last, peer.LastLog)
	}
	for _, peer := range peers {
		m := member{RaftPeer: peer, Build: cmp.Or(builds[peer.ID], peer.Build)}
		if peer.Reachable {
			m.Lag = last - peer.Applied
		}
		for _, pair := range wire.FailedLinks(peers) {
			if at := slices.IndexFunc(pair[:], func(end wire.RaftPeer) bool { return end.ID == peer.ID }); at >= 0 && !wire.IsSlowLink(pair[0], pair[1]) {
				m.NoLink = append(m.NoLink, pair[1-at].ID)
			}
		}
		p.Members = append(p.Members, m)
	}
	order := []wire.HostState{wire.HostUnreachable, wire.HostUnknown, wire.HostDraining, wire.HostDrained, wire.HostReady}
	slices.SortStableFunc(p.Hosts, func(a, b hostRow) int {
		return cmp.Or(slices.Index(order, a.State)-slices.Index(order, b.State), b.diskUrgency()-a.diskUrgency())
	})
	p.MoreHosts = max(len(p.Hosts)-hostsOnCluster, 0)
	p.Hosts = p.Hosts[:len(p.Hosts)-p.MoreHosts]
}

// readLog adds the page of the log that the query selects.
func (v *visit) readLog(p *clusterPage, q url.Values) error {
	before, _ := strconv.ParseUint(q.Get("before"), 10, 63) // else the newest entries
	// A person who names a kind wants its entries, also those of a routine one.
	log, err := v.RaftLog(v.ctx, "", client.LogOptions{Newest: true, Index: before, N: entriesOnPage, Kind: p.Kind, NoRoutine: !p.Routine && p.Kind == ""})
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Code == wire.CodeBadRequest {
		p.BadFilter = refused.Message
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range slices.Backward(log.Entries) {
		at, _ := time.Parse(time.RFC3339, e.Time)                                 // the first entry has none
		e.Text = cmp.Or(e.Text, strings.Join(e.Effects, "; "), e.Summary, e.Kind) // entries from old versions have no text
		p.Log = append(p.Log, logLine{e, at})
	}
	p.Gaps = log.Gaps
	p.Paged = before != 0
	if log.More {
		q.Set("before", strconv.FormatUint(log.Next, 10))
		p.Older = "/cluster?" + q.Encode() + "#log"
	}
	return nil
}
