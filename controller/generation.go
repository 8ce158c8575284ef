package controller

import (
	"cmp"

	"rcd/internal/net/mux"
)

// identityForAgents returns the cluster as agents know it: its generation is that of the lease table,
// and its ID that of the lost cluster that it replaces.
func (c *Controller) identityForAgents() mux.Identity {
	self := c.identity.Self()
	if self.ClusterID == "" {
		return self
	}
	view := c.machine.View()
	self.ClusterID, self.Generation = cmp.Or(view.Cluster(), self.ClusterID), view.Generation()
	return self
}

// restartEpoch begins a new epoch after the lease table has begun a new generation, because agents learn
// the generation at the start of an epoch.
func (c *Controller) restartEpoch() {
	if !c.Leader().Self { // also while the first entry of an epoch is applied
		return
	}
	c.spawn(func() {
		if err := c.node.Campaign(c.life.ctx); err != nil {
			c.log.Warn("no new epoch after a restore; agents connect after the next change of the leader", "err", err)
		}
	})
}
