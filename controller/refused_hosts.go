package controller

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/internal/mux"
	"rcd/internal/textfmt"
	"rcd/wire"
)

const (
	// refusalShown is how long a refused host is still reported after its last connection attempt.
	// Agents retry within seconds.
	refusalShown = time.Minute
	// maxRefusedHosts limits how many host names are stored, because they come from unauthenticated
	// agents.
	maxRefusedHosts = 1000
)

// refusedHosts tracks hosts whose tokens were lost when the cluster state was replaced, as in a
// restore from a backup. The current state may not list these hosts at all, so only their
// connection attempts show that they exist.
type refusedHosts struct {
	mu   sync.Mutex           // guards last
	last map[string]time.Time // the last attempt of each host
}

// agentRefused is called for an agent with an invalid token. It records the agent's host if the
// agent last connected to this same cluster before the cluster state was replaced, as in a restore
// from a backup.
func (c *Controller) agentRefused(agent mux.Identity) {
	if c.machine.View().ReplacedAt().IsZero() {
		return
	}
	if self := c.identityForAgents(); agent.ClusterID == self.ClusterID && agent.Generation < self.Generation {
		c.refused.add(agent.NodeID)
	}
}

func (r *refusedHosts) add(host string) {
	if host != textfmt.ShellWord(host) {
		return // the name would be unsafe in the shell command that the alarm suggests
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[string]time.Time{}
	}
	if _, known := r.last[host]; known || len(r.last) < maxRefusedHosts {
		r.last[host] = time.Now()
	}
}

func (r *refusedHosts) remove(host string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.last, host)
}

// alarm forgets the hosts that have stopped trying to connect, and returns an alarm that lists the
// rest. It returns false if none remain.
func (r *refusedHosts) alarm(restored time.Time) (wire.Alarm, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.last, func(_ string, at time.Time) bool { return time.Since(at) > refusalShown })
	hosts := slices.Sorted(maps.Keys(r.last))
	if len(hosts) == 0 {
		return wire.Alarm{}, false
	}
	return wire.Alarm{Code: wire.AlarmHostRefused, Since: restored.UTC(), Message: fmt.Sprintf(
		"the restored cluster has no token for %s (%s), probably because the backup predates the token. Jobs may still be running there. "+
			"For each host that you recognize, create a join code (rc token create --role agent --name %s), run sudo rcd join CODE on the host, and restart its agent",
		textfmt.Count(len(hosts), "host"), firstFew(hosts), hosts[0])}, true
}
