package controller

import (
	"maps"
	"os"
	"strings"
	"sync"
	"time"

	"rcd/controller/api"
	"rcd/model"
	"rcd/relay/session"
)

// absences records why the agents of known hosts were refused a connection, so that rc status can
// show it. A refused agent tries every controller, so the leader always sees the refusal itself and
// followers need not report theirs.
type absences struct {
	mu       sync.Mutex // guards the fields below
	own      map[string]absence
	reported map[string]api.HostRefusal // as last reported by a leader; never modified
}

type absence struct {
	api.HostRefusal
	at time.Time
}

// Refused implements session.Backend. It records why a host's agent could not connect.
func (a agents) Refused(host string, r session.Refusal) {
	a.c.recordRefusal(host, api.HostRefusal{Code: r.Code, Message: r.Message})
}

// recordRefusal records why a host's agent was refused a connection. It ignores hosts that the
// cluster state does not list, because an unauthenticated agent can claim any name.
func (c *Controller) recordRefusal(host string, r api.HostRefusal) {
	if c.machine.View().Agent(host) == nil {
		return
	}
	c.absences.mu.Lock()
	defer c.absences.mu.Unlock()
	if c.absences.own == nil {
		c.absences.own = map[string]absence{}
	}
	c.absences.own[host] = absence{r, time.Now()}
}

// remove forgets why a host was refused a connection. Call it once the host's agent has connected.
func (a *absences) remove(host string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.own, host)
}

// setReported stores, on a follower, the leader's reasons for refusing connections from agents.
func (a *absences) setReported(refusals map[string]api.HostRefusal) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reported = refusals
}

// hostRefusals returns, by host, why agents were refused a connection (api.ReadInfo.Refusals). The
// leader returns its own records, and a follower the leader's last report. The caller must not
// modify the map.
func (c *Controller) hostRefusals() map[string]api.HostRefusal {
	leads := c.Leader().Self
	c.absences.mu.Lock()
	defer c.absences.mu.Unlock()
	maps.DeleteFunc(c.absences.own, func(_ string, a absence) bool { return time.Since(a.at) > refusalShown })
	if !leads {
		return c.absences.reported
	}
	refusals := make(map[string]api.HostRefusal, len(c.absences.own))
	for host, a := range c.absences.own {
		refusals[host] = a.HostRefusal
	}
	return refusals
}

// ownMachine returns the function for api.Config.OwnMachine, which reports whether an agent runs on
// this machine. It compares machine IDs. If the operating system provides none, the agent generates
// its own, so the function compares host names instead.
func ownMachine() func(*model.Agent) bool {
	text, _ := os.ReadFile("/etc/machine-id") // the file is optional
	if id := strings.TrimSpace(string(text)); id != "" && id != "uninitialized" {
		return func(a *model.Agent) bool { return a.MachineID == id }
	}
	name, _ := os.Hostname() // an error leaves name empty, which matches no host
	short, _, _ := strings.Cut(name, ".")
	return func(a *model.Agent) bool { return strings.EqualFold(a.Host, name) || strings.EqualFold(a.Host, short) }
}
