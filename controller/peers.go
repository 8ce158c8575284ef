package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"rcd/controller/api/peer"
	"rcd/fsm/command"
	"rcd/raftnode"
	"rcd/relay/session"
	"rcd/wire"
)

// Contacts implements api.Internal. Contact with any controller counts.
func (c *Controller) Contacts(_ context.Context, report peer.ContactReport) (peer.ContactAnswer, error) {
	if !c.Leader().Self {
		return peer.ContactAnswer{}, fmt.Errorf("process contact report of %s: %w", report.Node, raftnode.ErrNotLeader)
	}
	now := time.Now()
	for _, a := range report.Agents {
		c.term.Load().live.RecordContact(a.Host, a.Instance, now.Add(-time.Duration(a.AgoMS)*time.Millisecond))
	}
	if m := c.member(report.Node); m != nil {
		c.term.Load().members.set(command.MemberPut{ID: report.Node, Incarnation: report.Incarnation, Supports: report.Supports, Build: report.Build})
		c.term.Load().reports.record(report.Node, now)
		if m.Voter { // only voters count for a majority
			c.clocks.report(report.Node, time.UnixMilli(report.WallMS).Sub(c.clock.Now()), 0)
		}
	}
	view := c.machine.View()
	response := peer.ContactAnswer{Clocks: []peer.PeerClock{{Node: c.config.NodeID}}, NowMS: c.now(view).UnixMilli(), NonVoters: *c.nonVoters.Load()}
	if report.WantContacts {
		ages, old := c.contactAges(view)
		if old != 0 {
			return peer.ContactAnswer{}, fmt.Errorf("process contact report of %s: %w", report.Node, raftnode.ErrNotLeader)
		}
		response.ContactMS, response.Through, response.HostClocksMS = inMS(ages), c.hostsThrough(), inMS(c.hostClocks())
		response.Services, response.Refusals = c.serviceActivity(view), c.hostRefusals()
	}
	if report.WantCopies {
		response.Copies = c.copier.Lengths()
	}
	response.Loads = c.hub.GPULoads(report.LoadsOf)
	response.Unopened = c.hub.Unopened()
	response.Storage = c.storageOf(report.StorageOf)
	for node, r := range c.clocks.known() {
		response.Clocks = append(response.Clocks, peer.PeerClock{
			Node: node, OffsetMS: r.offset.Milliseconds(), AgoMS: time.Since(r.at).Milliseconds(),
		})
	}
	return response, nil
}

// reportContacts reports the contacts of this controller to the leader, unless this controller is
// the leader, until ctx ends.
func (c *Controller) reportContacts(ctx context.Context) {
	tick := time.NewTicker(contactEvery) // unlike clock.Tick, it repeats a report at once after a timeout
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		c.compareClocks()
		c.reportHealth(c.node.Health(), time.Now())
		leader := c.Leader()
		if leader.ID == "" || leader.ID == c.config.NodeID {
			continue
		}
		err := c.reportTo(ctx, leader.ID, c.hub.Contacts(), c.contacts.stale(time.Now()))
		if err != nil {
			c.log.Debug("contact report failed", "leader", leader.ID, "err", err)
		}
		c.checkLeaderReplay(ctx, leader.ID, err)
	}
}

// emptyReport returns a report that describes only this controller.
func (c *Controller) emptyReport() peer.ContactReport {
	self := c.self()
	return peer.ContactReport{
		Node: c.config.NodeID, WallMS: c.clock.Now().UnixMilli(), Agents: []peer.Contact{},
		Incarnation: self.Incarnation, Supports: self.Supports, Build: self.Build,
	}
}

// GPULoads implements api.Backend. Hosts send their heartbeats to the leader, so a follower requests the
// figures from there.
func (c *Controller) GPULoads(ctx context.Context, hosts []string) map[string]map[string]wire.GPULoad {
	leader := c.Leader().ID
	if leader == "" || leader == c.config.NodeID {
		return c.hub.GPULoads(hosts)
	}
	ctx, cancel := context.WithTimeout(ctx, contactEvery)
	defer cancel()
	report := c.emptyReport()
	report.LoadsOf = hosts
	response, err := c.peerClient.Contacts(ctx, leader, report)
	if err != nil {
		c.log.Debug("request for the load of GPUs failed", "leader", leader, "err", err)
		return nil
	}
	return response.Loads
}

