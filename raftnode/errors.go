package raftnode

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Errors of Propose and Read. The first three define the possible outcomes of a proposal.
var (
	// ErrNotLeader: this node is not the leader, or its epoch has not begun. The command had no
	// effect. Send it to the leader.
	ErrNotLeader = errors.New("not the leader")
	// ErrOverloaded: the queue is full, or the context ended while the command was queued. The
	// command had no effect. Try again later.
	ErrOverloaded = errors.New("too many queued commands")
	// ErrOutcomeUnknown: the command may have taken effect, or may still do so. Repeat it with the
	// same request ID.
	ErrOutcomeUnknown = errors.New("outcome unknown")

	// ErrNoLeader: there is no known leader, or it could not be reached. Nothing was read.
	ErrNoLeader = errors.New("no leader")
	// ErrNotReady: the node is still forming its cluster, or has not applied an entry. It has no
	// state to read.
	ErrNotReady = errors.New("the node has no state yet")
	// ErrHalted: the state machine cannot apply an entry, or its state is invalid (see Halt). The
	// node does not serve requests until it is repaired.
	ErrHalted = errors.New("node halted")
	// ErrClosed: Close was called.
	ErrClosed = errors.New("node closed")
	// ErrTooLarge: the command is larger than command.MaxCommandBytes. It was not logged.
	ErrTooLarge = errors.New("command too large")
	// ErrRefusedMember: raft rejected a membership change or a transfer of leadership.
	ErrRefusedMember = errors.New("membership change failed")
)

// ErrHandOver is wrapped by an error with which the duties of a working leader request a new epoch. It does not
// count as Health.GivenUp.
var ErrHandOver = errors.New("handing over")

// errAbandoned: the wait for a future ended before the future completed.
var errAbandoned = errors.New("wait ended")

// proposeError translates the error of a raft future. Only three errors of raft mean that nothing
// was logged. All others leave the outcome unknown: a failed write may have reached the disk, and
// the next leader may commit an entry of this one.
func proposeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrNotLeader
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrOverloaded
	}
	return ErrOutcomeUnknown
}
