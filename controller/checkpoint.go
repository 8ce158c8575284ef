package controller

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"rcd/controller/api/peer"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/wire"
)

// peerTimeout limits one round of requests to the other controllers.
const peerTimeout = time.Second

// compare collects the digests of the voters at the newest checkpoint, and proposes them when that
// is due.
func (c *Controller) compare(ctx context.Context, p *fsm.Comparison) {
	index := p.Begin(c.machine, time.Now())
	if index == 0 {
		return
	}
	voters := c.voters()
	c.collect(ctx, p, index, voters)
	if ctx.Err() != nil {
		return
	}
	body, err := p.Due(voters, time.Now())
	if err != nil {
		c.log.Warn("lease tables not compared", "index", index, "err", err)
	}
	if body == nil {
		return
	}
	result, _, err := c.propose(ctx, body)
	if err != nil {
		c.log.Info("checkpoint not committed", "index", index, "err", err)
		return
	}
	if result.Code != command.OK && result.Code != command.StaleCheckpoint {
		c.log.Warn("checkpoint rejected", "index", index, "code", result.Code, "message", result.Message)
	}
	p.Proposed(body, result.Code)
}

func (c *Controller) voters() []string {
	var voters []string
	for _, m := range c.node.Members() {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	return voters
}

// collect requests the missing digests at an index, all at once.
func (c *Controller) collect(ctx context.Context, p *fsm.Comparison, index uint64, voters []string) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	type response struct {
		node   string
		digest peer.DigestAt
		err    error
	}
	missing := p.Missing(voters)
	responses := make(chan response, len(missing))
	for _, id := range missing {
		go func() {
			digest, err := c.peerClient.DigestAt(ctx, id, index)
			responses <- response{id, digest, err}
		}()
	}
	for range missing {
		a := <-responses
		digest, err := hex.DecodeString(a.digest.Digest)
		if err = errors.Join(a.err, err); err != nil {
			c.log.Debug("no digest yet", "controller", a.node, "index", index, "err", err)
			continue
		}
		p.Report(a.node, a.digest.Applied, digest)
	}
}

// DigestAt implements api.Internal.
func (c *Controller) DigestAt(index uint64) peer.DigestAt {
	response := peer.DigestAt{Applied: c.machine.Index()} // read before the digest, so that a later checkpoint is requested again
	if digest, ok := c.machine.DigestAt(index); ok {
		response.Digest = digest.String()
	}
	return response
}

// checkAgreement is called when a majority of the voters has agreed on a digest. Every controller
// compares it with its own digest, also if it did not report one. It ignores which controllers the
// log names as diverged, because the data directory may have been emptied since. If the digests
// differ, the controller halts permanently, before it applies another entry.
func (c *Controller) checkAgreement() {
	c.alarms.clear(wire.AlarmNoMajority)
	index, diverged := c.machine.Diverged()
	if !diverged {
		return
	}
	own, _ := c.machine.DigestAt(index)
	_, agreed := c.machine.View().Checkpoint()
	<-c.opened // entries are applied before raftnode.Open returns
	c.node.Halt(fmt.Sprintf("the lease table of this controller is damaged: at index %d it has digest %s, but the majority has %s. "+
		"Stop the controller and save a copy of %s for a bug report. Then empty that directory, remove %s from the cluster and add it again as a new controller",
		index, own, agreed, c.config.DataDir, c.config.NodeID))
}

// reportNoMajority raises an alarm if the digests of the voters differ and none has a majority. No
// controller halts, because it is unknown which are correct.
func (c *Controller) reportNoMajority(index uint64) {
	c.alarms.raise(wire.AlarmNoMajority, time.UnixMilli(c.machine.View().NowMS()), "the controllers' copies of the cluster state differ", fmt.Sprintf(
		": at least one is damaged at Raft log entry %d, and no majority agrees. Save a copy of each data directory, and report a bug (see docs/reference/monitoring.md)", index))
}
