package raftnode

import "errors"

// Halted returns a channel that receives the reason when the node halts. The node then serves no
// requests and does not take part in the cluster.
func (n *Node) Halted() <-chan error { return n.halted }

// Halt permanently halts the node because its state is invalid. From now on it applies, reads,
// proposes and saves nothing. A leader transfers leadership first. The reason is a message for the
// operator. It is stored in the data directory, and LoadIdentity rejects that directory until it is
// empty. Halt returns at once, can be called by OnApply, and does nothing if the node has already
// halted.
func (n *Node) Halt(reason string) {
	// The goroutine that stops raft stores the reason, because the state machine must not wait for
	// the disk.
	n.machine.stop(&permanent{reason: reason})
}

// haltRemoved is Halt for a node without which the cluster continues.
func (n *Node) haltRemoved(reason string) {
	n.machine.stop(&permanent{reason: reason, removed: true})
}

// Removed reports whether the node has halted because it was removed, or the cluster was recovered
// without it.
func (n *Node) Removed() bool {
	halt, ok := errors.AsType[*permanent](n.machine.haltError())
	return ok && halt.removed
}

// permanent is the error of a halt that ends only with an empty data directory.
type permanent struct {
	reason  string
	removed bool
}

func (p *permanent) Error() string { return ErrHalted.Error() + ": " + p.reason }
func (p *permanent) Unwrap() error { return ErrHalted }

// halt is called once, after the state machine has stopped.
func (n *Node) halt(err error) {
	permanentHalt, _ := err.(*permanent)
	if permanentHalt == nil {
		n.logger.Error("halting: this build does not support the state of the cluster; install a newer build", "err", err)
	} else {
		n.logger.Error("halting permanently", "reason", permanentHalt.reason)
	}
	n.halted <- err
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	if n.life.closing {
		n.storeHalt(permanentHalt)
		return
	}
	n.life.wait.Go(func() {
		n.storeHalt(permanentHalt)
		n.life.mu.Lock() // raft may still be starting
		r := n.instance.Load()
		n.life.mu.Unlock()
		if r != nil {
			n.leave(r)
		}
	})
}

// storeHalt stores a permanent halt, so that it survives a restart.
func (n *Node) storeHalt(permanentHalt *permanent) {
	if permanentHalt == nil {
		return
	}
	if err := n.identity.halt(permanentHalt.reason); err != nil {
		n.logger.Error("failed to store the halt; delete the contents of the data directory before you start this node again", "err", err)
	}
}
