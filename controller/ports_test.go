package controller_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"

	"rcd/controller"
	"rcd/internal/net/mux"
	"rcd/jepsen/rig"
)

// listenerAt pretends to listen at another address.
type listenerAt struct {
	net.Listener
	ip net.IP
}

func (l listenerAt) Addr() net.Addr { return &net.TCPAddr{IP: l.ip} }

// Tokens of administrators must not be sent without encryption, except on one machine.
func TestPlainHTTPRefusesAdministratorsFromOtherHosts(t *testing.T) {
	for address, want := range map[string]int{"127.0.0.1": http.StatusOK, "0.0.0.0": http.StatusForbidden, "::": http.StatusForbidden} {
		nodes := rig.Start(t, rig.Config{Controllers: 1,
			Change: func(_ string, _ *controller.Config, deps *controller.Deps) {
				deps.PlainListener = listenerAt{deps.PlainListener, net.ParseIP(address)}
			}})
		request, err := http.NewRequest(http.MethodGet, "http://"+nodes[0].HTTP+"/v1/whoami", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+rig.AdminToken)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: status %d, want %d", address, response.StatusCode, want)
		}
	}
}

// An agent must not take its token for revoked while the lease table is incomplete: it retries only after
// ErrNotServed.
func TestAgentsAreNotRefusedWithoutALeader(t *testing.T) {
	c := start(t)
	last := c.nodes[0]
	for _, n := range c.nodes[1:] {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		defer n.Start()
	}
	polling.NoError(c.t, "loss of the leader", func() error {
		if leader := last.Controller.Leader(); leader.ID != "" {
			return fmt.Errorf("the leader is %s", leader.ID)
		}
		return nil
	})
	agent := &mux.Dialer{Self: func() mux.Identity { return mux.Identity{NodeID: "new", Incarnation: "i1"} }, TLS: rig.Pin().Config(), Token: "rc_new"}
	if _, err := agent.Dial(t.Context(), last.Addr, mux.Agent); !errors.Is(err, mux.ErrNotServed) {
		t.Errorf("%v, want %v", err, mux.ErrNotServed)
	}
}
