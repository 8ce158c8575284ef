package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"rcd/controller/api"
	"rcd/controller/api/audit"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/peer"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/raftnode"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

var (
	_ api.Backend   = backend{}
	_ peer.Internal = (*Controller)(nil)
)

// Propose implements api.Backend.
func (c *Controller) Propose(ctx context.Context, cmd []byte) (command.Result, uint64, error) {
	if refused := c.refuseOnFullDisk(cmd); refused.Code != command.OK {
		return refused, 0, nil
	}
	began := time.Now()
	result, index, err := c.proposeSupported(ctx, cmd)
	if err == nil {
		c.metrics.commit.Observe(time.Since(began))
	}
	return result, index, err
}

// CheckDisk implements api.Backend.
func (c *Controller) CheckDisk(ctx context.Context) error { return c.node.CheckDisk(ctx) }

// Halted implements api.Backend.
func (c *Controller) Halted() string {
	status := c.node.Status()
	if status.State != raftnode.Halted {
		return ""
	}
	return strings.TrimPrefix(status.Detail, raftnode.ErrHalted.Error()+": ")
}

// Events implements api.Backend.
func (c *Controller) Events() *eventlog.Log { return c.events }

// Decisions implements api.Backend.
func (c *Controller) Decisions() *audit.Decisions { return &c.decisions }

// Attached implements api.Backend.
func (c *Controller) Attached(host string) bool { return c.hub.Attached(host) }

// Forward implements api.Backend.
func (c *Controller) Forward(nodeID string) http.RoundTripper { return c.peerClient.To(nodeID) }

// Read implements api.Backend.
func (c *Controller) Read(ctx context.Context, o api.ReadOptions) (*fsm.View, api.ReadInfo, error) {
	if o.Stale {
		return c.readStale(ctx, o.Contacts)
	}
	if leader := c.Leader(); o.Contacts && !leader.Self && leader.ID != "" {
		if err := c.reportTo(ctx, leader.ID, nil, true); err != nil {
			return nil, api.ReadInfo{}, err
		}
	}
	if _, err := c.node.Read(ctx, raftnode.Linearizable); err != nil {
		return nil, api.ReadInfo{}, err
	}
	view := c.machine.View()
	info := api.ReadInfo{Leader: c.Leader().ID, Now: c.now(view), Unopened: c.unopenedJobs()}
	if o.Contacts {
		info.Contacts, _ = c.contactAges(view)
		info.Through, info.Clocks = c.hostsThrough(), c.hostClocks()
		info.Services, info.Refusals = c.serviceActivity(view), c.hostRefusals()
	}
	return view, info, nil
}

func (c *Controller) readStale(ctx context.Context, contacts bool) (*fsm.View, api.ReadInfo, error) {
	reading, err := c.node.Read(ctx, raftnode.Stale)
	if err != nil {
		return nil, api.ReadInfo{}, err
	}
	view := c.machine.View()
	info := api.ReadInfo{Leader: c.Leader().ID, Now: c.now(view), Age: reading.Age}
	if reading.Age < 0 {
		// No contact with a leader since the start of this process. The last entry is the latest
		// known contact, so this is the maximum age.
		info.Age = info.Now.Sub(time.UnixMilli(view.NowMS()))
	}
	if contacts {
		info.Contacts, info.ContactsAge = c.contactAges(view)
		info.Through, info.Clocks = c.hostsThrough(), c.hostClocks()
		info.Services, info.Refusals = c.serviceActivity(view), c.hostRefusals()
	}
	return view, info, nil
}

func fromMS(ms map[string]int64) map[string]time.Duration {
	ages := make(map[string]time.Duration, len(ms))
	for host, n := range ms {
		ages[host] = time.Duration(n) * time.Millisecond
	}
	return ages
}

func inMS(ages map[string]time.Duration) map[string]int64 {
	ms := make(map[string]int64, len(ages))
	for host, age := range ages {
		ms[host] = age.Milliseconds()
	}
	return ms
}

// Cluster implements api.Backend.
func (c *Controller) Cluster() api.Cluster {
	out := api.Cluster{ID: c.identity.Self().ClusterID, Addresses: c.node.Addresses()}
	if credentials, err := loadCredentials(c.config); err == nil { // otherwise a new controller reports that the secret is too short
		out.Secret, out.Links = credentials.Secret, credentials.Links
	}
	return out
}

// ClusterSize returns the number of controllers in the latest Raft configuration, with non-voters; 0
// before this one is a member. It may be called concurrently.
func (c *Controller) ClusterSize() int { return len(c.node.Members()) }

