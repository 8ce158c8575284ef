package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/relay/session"
	"rcd/wire"
)

func TestStatusNamesTheCauseOfAnAbsentHostAndRetiresLast(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		// The tests treat the host named n.id as the machine that runs the controller n.
		withRack(c, "r1", "a", n.id, "b", "c", "d", "e")
		silence(c, time.Minute, "a", n.id)
		for _, want := range []struct {
			refusal HostRefusal
			text    string
			retires bool
		}{
			{HostRefusal{}, "is unreachable. ", true},
			{HostRefusal{}, " agent", true},
			{HostRefusal{Code: RefusedToken, Message: "its token is revoked"}, "its token is revoked", false},
			{HostRefusal{Code: session.RefusedInUse}, "reconnect automatically within about 30s", false},
			{HostRefusal{Code: session.RefusedProtocol, Message: "upgrade rcd"}, "upgrade rcd", false},
			{HostRefusal{Code: string(command.WrongMachine)}, "a different machine", true},
		} {
			if want.refusal.Code != "" {
				n.refusals = map[string]HostRefusal{"a": want.refusal, n.id: want.refusal}
			}
			for _, h := range decode[[]wire.Host](t, n.ask("GET", "/v1/hosts", "", 200)) {
				wantSame(t, h.Refusal, n.refusals[h.Name].Message)
			}
			for _, p := range wantStatus(t, n, wire.Degraded, wire.ProblemHostSilent, wire.ProblemHostSilent).Problems {
				retires := want.retires && p.Host != n.id
				if !strings.Contains(p.Message, want.text) || strings.Contains(p.Message+p.Command, "retire") || (len(p.Alternatives) == 1) != retires {
					t.Errorf("%+v: %+v", want, p)
				}
				for _, a := range p.Alternatives {
					if a.Command != "rc retire --host a" || !strings.HasPrefix(a.When, "Only if ") || !strings.Contains(a.When, "without --yes") {
						t.Errorf("got %+v, want a preview of the retirement with its condition", a)
					}
				}
			}
		}
	})
}

func TestStatusHasTheAddressesForOtherMachines(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for id, address := range map[string]string{"c1": "10.0.0.1:7400", "c2": "127.0.0.1:7400", "c3": "c3.example.com:7400"} {
			c.nodes[id].peer = &wire.RaftPeer{ID: id, Voter: true, Address: address}
		}
		got := wantStatus(t, c.nodes["c1"], wire.Healthy).Addresses
		if want := []string{"10.0.0.1:7400", "c3.example.com:7400"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}
