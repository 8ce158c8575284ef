package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/raftnode"
	"rcd/wire"
)

// reportedMembers contains what the other controllers have reported about themselves in this term. A
// controller may have restarted with another build since.
type reportedMembers struct {
	mu   sync.Mutex
	byID map[string]command.MemberPut
}

func (r *reportedMembers) set(m command.MemberPut) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = map[string]command.MemberPut{}
	}
	r.byID[m.ID] = m
}

// of returns the report of a controller. Without one, it contains only the ID.
func (r *reportedMembers) of(id string) command.MemberPut {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.byID[id]
	m.ID = id
	return m
}

// self returns the information about this controller.
func (c *Controller) self() command.MemberPut {
	return command.MemberPut{ID: c.config.NodeID, Incarnation: c.identity.Self().Incarnation, Supports: c.offeredLevel(), Build: c.config.Version}
}

// rejectedMembers contains the rows that the lease table rejected in this epoch. The leader does not
// propose them again.
type rejectedMembers map[command.MemberPut]command.Result

// record updates the rows of the controllers and the feature level. Without changes it proposes
// nothing.
func (c *Controller) record(ctx context.Context, rejected rejectedMembers) {
	var members []command.MemberPut
	for _, m := range c.node.Members() {
		if m.ID == c.config.NodeID {
			members = append(members, c.self())
		} else {
			members = append(members, c.term.Load().members.of(m.ID))
		}
	}
	if len(members) == 0 {
		return
	}
	c.updateBehindAlarm(rejected, members)
	for _, body := range c.machine.View().MemberChanges(members) {
		row, isRow := body.(*command.MemberPut)
		if isRow {
			if _, known := rejected[*row]; known {
				continue
			}
		}
		result, _, err := c.propose(ctx, body)
		switch {
		case err != nil:
			c.log.Info("controllers not recorded yet", "err", err)
		case result.Code != command.OK:
			c.log.Error("change of the recorded controllers rejected", "code", result.Code, "message", result.Message)
			if isRow {
				rejected[*row] = result
			}
		}
	}
}

// updateBehindAlarm raises the alarm while a controller does not support the feature level of the
// cluster, and forgets the rejected rows of controllers that have left or report something else.
// Only the leader knows this, so the alarm ends with its epoch.
func (c *Controller) updateBehindAlarm(rejected rejectedMembers, members []command.MemberPut) {
	var behind []wire.Alarm
	for row, result := range rejected {
		switch {
		case !slices.Contains(members, row):
			delete(rejected, row)
		case result.Code == command.FeatureRefused:
			alarm := newAlarm(wire.AlarmMemberBehind, c.now(c.machine.View()), "controller "+row.ID+"'s version is too old", ": "+result.Message)
			alarm.Subject = row.ID
			behind = append(behind, alarm)
		}
	}
	c.alarms.replace(wire.AlarmMemberBehind, behind)
}

// noteLevel stores the feature level in the data directory, so that a build that does not support
// it stops before it joins the cluster.
func (c *Controller) noteLevel() {
	level := c.machine.View().FeatureLevel()
	c.spawn(func() {
		if err := c.identity.RaiseLevel(level); err != nil {
			c.log.Warn("cannot store the feature level in the data directory", "feature_level", level, "err", err)
		}
	})
}

// checkLevel returns an error if this build does not support the state in the data directory.
func checkLevel(identity *raftnode.Identity, knows uint32) error {
	if level := identity.Level(); level > knows {
		return fmt.Errorf("the data directory needs feature level %d, but this build supports %d; use the same build as the other controllers", level, knows)
	}
	return nil
}

// maintainMembers compares the lease tables of the controllers and updates their rows, until ctx
// ends. It waits for responses of others, so it runs separately from monitor.
func (c *Controller) maintainMembers(ctx context.Context) {
	rejected := rejectedMembers{}
	defer c.alarms.clear(wire.AlarmMemberBehind)
	defer c.nonVoters.Store(&map[string]string{})
	p, joining := fsm.NewComparison(c.config.NodeID), &promotions{steady: map[string]int{}}
	for clock.Tick(ctx, memberInterval) == nil {
		c.record(ctx, rejected)
		c.compare(ctx, p)
		c.promote(ctx, joining)
	}
}

// promoteChecks is the number of consecutive checks, one each memberInterval, that a non-voter and
// all voters must pass before it gets a vote.
const promoteChecks = 5

// promotions is what a leader knows about the non-voters. After a change of leadership, the next
// leader starts again.
type promotions struct {
	goal    uint64         // the leader's last log index at the previous check
	applied uint64         // the leader's applied index at the previous check
	steady  map[string]int // for each non-voter, the number of consecutive checks that it passed
}

