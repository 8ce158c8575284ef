package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/version"
	"rcd/wire"
)

// proposeSupported proposes an encoded command. While the cluster is upgraded, it rejects one that controllers
// of earlier versions cannot decode, because they would halt.
func (c *Controller) proposeSupported(ctx context.Context, cmd []byte) (command.Result, uint64, error) {
	result, err := c.checkCommand(cmd, command.Level)
	if result.Code == command.FeatureRefused {
		result.Message += c.levelRemedy(ctx)
		result.Steps = []suggest.Step{steps.ShowVersions}
	}
	if err != nil || result.Code != command.OK {
		return result, 0, err
	}
	result, index, err := c.node.Propose(ctx, cmd)
	if has := c.machine.View().FeatureLevel(); result.Code == command.UnknownSetting && has < c.machine.Knows() {
		result.Message += fmt.Sprintf("; newer settings need a feature level above %d%s", has, c.levelRemedy(ctx))
		result.Steps = result.Explanation().With(steps.ShowVersions).Steps
	}
	return result, index, err
}

// levelRemedy returns the end of a message about a feature level that is too low.
func (c *Controller) levelRemedy(ctx context.Context) string {
	query, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	if held := wire.HeldLevel(c.RaftPeers(query)); held != "" {
		return ": " + held
	}
	return "; upgrade all controllers"
}

// heldLevel returns the feature level at which Config.MaxFeatureLevel holds the cluster, or 0. It is
// never below the level that the cluster has, because the leader would report this controller as outdated.
func (c *Controller) heldLevel() uint32 {
	limit := c.maxLevel.Load()
	if limit == 0 {
		return 0
	}
	level := max(limit, int64(c.machine.View().FeatureLevel()), int64(c.identity.Level()))
	if level >= int64(c.machine.Knows()) {
		return 0
	}
	return uint32(level)
}

// offeredLevel returns the feature level that this controller reports as supported. A leader of any
// version raises the level only to the lowest of these.
func (c *Controller) offeredLevel() uint32 { return cmp.Or(c.heldLevel(), c.machine.Knows()) }

// checkCommand rejects a command that needs a higher feature level than that of the cluster. levelOf returns the
// level that a body needs.
func (c *Controller) checkCommand(cmd []byte, levelOf func(body any) uint32) (command.Result, error) {
	has := c.machine.View().FeatureLevel()
	if has == c.machine.Knows() {
		return command.Result{}, nil
	}
	decoded, err := command.Decode(cmd)
	if err != nil {
		return command.Result{}, err
	}
	if need := levelOf(decoded.Body); need > has {
		return command.Result{Code: command.FeatureRefused, Message: fmt.Sprintf(
			"this request needs %s and the cluster has %d", version.OfLevel(need), has)}, nil
	}
	return command.Result{}, nil
}

const (
	// settleWithin is how long the first agents of a new cluster wait for the reports of all controllers,
	// which send one at least each contactEvery. It leaves room for a busy machine, and is used up only
	// if a controller has failed. settleEvery is the pause between two attempts.
	settleWithin = 5 * contactEvery
	settleEvery  = 10 * time.Millisecond
)

// settleLevel raises the feature level of a new cluster before its first agent is admitted. Otherwise its
// first jobs and faults would follow the rules of the first level.
func (c *Controller) settleLevel(ctx context.Context) {
	defer close(c.term.Load().levelKnown)
	if len(c.machine.View().Members()) > 0 {
		return
	}
	rejected := rejectedMembers{}
	for end := time.Now().Add(settleWithin); time.Now().Before(end); {
		complete := len(c.machine.View().Members()) == len(c.node.Members())
		if c.record(ctx, rejected); complete { // so this call has raised the level
			return
		}
		if len(c.machine.View().Members()) < len(c.node.Members()) && clock.Sleep(ctx, settleEvery) != nil {
			return
		}
	}
}

// announce reports this controller to the leader of a new cluster as soon as there is one.
func (c *Controller) announce(ctx context.Context) {
	for ctx.Err() == nil && c.machine.View().FeatureLevel() == 1 {
		leader := c.Leader()
		for end := time.Now().Add(settleWithin); leader.ID != "" && leader.ID != c.config.NodeID && time.Now().Before(end); {
			if c.reportTo(ctx, leader.ID, nil, false) == nil || clock.Sleep(ctx, settleEvery) != nil { // its epoch may not have begun
				return
			}
		}
		select {
		case <-leader.Changed:
		case <-ctx.Done():
		}
	}
}
