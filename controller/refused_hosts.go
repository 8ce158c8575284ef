package controller

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/internal/net/mux"
	"rcd/internal/text/textfmt"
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
	alarm := newAlarm(wire.AlarmHostRefused, restored, "hosts cannot rejoin the restored cluster", fmt.Sprintf(
		": it has no token for %s (%s), where jobs may still be running. Join each host that you recognize again with a new code (see docs/reference/monitoring.md)",
		textfmt.Count(len(hosts), "host"), firstFew(hosts)), hosts...)
	alarm.Command = "rc token create --role agent --name " + hosts[0]
	return alarm, true
}