// RaftStatus implements api.Backend.
func (c *Controller) RaftStatus(context.Context) wire.RaftStatus {
	stats, status, self := c.node.Stats(), c.node.Status(), c.identityForAgents()
	view := c.machine.View()
	leader := c.node.Leader()
	s := wire.RaftStatus{
		Node: c.config.NodeID, ClusterID: self.ClusterID, Generation: self.Generation,
		State: stats.State, Term: stats.Term, Leader: leader.ID, LeaderAddr: leader.Addr,
		LastLog: stats.LastIndex, Commit: stats.CommitIndex, Applied: stats.AppliedIndex, FSMIndex: view.Index(),
		Epoch: view.Term(), LastSnapshot: stats.SnapshotIndex, Digest: view.Digest().String(),
		Now: c.now(view).UTC(), UptimeMS: view.UptimeMS(), Counts: counts(view),
		Agents: len(view.Agents()), Alarms: c.allAlarms(), PlainHTTP: c.config.PlainHTTP,
	}
	switch status.State {
	case raftnode.Forming:
		s.State, s.Waiting = string(status.State), status.Detail
	case raftnode.Halted:
		s.State, s.Halted = string(status.State), c.Halted()
	}
	_, replay := c.Replaying()
	s.Replaying = replay != nil
	waiting := *c.nonVoters.Load()
	for _, m := range c.node.Members() {
		if m.Voter {
			s.Voters = append(s.Voters, m.ID)
		} else {
			s.NonVoters = append(s.NonVoters, wire.NonVoter{ID: m.ID, Waiting: waiting[m.ID]})
		}
	}
	if epoch, ok := c.node.Epoch(); ok {
		s.HoldoffMS = max(0, view.Settings().HoldoffMS-time.Since(epoch.Started).Milliseconds())
	}
	if store := c.copier.Store(); store != nil {
		usage := store.Usage()
		usage.Waiting = c.copier.Pending()
		s.OutputCopies = &usage
	}
	for _, h := range c.hub.Contacts() {
		if h.Attached {
			s.Attached++
		}
	}
	return s
}

func counts(view *fsm.View) map[string]int {
	n := view.Counts()
	return map[string]int{
		"jobs_queued": n.Queued, "jobs_active": n.Active, "jobs_finished": n.Finished,
		"leases": n.Leases, "devices": len(view.Devices()), "requests": n.Requests,
	}
}

// RemoveMember implements api.Backend.
func (c *Controller) RemoveMember(ctx context.Context, id string) (r api.MemberRemoval, err error) {
	if err := c.removing.Acquire(ctx, 1); err != nil { // two at once could each count on the vote of the other member
		return r, err
	}
	defer c.removing.Release(1)
	peers := c.RaftPeers(ctx)
	r.Member = slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.ID == id })
	r.Before, r.After = wire.QuorumOf(peers, ""), wire.QuorumOf(peers, id)
	r.UncopiedLogs = wire.UncopiedLogs(peers, id)
	if !r.Member || !r.After.Kept() || r.UncopiedLogs > 0 {
		return r, nil
	}
	if id == c.config.NodeID {
		err := c.node.TransferLeadership(ctx)
		c.log.Info("transferred leadership, because this controller is to be removed", "err", err)
		return r, raftnode.ErrNotLeader
	}
	r.Warning = strings.Join(c.bundles.RemovalWarnings(ctx, id, c.unresponsive()...), "\n")
	return r, c.node.Remove(ctx, id)
}

// Removed implements api.Backend.
func (b backend) Removed() bool { return b.node.Removed() }

// BundleWarnings implements api.Backend.
func (b backend) BundleWarnings(ctx context.Context, id string) []string {
	return b.bundles.RemovalWarnings(ctx, id, b.unresponsive()...)
}

// replayLag is the number of applied entries by which a follower can be behind a busy leader. Above it, the
// follower counts as replaying its log. As the leader, it would serve no request before the end of that.
const replayLag = 256

// TransferLeadership implements api.Backend.
func (c *Controller) TransferLeadership(ctx context.Context, id string) (refusal string, err error) {
	applied := c.node.Stats().AppliedIndex
	peers := c.RaftPeers(ctx)
	at := slices.IndexFunc(peers, func(p wire.RaftPeer) bool { return p.ID == id })
	switch {
	case at < 0:
		return fmt.Sprintf("there is no controller %q; list the controllers with rc raft peers", id), nil
	case !peers[at].Voter:
		return fmt.Sprintf("controller %s has no vote yet: %s", id, cmp.Or((*c.nonVoters.Load())[id], "it has just joined")), nil
	case behind(peers[at], 0) != "":
		return fmt.Sprintf("controller %s is %s; %s remains the leader", id, behind(peers[at], 0), c.config.NodeID), nil
	case peers[at].Through != "":
		return fmt.Sprintf("the leader %s cannot reach controller %s; choose another one, or repair the link that rc status names", c.config.NodeID, id), nil
	case wire.FailedLinks(peers) != nil && !peers[at].ReachesMajority(peers):
		return fmt.Sprintf("controller %s has no links to a majority of the controllers; choose another one, or repair the links that rc status names", id), nil
	case peers[at].Applied+replayLag < applied:
		return fmt.Sprintf("controller %s is replaying its log (entry %d of %d); try again later, or choose another one", id, peers[at].Applied, applied), nil
	}
	err = c.node.TransferTo(ctx, id)
	if errors.Is(err, raftnode.ErrRefusedMember) {
		return fmt.Sprintf("controller %s did not become the leader (%v); try again, or choose another one", id, err), nil
	}
	c.log.Info("transferred leadership on request", "to", id, "err", err)
	return "", cmp.Or(err, raftnode.ErrNotLeader)
}

// RaftLog implements api.Backend.
func (c *Controller) RaftLog(since uint64, n int) (api.LogPage, error) {
	stats := c.node.Stats()
	entries, err := inspect.Entries(c.node.LogReader(), since, n, stats.CommitIndex)
	return api.LogPage{First: stats.FirstIndex, Last: stats.LastIndex, Commit: stats.CommitIndex, Entries: entries}, err
}

// FeatureLevel returns the feature level of the cluster that this controller has applied.
func (c *Controller) FeatureLevel() uint32 { return c.machine.View().FeatureLevel() }
