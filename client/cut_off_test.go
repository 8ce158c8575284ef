package client

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/internal/net/pki"
	"rcd/wire"
)

func TestLogReadsPreferAControllerWithALeaderOrWarn(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) { answerJSON(w, 200, wire.RaftLog{Node: "c1"}) })
		c, seen := n.client(t, Options{})
		read := func(node, want string, warnings int) {
			t.Helper()
			page, err := c.RaftLog(t.Context(), node, LogOptions{})
			if err != nil || page.Node != want || len(seen.all()) != warnings {
				t.Fatalf("%+v, %v, %v; want %s and %d warnings", page, err, seen.all(), want, warnings)
			}
		}
		read("", "c1", 1)
		read("", "c1", 1)
		n.serve(t, "c:1", "c3", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(wire.HeaderLeader, "c3")
			answerJSON(w, 200, wire.RaftLog{Node: "c3"})
		})
		read("", "c3", 1)
		read("a:1", "c1", 2)
		c, _ = n.client(t, Options{})
		if page, err := c.Audit(t.Context(), "", AuditOptions{}); err != nil || page.Node != "c3" {
			t.Fatalf("%+v, %v; want c3", page, err)
		}
	})
}

// serveMember starts a controller whose certificate is issued by the cluster CA derived from
// secret.
func (n *network) serveMember(t *testing.T, address, secret string, h http.HandlerFunc) Pin {
	authority, err := pki.NewAuthority(strings.Repeat(secret, 32))
	if err != nil {
		t.Fatal(err)
	}
	l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	server := &http.Server{Handler: h, ErrorLog: log.New(io.Discard, "", 0)}
	config := pki.NewKeyring("c1", authority, func() []string { return nil }).Server()
	go func() { _ = server.Serve(tls.NewListener(l, config)) }()
	t.Cleanup(func() { _ = server.Close() })
	n.put(address, l.dial)
	return authority.Pin()
}

func TestTheLeaderOfACutOffFollowerIsTried(t *testing.T) {
	const outage = 10 * time.Second
	for _, name := range []string{"reachable", "another cluster", "firewalled", "plain HTTP"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				begun := time.Now()
				follower := func(w http.ResponseWriter, r *http.Request) {
					switch {
					case r.URL.Path == "/v1/raft/peers":
						answerJSON(w, 200, wire.RaftPeers{Peers: []wire.RaftPeer{{ID: "c2", Leader: true, Address: "b:1"}}})
					case time.Since(begun) < outage:
						answerError(w, 503, wire.CodeNoLeader)
					default:
						isAdmin(w, r)
					}
				}
				var used atomic.Bool
				leader := func(w http.ResponseWriter, r *http.Request) {
					used.Store(true)
					w.Header().Set(wire.HeaderControllers, "b:1,c:1")
					isAdmin(w, r)
				}
				o := Options{Controllers: []string{"https://a:1"}, Pin: n.serveMember(t, "a:1", "own", follower),
					ControllersChanged: func(list []string) { t.Errorf("the login was changed to %v", list) }}
				n.serveMember(t, "b:1", "own", leader)
				switch name {
				case "another cluster":
					n.serveMember(t, "b:1", "other", leader)
				case "firewalled":
					n.put("b:1", func(context.Context) (net.Conn, error) { return swallow(t.Context()) })
				case "plain HTTP":
					n.serve(t, "a:1", "c1", follower)
					o.Controllers = []string{"http://a:1"}
				}
				c, _ := n.client(t, o)
				_, err := c.Whoami(t.Context())
				if want := name == "reachable"; err != nil || used.Load() != want {
					t.Fatalf("%v; leader used: %v, want %v", err, used.Load(), want)
				}
				within(t, begun, outage+2*backoffMax)
			})
		})
	}
}
