package faults

import (
	"slices"
	"syscall"

	"rcd/jepsen/e2e"
)

// rack contains the processes of one rack.
type rack struct {
	name        string
	controllers []*e2e.Node
	hosts       []*e2e.Proc
	leads       bool // one of its controllers is the leader
}

// Racks returns the rack of each controller by ID, and of each device host by name.
func (t *Target) Racks() map[string]string {
	racks := map[string]string{}
	for _, n := range t.Nodes {
		racks[n.ID] = n.Rack
	}
	for _, p := range t.Hosts {
		racks[hostName(p.ID)] = p.Rack
	}
	return racks
}

// rack returns that of the leader in two of three cases, because its loss changes more. Otherwise it
// returns that of a follower.
func (t *Target) rack() rack {
	leader := t.Leader()
	r := rack{name: leader.Rack}
	if t.Rand.IntN(3) == 0 {
		r.name = t.Follower().Rack
	}
	r.leads = r.name == leader.Rack
	r.controllers = slices.DeleteFunc(slices.Clone(t.Nodes), func(n *e2e.Node) bool { return n.Rack != r.name })
	r.hosts = slices.DeleteFunc(slices.Clone(t.Hosts), func(p *e2e.Proc) bool { return p.Rack != r.name })
	return r
}

// cutRack drops the data between a rack and everything else, also clients. Its hosts still reach its
// controllers.
func cutRack(t *Target) Effect { return t.cutOff(t.rack()) }

func (t *Target) cutOff(r rack) Effect {
	inside := map[string]bool{}
	for _, p := range r.hosts {
		inside[p.ID] = true
	}
	for _, n := range r.controllers {
		inside[n.ID] = true
		n.HTTP.Cut(nil)
	}
	network := t.drop(r.name, func(from, to string) bool { return inside[from] != inside[to] })
	return Effect{On: r.name, Silent: true, Leader: r.leads, Heal: func() {
		network.Heal()
		for _, n := range r.controllers {
			n.HTTP.Heal()
		}
	}}
}

// killRack is the loss of power in a rack: its controllers, agents, shims and jobs die. The rack is cut
// off first, because a machine without power does not close its connections.
func killRack(t *Target) Effect {
	r := t.rack()
	e := t.cutOff(r)
	for _, n := range r.controllers {
		n.End(syscall.SIGKILL)
	}
	for _, p := range r.hosts {
		t.PowerOff(p)
	}
	reconnect := e.Heal
	e.PowerOff, e.Heal = true, func() {
		reconnect()
		for _, n := range r.controllers {
			n.Start(t.T)
		}
		for _, p := range r.hosts {
			p.Start(t.T)
		}
		t.WaitHosts() // after a reboot, a host with leases waits for the holdoff
	}
	return e
}
