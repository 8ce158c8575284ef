package session

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const (
	// duplicateTimeout is how long after its last message an agent still counts as running, when
	// checking whether two agents claim the same host name. A refused agent reconnects within
	// refusedPause, and may need a few more seconds to find the leader.
	duplicateTimeout = 3 * refusedPause
	// minOverlap is how long two agents with the same host name must both be heard from to count as
	// running at the same time. A plain reboot can cause a brief overlap, because the old agent's
	// last message can arrive after the new agent's first.
	minOverlap = time.Second
)

// cloneAdvice tells the operator how to fix a machine that uses another machine's host name.
const cloneAdvice = "stop the agent on the clone, empty its data directory, and join it under a new name"

// HostTable is the part of the cluster state that is needed to decide which agent owns a host name.
type HostTable interface {
	Agent(host string) *model.Agent
	LeasesOn(host string) []*model.Lease
	Settings() model.Settings
	EpochUptimeMS() int64
}

// Duplicate describes a host name that a second agent has tried to use. The leader refused that
// agent's connections, because another agent is registered under the name.
type Duplicate struct {
	Host    string
	Address string // where the most recently refused agent connected from, or ""

	first, last time.Time // times of the first and latest refusals
}

// Register returns the state change that registers a connecting agent, or nil if the agent is
// already registered. It returns a Refusal instead if the agent must not replace the one that is
// registered for its host, and records that for Duplicates. attached is true if the host already
// has a session with this leader.
//
// A cloned machine looks like the original after a reboot, and registering it would end the
// original's jobs. The only difference is whether the original still sends messages, which the
// replicated cluster state does not record. The leader therefore decides on its own, and refusing
// an agent needs no Raft log entry.
func (l *Liveness) Register(now time.Time, view HostTable, hello wire.Hello, attached bool) (*command.AgentRegister, *Refusal) {
	known := view.Agent(hello.Host)
	registration, refusal := Registration(hello, known)
	if known == nil || known.Instance == hello.Instance {
		return registration, refusal
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case refusal != nil:
	case slices.Contains(known.Former, hello.Instance):
		refusal = &Refusal{string(command.StaleInstance), fmt.Sprintf(
			"a newer agent process of %q has registered; stop this one. If the other machine is a clone of this one, %s; then restart this agent", hello.Host, cloneAdvice)}
	case hello.BootID != "" && hello.BootID == known.BootID:
		return registration, nil // same boot, so only the agent process has restarted
	default:
		refusal = l.inUse(now, view, known, hello, attached)
	}
	if refusal == nil {
		delete(l.duplicates, hello.Host)
		return registration, nil
	}
	d := l.duplicates[hello.Host]
	if now.Sub(d.last) >= duplicateTimeout {
		d = Duplicate{Host: hello.Host, first: now}
	}
	d.Address, d.last = hello.Address, now
	l.duplicates[hello.Host] = d
	return nil, refusal
}

// inUse refuses a new agent from a different boot or machine while the host's registered agent may
// still be running. A host with no allocated devices has no jobs to lose, so its agent is replaced
// immediately, unless both agents have been seen running. The caller holds mu.
func (l *Liveness) inUse(now time.Time, view HostTable, known *model.Agent, hello wire.Hello, attached bool) *Refusal {
	both := l.bothRun(now, known)
	if !both && len(view.LeasesOn(known.Host)) == 0 {
		return nil
	}
	wait := l.untilSilent(view, known)
	// Without boot IDs, this may be an agent restart, which must not be delayed. Assume a restart
	// if the registered agent's session has ended.
	restarted := (hello.BootID == "" || known.BootID == "") && !attached
	switch {
	case wait <= 0 || restarted:
		return nil
	case both && attached:
		return &Refusal{RefusedInUse, fmt.Sprintf(
			"another running machine has the host name %q and the same machine ID; %s", known.Host, cloneAdvice)}
	}
	return &Refusal{RefusedInUse, fmt.Sprintf(
		"the agent of %q from another boot may still run jobs; after a reboot, wait: this agent is accepted in about %s. If this machine is a clone, %s",
		known.Host, model.FormatDuration(max(wait.Round(time.Second), time.Second)), cloneAdvice)}
}

// untilSilent returns how much longer the agent a must stay quiet to count as unreachable; zero or
// less means that it already does. Two conditions must hold: the grace period after the leader's
// election is over, and nothing has been heard from the agent for the duration of the
// unknown_silence_ms setting. The caller holds mu.
func (l *Liveness) untilSilent(view HostTable, a *model.Agent) time.Duration {
	// An agent that has just registered may have no recorded contact yet.
	registered := l.started.Add(time.Duration(a.RegisteredUptime-view.EpochUptimeMS()) * time.Millisecond)
	contact := later(later(l.since, registered), l.contacts[process{a.Host, a.Instance}])
	settings := view.Settings()
	silent := contact.Add(time.Duration(settings.UnknownSilenceMS) * time.Millisecond)
	holdoffOver := l.since.Add(time.Duration(settings.HoldoffMS) * time.Millisecond)
	return later(silent, holdoffOver).Sub(l.observed)
}

// bothRun reports whether two agents are running under a's host name: the registered agent a, and
// one whose connections were refused. Both must have sent a message recently, and at least
// minOverlap after the first refused connection. The caller holds mu.
func (l *Liveness) bothRun(now time.Time, a *model.Agent) bool {
	d, refused := l.duplicates[a.Host]
	running := func(last time.Time) bool { return last.Sub(d.first) >= minOverlap && now.Sub(last) < duplicateTimeout }
	return refused && running(d.last) && running(l.contacts[process{a.Host, a.Instance}])
}

// Duplicates returns the hosts for which a second agent is running alongside the registered one,
// sorted by name. It forgets refused agents that have stopped connecting.
func (l *Liveness) Duplicates(now time.Time, view HostTable) []Duplicate {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []Duplicate
	for host, d := range l.duplicates {
		switch a := view.Agent(host); {
		case a == nil || now.Sub(d.last) >= duplicateTimeout:
			delete(l.duplicates, host)
		case l.bothRun(now, a):
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b Duplicate) int { return cmp.Compare(a.Host, b.Host) })
	return list
}
