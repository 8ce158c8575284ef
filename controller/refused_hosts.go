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
	// refusalShown is how long a host is reported after its last attempt. Agents retry within seconds.
	refusalShown = time.Minute
	// maxRefusedHosts limits the remembered names, because their senders are not authenticated.
	maxRefusedHosts = 1000
)

// refusedHosts are the hosts whose tokens were lost with a lease table. The present table may not have
// these hosts at all, so only their attempts to connect show that they exist.
type refusedHosts struct {
	mu   sync.Mutex           // guards last
	last map[string]time.Time // the last attempt of each host
}

// agentRefused records an agent with an invalid token, if it has last worked with a lost lease table.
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
		return // it becomes part of a command for an administrator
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

// alarm deletes the hosts that no longer try to connect, and returns the alarm for the others.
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
