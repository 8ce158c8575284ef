package controller_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"rcd/controller/api"
	"rcd/fsm/command"
	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/jepsen/rig"
	"rcd/model"
)

// protocolTable contains the response of every protocol to every credential. The callers are:
//   - c1, a controller, and c9, which has a certificate but is no member
//   - theirs, a controller of a cluster with another secret
//   - none, without a certificate or token, as all that follow have no certificate
//   - ann, a client, root, an administrator, and c4, which has the token of a controller
//   - box, the agent of this host, and any, an agent with a token of RC_TOKENS
//   - far, the agent of another host, which claims to be box
//   - expired and revoked, two earlier tokens of box, and moved, with the state of another cluster
//
// The cells are: ok; auth (the credential is invalid); role (the credential has another role); peer (not a
// member, or of another cluster).
const protocolTable = `
                  c1    c9    theirs  none  ann   root  c4    box   any   far   expired  revoked  moved
rc-raft           ok    peer  auth    auth  auth  auth  auth  auth  auth  auth  auth     auth     auth
rc-forward        ok    peer  auth    auth  auth  auth  auth  auth  auth  auth  auth     auth     auth
rc-probe          ok    ok    auth    auth  auth  auth  auth  auth  auth  auth  auth     auth     auth
rc-members        ok    peer  auth    auth  auth  auth  auth  auth  auth  auth  auth     auth     auth
rc-from-follower  ok    peer  auth    auth  auth  auth  auth  auth  auth  auth  auth     auth     auth
rc-calls          ok    peer  auth    auth  auth  auth  auth  auth  auth  auth  auth     auth     auth
rc-admin          ok    peer  auth    auth  auth  auth  auth  auth  auth  auth  auth     auth     auth
rc-to-leader      auth  auth  auth    auth  auth  auth  auth  ok    ok    auth  auth     auth     peer
rc-agent          auth  auth  auth    auth  auth  auth  auth  ok    ok    auth  auth     auth     peer
rc-bytes          auth  auth  auth    auth  auth  auth  auth  ok    ok    auth  auth     auth     peer
rc-watch          auth  auth  auth    auth  auth  auth  auth  ok    ok    auth  auth     auth     peer
rc-services       auth  auth  auth    auth  auth  auth  auth  ok    ok    auth  auth     auth     peer
http/1.1          auth  auth  auth    auth  ok    ok    role  role  role  role  auth     auth     role
`

// TestEveryProtocolAndCredential connects with every protocol and every credential of protocolTable.
// Package api tests the routes of http/1.1.
func TestEveryProtocolAndCredential(t *testing.T) {
	nodes := rig.Start(t, rig.Config{Controllers: 1})
	callers := protocolCallers(t, nodes[0])
	lines := strings.Split(strings.TrimSpace(protocolTable), "\n")
	rows := map[string][]string{}
	for _, line := range lines[1:] {
		fields := strings.Fields(line)
		rows[fields[0]] = fields[1:]
	}
	for value := range 256 {
		kind := mux.Type(value)
		if strings.HasPrefix(kind.String(), "type-") {
			continue // not a type
		}
		row := rows[kind.String()]
		if row == nil {
			t.Errorf("%s is missing in protocolTable", kind)
			continue
		}
		for i, name := range strings.Fields(lines[0]) {
			if got := answerTo(t, callers[name], nodes[0].Addr, kind); got != row[i] {
				t.Errorf("%s as %s: %s, want %s", kind, name, got, row[i])
			}
		}
	}
}

// protocolCallers creates the credentials of protocolTable.
func protocolCallers(t *testing.T, n *rig.Node) map[string]*mux.Dialer {
	t.Helper()
	propose := func(body any) {
		t.Helper()
		cmd, err := command.Encode(command.Request{}, body)
		if err != nil {
			t.Fatal(err)
		}
		if result, _, err := n.Controller.Propose(t.Context(), cmd); err != nil || result.Code != command.OK {
			t.Fatalf("%T: %v %+v", body, err, result)
		}
	}
	hash := func(secret string) []byte {
		sum := sha256.Sum256([]byte(secret))
		return sum[:]
	}
	controller := func(secret string, self mux.Identity) *mux.Dialer {
		authority, err := pki.NewAuthority(secret)
		if err != nil {
			t.Fatal(err)
		}
		config := pki.NewKeyring(self.NodeID, authority, nil).Client()
		config.VerifyConnection = nil // the listener must refuse it
		return &mux.Dialer{Self: func() mux.Identity { return self }, TLS: config}
	}
	other := func(token string, self mux.Identity) *mux.Dialer {
		return &mux.Dialer{Self: func() mux.Identity { return self }, TLS: rig.Pin().Config(), Token: token}
	}

	for {
		if leader := n.Controller.Leader(); leader.Self {
			break
		} else {
			<-leader.Changed
		}
	}
	conn, err := controller(rig.ClusterKey, mux.Identity{NodeID: "c1"}).Dial(t.Context(), n.Addr, mux.Probe)
	if err != nil {
		t.Fatal(err)
	}
	c1 := conn.Peer()
	conn.Close()
	c9 := c1
	c9.NodeID = "c9"
	box := mux.Identity{NodeID: "box", Incarnation: "i1"}
	callers := map[string]*mux.Dialer{
		"c1": controller(rig.ClusterKey, c1), "c9": controller(rig.ClusterKey, c9), "theirs": controller("the secret of another cluster, for this test", c1),
		"none": other("", box), "any": other(rig.WorkerToken, box),
	}

	propose(&command.TokenCreate{Hash: hash("rc_revoked"), Name: "box", Role: model.RoleAgent})
	propose(&command.TokenRevoke{Target: "box"})
	propose(&command.TokenCreate{Hash: hash("rc_expired"), Name: "box", Role: model.RoleAgent, TTLMS: 1})
	propose(&command.TokenCreate{Hash: hash("rc_c4-code"), Name: "c4", Role: model.RoleController, Join: true})
	propose(&command.TokenExchange{Code: hash("rc_c4-code"), Hash: hash("rc_c4")})
	for name, role := range map[string]model.Role{"ann": model.RoleClient, "root": model.RoleAdmin, "box": model.RoleAgent, "far": model.RoleAgent} {
		propose(&command.TokenCreate{Hash: hash("rc_" + name), Name: name, Role: role})
	}
	for _, name := range []string{"ann", "root", "c4", "box", "far", "expired", "revoked"} {
		callers[name] = other("rc_"+name, box)
	}
	for {
		view, _, err := n.Controller.Read(t.Context(), api.ReadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if view.Token(hash("rc_expired")) == nil {
			break
		}
		propose(&command.JobPrune{}) // the uptime increases with each entry
	}
	box.ClusterID, box.Generation = "another-cluster", 1
	callers["moved"] = other("rc_box", box)
	return callers
}

// answerTo connects and returns the cell for the response.
func answerTo(t *testing.T, d *mux.Dialer, address string, kind mux.Type) string {
	t.Helper()
	if kind != mux.API {
		conn, err := d.Dial(t.Context(), address, kind)
		switch {
		case err == nil:
			conn.Close()
			return "ok"
		case errors.Is(err, mux.ErrUnauthorized):
			return "auth"
		case errors.Is(err, mux.ErrIdentityMismatch):
			return "peer"
		}
		return err.Error()
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+"/v1/whoami", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+d.Token)
	transport := &http.Transport{TLSClientConfig: d.TLS, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	response.Body.Close()
	if cell := map[int]string{200: "ok", 401: "auth", 403: "role"}[response.StatusCode]; cell != "" {
		return cell
	}
	return fmt.Sprint(response.StatusCode)
}
