package api

import (
	"fmt"
	"net/netip"
	"time"

	"rcd/api/internal/eventlog"
	"rcd/api/internal/peer"
	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/session"
	"rcd/wire"
)

// HostRefusal is why a controller has last refused the agent of a host.
type HostRefusal = peer.HostRefusal

// RefusedToken is the code of a HostRefusal for a token that is not valid for the host.
const RefusedToken = "invalid_token"

func (s *server) isOwnMachine(a *model.Agent) bool { return s.OwnMachine != nil && s.OwnMachine(a) }

// hostProblems lists the unreachable hosts. own reports whether a host is the machine of this controller.
func (v *view) hostProblems(own func(*model.Agent) bool, peers []wire.RaftPeer) (out []wire.Problem) {
	for _, a := range v.Agents() {
		if !a.Silent {
			continue
		}
		since := v.lastContactOf(a.Host).UTC().Truncate(time.Second)
		text := "host " + a.Host
		if rack := v.RackOf(a.Host); rack != "" {
			text += " in rack " + rack
		}
		text += " is unreachable"
		if n := len(v.LiveJobsOn(a.Host)); n > 0 {
			text += fmt.Sprintf("; %s may still be running there", textfmt.Count(n, "job"))
		}
		var next, command string
		if r, refused := v.info.Refusals[a.Host]; refused {
			next, command = v.refusalAdvice(a.Host, r, own(a))
		} else {
			next, command = v.silenceAdvice(a, own(a), peers)
		}
		out = append(out, wire.Problem{Code: wire.ProblemHostSilent, Message: text + "; " + next, Command: command, Since: &since, Host: a.Host})
	}
	return out
}

// refusalAdvice returns the cause and the next step for a host whose agent is refused, and a command or "".
func (v *view) refusalAdvice(host string, r HostRefusal, own bool) (string, string) {
	const refused = "the controllers reject its agent: "
	switch r.Code {
	case RefusedToken:
		return refused + r.Message + ". Create a join code, then run sudo rcd join CODE and sudo systemctl restart rcd-agent on the host",
			"rc token create --role agent --name " + host
	case session.RefusedInUse:
		wait := time.Duration(max(v.Settings().UnknownSilenceMS, v.Settings().HoldoffMS)) * time.Millisecond
		return "it has rebooted, and will reconnect automatically within about " + model.FormatDuration(wait), ""
	case string(command.WrongMachine):
		text := refused + "a different machine now uses this host name, or the operating system was reinstalled. Give the new machine its own host name"
		if !own {
			text += ". If it replaces the old machine permanently, " + retireAdvice(host)
		}
		return text, "rc hosts"
	}
	return refused + r.Message, "rc hosts"
}

// silenceAdvice returns the next step for a host whose agent does not connect, and a command.
func (v *view) silenceAdvice(a *model.Agent, own bool, peers []wire.RaftPeer) (string, string) {
	if a.Drain != nil && !a.Drain.Shutdown { // an operator is working on it
		return eventlog.WithReason("it is drained", a.Drain.Reason), "rc hosts"
	}
	if own {
		return "it also runs this controller, so check its agent", "systemctl status rcd-agent"
	}
	text := "check its power, network and agent"
	if a.Drain != nil {
		text = "it was shut down, so start it and check its network"
	}
	// With several controllers, an agent learns a new address from the others. A host name does not change.
	if at, err := netip.ParseAddrPort(peers[0].Address); len(peers) == 1 && err == nil && !at.Addr().IsLoopback() {
		text += fmt.Sprintf(`. If the controller's address has changed, set "controllers: [%s]" in the host's agent.yaml and restart its agent`, at)
	}
	if id := v.waitingFor(a.Host); id != "" {
		return text + ". " + id + " is waiting for files that only this host has. Retiring the host abandons those files and its volumes", "rc why " + id
	}
	return text + ". If it will never return, " + retireAdvice(a.Host), "rc hosts"
}

// retireAdvice omits --yes, so that the command only lists what the cluster would lose.
func retireAdvice(host string) string {
	return "review the volumes and results that would be lost: rc retire --host " + host
}
