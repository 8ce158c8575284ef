package api

import (
	"fmt"
	"net/netip"
	"time"

	"rcd/controller/api/eventlog"
	"rcd/controller/api/peer"
	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

// hostGuide is the page of the manual about hosts that have failed.
const hostGuide = "docs/operate/repair-host.md"

// HostRefusal is the reason why a controller last rejected a host's agent.
type HostRefusal = peer.HostRefusal

// RefusedToken is the HostRefusal code for an agent whose token is not valid for its host.
const RefusedToken = "invalid_token"

func (s *server) isOwnMachine(a *model.Agent) bool { return s.OwnMachine != nil && s.OwnMachine(a) }

// hostProblems lists the unreachable hosts. own reports whether a host also runs this controller.
func (v *view) hostProblems(own func(*model.Agent) bool, peers []wire.RaftPeer) (out []wire.Problem) {
	for _, a := range v.Agents() {
		if !a.Silent {
			continue
		}
		text := "host " + a.Host
		if rack := v.RackOf(a.Host); rack != "" {
			text += " in rack " + rack
		}
		jobs := ""
		if n := len(v.LiveJobsOn(a.Host)); n > 0 {
			jobs = fmt.Sprintf("; %s may still be running there", textfmt.Count(n, "job"))
		}
		var p wire.Problem
		if r, refused := v.info.Refusals[a.Host]; refused {
			p = v.refusalAdvice(a.Host, r, own(a))
		} else {
			p = v.silenceAdvice(a, own(a), peers)
		}
		p.Code, p.Since, p.Host = wire.ProblemHostSilent, v.unreachableSince(a.Host), a.Host
		out = append(out, stated(p, text+" is unreachable", jobs+". "+p.Message))
	}
	return out
}

// refusalAdvice returns the advice in rc status for a host whose agent the controllers reject. own
// is true if the host also runs this controller. The caller prepends "host X is unreachable" to the
// message.
func (v *view) refusalAdvice(host string, r HostRefusal, own bool) wire.Problem {
	const refused = "The controllers reject its agent: "
	switch r.Code {
	case RefusedToken:
		return wire.Problem{
			Message: refused + r.Message + ", so join the host again with a new code (see " + hostGuide + ")",
			Command: "rc token create --role agent --name " + host,
		}
	case session.RefusedInUse:
		wait := time.Duration(max(v.Settings().UnknownSilenceMS, v.Settings().HoldoffMS)) * time.Millisecond
		return wire.Problem{Message: "It has rebooted, and will reconnect automatically within about " + model.FormatDuration(wait)}
	case string(command.WrongMachine):
		text := refused + "a different machine now uses this host name, or the operating system was reinstalled, so give the new machine its own name"
		p := wire.Problem{Message: text, Command: "rc hosts"}
		if !own {
			p.Alternatives = previewRetirement("Only if it replaces the old machine permanently", host)
		}
		return p
	}
	return wire.Problem{Message: refused + r.Message, Command: "rc hosts"}
}

// silenceAdvice returns the advice in rc status for a host whose agent is not connecting. own is
// true if the host also runs this controller. The caller prepends "host X is unreachable" to the
// message.
func (v *view) silenceAdvice(a *model.Agent, own bool, peers []wire.RaftPeer) wire.Problem {
	if a.Drain != nil && !a.Drain.Shutdown { // an operator has taken the host down for maintenance
		return wire.Problem{Message: eventlog.WithReason("It is drained", a.Drain.Reason), Command: "rc hosts"}
	}
	if own {
		return wire.Problem{Message: "It also runs this controller, so check its agent", Command: "systemctl status rcd-agent"}
	}
	text := "Check its power, network and agent"
	if a.Drain != nil {
		text = "It was shut down, so start it and check its network"
	}
	if id := v.waitingFor(a.Host); id != "" {
		text += ", because " + id + " is waiting for files that only this host has"
		return wire.Problem{Message: text, Command: "rc why " + id}
	}
	// Mention a changed controller address only if the cluster has a single controller that is
	// addressed by IP. With several controllers, agents learn a new address from the others, and a
	// DNS name stays valid when the IP address changes.
	if at, err := netip.ParseAddrPort(peers[0].Address); len(peers) == 1 && err == nil && !at.Addr().IsLoopback() {
		text += fmt.Sprintf(`, and that its agent.yaml has "controllers: [%s]"`, at)
	}
	return wire.Problem{Message: text, Command: "rc hosts", Alternatives: previewRetirement("Only if "+a.Host+" will never return", a.Host)}
}

// previewRetirement suggests rc retire, which removes a host from the cluster. It leaves out --yes,
// so the command only lists what the cluster would lose.
func previewRetirement(condition, host string) []wire.Alternative {
	return []wire.Alternative{{
		When:    condition + ", preview the volumes and results that would be lost (nothing changes without --yes)",
		Command: "rc retire --host " + host,
	}}
}
