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

// hostProblems lists the hosts without contact. own reports whether a host is the machine of this controller.
func (v *view) hostProblems(own func(*model.Agent) bool, peers []wire.RaftPeer) (out []wire.Problem) {
	for _, a := range v.Agents() {
		if !a.Silent {
			continue
		}
		since := v.lastContactOf(a.Host).UTC().Truncate(time.Second)
		text := fmt.Sprintf("no contact with host %s", a.Host)
		if rack := v.RackOf(a.Host); rack != "" {
			text += " in rack " + rack
		}
		if n := len(v.LiveJobsOn(a.Host)); n > 0 {
			text += fmt.Sprintf("; %s may still run there", textfmt.Count(n, "job"))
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
	const refused = "its agent is refused: "
	switch r.Code {
	case RefusedToken:
		return refused + r.Message + ". Create a code, run sudo rcd join CODE on the host, and then sudo systemctl restart rcd-agent",
			"rc token create --role agent --name " + host
	case session.RefusedInUse:
		wait := time.Duration(max(v.Settings().UnknownSilenceMS, v.Settings().HoldoffMS)) * time.Millisecond
		return "it has rebooted, and returns by itself within about " + model.FormatDuration(wait), ""
	case string(command.WrongMachine):
		text := refused + "it runs on another machine than before, or the system was installed again. Give the new machine another host name"
		if !own {
			text += ", or, if it replaces the old one for good, run rc retire --host " + host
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
		return "it is the machine of this controller, so check its agent there", "systemctl status rcd-agent"
	}
	text := "check the host and its network"
	if a.Drain != nil {
		text = "it was shut down; start it, and check its network"
	}
	// With several controllers, an agent learns a new address from the others. A host name does not change.
	if at, err := netip.ParseAddrPort(peers[0].Address); len(peers) == 1 && err == nil && !at.Addr().IsLoopback() {
		text += fmt.Sprintf(`. If the controller's address has changed, write "controllers: [%s]" in the host's agent.yaml, and restart its agent`, at)
	}
	if id := v.waitingFor(a.Host); id != "" {
		return text + ". Retiring it gives up the files that only it has, for which " + id + " waits", "rc why " + id
	}
	return text + ". Only if it will not return, run rc retire --host " + a.Host, "rc hosts"
}