// promote turns a non-voter into a voter once it has stored and applied the whole Raft log for
// several seconds. All voters must have stored the log too. Otherwise a voter might not know about
// the new member, and would reject it as leader. Members are compared with the leader's indexes
// from the previous check, so that they can catch up even in a busy cluster.
func (c *Controller) promote(ctx context.Context, p *promotions) {
	goal, applied, waiting := p.goal, p.applied, map[string]string{}
	defer func() { c.nonVoters.Store(&waiting) }()
	if len(c.voters()) == len(c.node.Members()) {
		clear(p.steady)
		return
	}
	stats := c.node.Stats()
	p.goal, p.applied = stats.LastIndex, stats.AppliedIndex
	query, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	peers := c.directPeers(query, func(context.Context, string) {})
	missing := slices.IndexFunc(peers, func(peer wire.RaftPeer) bool { return peer.Voter && behind(peer, goal) != "" })
	for _, peer := range peers {
		why := cmp.Or(behind(peer, goal), unapplied(peer, applied))
		if peer.Voter {
			continue
		}
		if why == "" && missing >= 0 {
			why = fmt.Sprintf("waiting for voter %s (%s); bring %[1]s back, or only if it is permanently lost, run: rc raft remove %[1]s", peers[missing].ID, behind(peers[missing], goal))
		}
		if why != "" {
			waiting[peer.ID] = why
			delete(p.steady, peer.ID)
			continue
		}
		waiting[peer.ID] = "up to date, becomes a voter in a few seconds"
		if p.steady[peer.ID]++; p.steady[peer.ID] < promoteChecks {
			continue
		}
		if err := c.node.Promote(ctx, peer.ID); err != nil {
			c.log.Info("controller not promoted yet", "controller", peer.ID, "err", err)
			return
		}
		c.log.Info("controller has a vote now", "controller", peer.ID)
		clear(p.steady) // the others must receive this change first
		return
	}
}

// behind returns why a controller does not have the log up to goal, or "" if it does.
func behind(p wire.RaftPeer, goal uint64) string {
	switch {
	case !p.Reachable:
		return "unreachable"
	case p.Halted != "":
		return "halted"
	case p.LastLog < goal:
		return fmt.Sprintf("catching up, entry %d of %d", p.LastLog, goal)
	}
	return ""
}

// unapplied describes a controller's progress in replaying the Raft log, or returns "" if it has
// applied goal. goal must be the leader's applied index and not its last index, because membership
// changes advance only the last index.
func unapplied(p wire.RaftPeer, goal uint64) string {
	if p.Applied >= goal {
		return ""
	}
	return fmt.Sprintf("replaying the log, entry %d of %d", p.Applied, goal)
}

// clocks contains the clock offsets of the other controllers, so that a new leader knows a median
// without requests.
type clocks struct {
	self string
	// wrongSince is since when the clocks differ too much. Only for compareClocks.
	wrongSince time.Time

	mu    sync.Mutex
	peers map[string]clockReport
}

type clockReport struct {
	offset time.Duration // clock of the peer minus local clock
	at     time.Time     // monotonic
}

// report records the clock offset of a peer, measured the duration ago.
func (c *clocks) report(node string, offset, ago time.Duration) {
	if node == "" || node == c.self {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peers[node] = clockReport{offset: offset, at: time.Now().Add(-ago)}
}

// known returns the recent offsets of the other controllers.
func (c *clocks) known() map[string]clockReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	fresh := map[string]clockReport{}
	for node, r := range c.peers {
		if time.Since(r.at) <= clockFresh {
			fresh[node] = r
		}
	}
	return fresh
}

// median returns the median offset of the local clock and all recent offsets, and whether these
// include a majority of the voters. For an even number it returns the smaller of the two middle
// offsets, so that the result is the clock of an actual controller.
func (c *clocks) median(voters int) (time.Duration, bool) {
	offsets := []time.Duration{0}
	for _, r := range c.known() {
		offsets = append(offsets, r.offset)
	}
	if len(offsets) < voters/2+1 || voters < 2 {
		return 0, false
	}
	slices.Sort(offsets)
	return offsets[(len(offsets)-1)/2], true
}

// compareClocks raises an alarm while the clocks of the controllers differ too much. Only displayed
// times depend on them.
func (c *Controller) compareClocks() {
	list := c.clocks.differences(len(c.voters()))
	if list == "" {
		c.clocks.wrongSince = time.Time{}
		c.alarms.clear(wire.AlarmClocks)
		return
	}
	if c.clocks.wrongSince.IsZero() {
		c.clocks.wrongSince = time.Now()
	}
	if time.Since(c.clocks.wrongSince) < clocksWrongFor {
		return
	}
	c.alarms.raise(wire.AlarmClocks, c.now(c.machine.View()), "the controllers' clocks differ",
		", so displayed times may be wrong ("+list+"). Synchronize the clocks, for example with chrony")
}

// differences lists the controllers with the offsets of their clocks from the median, or returns ""
// if no two differ by more than maxClockSkew.
func (c *clocks) differences(voters int) string {
	middle, known := c.median(voters)
	if !known {
		return ""
	}
	offsets := map[string]time.Duration{c.self: -middle}
	for node, r := range c.known() {
		offsets[node] = r.offset - middle
	}
	nodes := slices.Sorted(maps.Keys(offsets))
	low, high := offsets[nodes[0]], offsets[nodes[0]]
	for i, node := range nodes {
		low, high = min(low, offsets[node]), max(high, offsets[node])
		nodes[i] = fmt.Sprintf("%s %+.1f s", node, offsets[node].Round(100*time.Millisecond).Seconds()) // never -0.0
	}
	if high-low <= maxClockSkew {
		return ""
	}
	return strings.Join(nodes, ", ")
}