// unopenedJobs returns api.ReadInfo.Unopened. A follower has it from the answer to its last report.
func (c *Controller) unopenedJobs() map[string][]wire.UnopenedJob {
	if last := c.unopened.Load(); last != nil && !c.Leader().Self {
		return *last
	}
	return c.hub.Unopened()
}

// Storage implements api.Backend. Like GPULoads, a follower requests the reports from the leader.
func (c *Controller) Storage(ctx context.Context, hosts []string) map[string]*wire.StorageReport {
	leader := c.Leader().ID
	if leader == "" || leader == c.config.NodeID {
		return c.storageOf(hosts)
	}
	ctx, cancel := context.WithTimeout(ctx, contactEvery)
	defer cancel()
	report := c.emptyReport()
	report.StorageOf = hosts
	response, err := c.peerClient.Contacts(ctx, leader, report)
	if err != nil {
		c.log.Debug("request for the disks of hosts failed", "leader", leader, "err", err)
		return nil
	}
	return response.Storage
}

// reportTo reports contacts to the leader. With want, it receives those that the leader knows.
func (c *Controller) reportTo(ctx context.Context, leader string, contacts []session.Contact, want bool) error {
	now := time.Now()
	report := c.emptyReport()
	report.WantContacts = want
	report.WantCopies = c.copier.Store() != nil
	for _, h := range contacts {
		if ago := now.Sub(h.LastContact); ago < 2*contactEvery || h.Attached {
			report.Agents = append(report.Agents, peer.Contact{Host: h.Host, Instance: h.Instance, AgoMS: ago.Milliseconds()})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, contactEvery)
	defer cancel()
	response, err := c.peerClient.Contacts(ctx, leader, report)
	if err != nil {
		return err
	}
	c.nonVoters.Store(&response.NonVoters)
	c.unopened.Store(&response.Unopened)
	c.copier.SetLeaderLengths(response.Copies)
	if response.NowMS > 0 {
		c.contacts.observeLeader(time.UnixMilli(response.NowMS))
	}
	if response.ContactMS != nil {
		c.forwarding.through.Store(&response.Through)
		c.activity.Store(&response.Services)
		c.absences.setReported(response.Refusals)
		c.contacts.merge(c.machine.View(), fromMS(response.ContactMS), fromMS(response.HostClocksMS), now)
	}
	// The offsets are relative to the clock of the leader. Its offset of the local clock converts
	// them.
	var base time.Duration
	for _, p := range response.Clocks {
		if p.Node == c.config.NodeID {
			base = -time.Duration(p.OffsetMS) * time.Millisecond
		}
	}
	for _, p := range response.Clocks {
		c.clocks.report(p.Node, base+time.Duration(p.OffsetMS)*time.Millisecond, time.Duration(p.AgoMS)*time.Millisecond)
	}
	return nil
}

// Peer implements api.Internal.
func (c *Controller) Peer() wire.RaftPeer {
	stats := c.node.Stats()
	completeLogs, copyingLogs := c.copier.Progress()
	return wire.RaftPeer{
		Halted: c.Halted(), ID: c.config.NodeID, Leader: c.Leader().Self, HTTP: cmp.Or(c.config.HTTP, c.config.PlainHTTP, c.config.Listen),
		Build: c.config.Version, Reachable: true, LastLog: stats.LastIndex, Applied: c.machine.Index(), Term: stats.Term,
		Rack: c.node.Rack(), TieBreaker: c.node.TieBreaker(), HeldLevel: c.heldLevel(), Alarms: c.allAlarms(),
		Replay: c.replay(), Overload: c.overload(), Elections: c.elections.recentTimeouts(), RaftMultiplier: cmp.Or(c.config.RaftMultiplier, 1),
		FailedElections: c.node.Elections().Failed, LogWriteMS: c.node.Health().LogWrite.Milliseconds(),
		CompleteLogs: completeLogs, CopyingLogs: copyingLogs,
	}
}

// member returns the member with an ID in the Raft configuration, or nil.
func (c *Controller) member(id string) *raftnode.Member {
	for _, m := range c.node.Members() {
		if m.ID == id {
			return &m
		}
	}
	return nil
}
