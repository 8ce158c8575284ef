package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/peer"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// token creates a token in the lease table.
func (c *cluster) token(secret, name string, role model.Role, ttl time.Duration) {
	c.t.Helper()
	hash, _ := hex.DecodeString(hashOf(secret))
	c.must(&command.TokenCreate{Hash: hash, Name: name, Role: role, TTLMS: ttl.Milliseconds()})
}

func (c *cluster) joinCode(secret, name string, role model.Role) {
	c.t.Helper()
	hash, _ := hex.DecodeString(hashOf(secret))
	c.must(&command.TokenCreate{Hash: hash, Name: name, Role: role, Join: true})
}

// TestRevocationEndsStreamsOnEveryNode: also after a failover, and if the token was only forwarded.
func TestRevocationEndsStreamsOnEveryNode(t *testing.T) {
	for name, invalidate := range map[string]func(c *cluster){
		"revoked": func(c *cluster) { c.must(&command.TokenRevoke{Target: "ann"}) },
		"expired": func(c *cluster) {
			c.advance(time.Hour)
			c.must(&command.JobPrune{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.token("rc_ann", "ann", model.RoleClient, time.Hour)
				c.token("rc_bob", "bob", model.RoleClient, 0)
				c.nodes["c1"].submit(`{"submitter":"ann@box","device_id":"box:gpu0","command":["train"]}`)
				c.start(1)
				ctx, cancel := context.WithCancel(t.Context())
				var streams, others []<-chan struct{}
				for _, id := range []string{"c1", "c2", "c3"} {
					for _, path := range []string{"/v1/events", "/v1/jobs/j-1/logs"} {
						streams = append(streams, c.nodes[id].open(ctx, path, "rc_ann"))
						others = append(others, c.nodes[id].open(ctx, path, "rc_bob"))
					}
				}
				c.lead("c2")
				time.Sleep(10 * time.Second)
				invalidate(c)
				began := time.Now()
				for _, ended := range streams {
					<-ended
				}
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("the last stream ended after %v", took)
				}
				for _, ended := range others {
					select {
					case <-ended:
						t.Error("a stream of another token ended")
					default:
					}
				}
				if resp, raw := c.nodes["c3"].do("GET", "/v1/whoami", "rc_ann", ""); resp.StatusCode != 401 {
					t.Errorf("%d %s", resp.StatusCode, raw)
				}
				if resp, raw := c.nodes["c3"].do("GET", "/v1/whoami", "rc_bob", ""); resp.StatusCode != 200 || decode[wire.Whoami](t, raw).Name != "bob" {
					t.Errorf("%d %s", resp.StatusCode, raw)
				}
				cancel()
				for _, ended := range others {
					<-ended
				}
			})
		})
	}
}

// TestTokensAreNotRefusedWithoutALeader: after a restart, the lease table may not contain them yet.
func TestTokensAreNotRefusedWithoutALeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.lead("")
		for _, path := range []string{"/v1/jobs", "/v1/devices?stale=true"} {
			resp, raw := c.nodes["c2"].do("GET", path, "rc_new", "")
			wantError(t, resp, raw, 503, wire.CodeNoLeader)
		}
		resp, raw := c.nodes["c2"].do("POST", "/v1/join", "rc_code", `{"hash":"`+hashOf("rc_new")+`"}`)
		wantError(t, resp, raw, 503, wire.CodeNoLeader)
	})
}

// open sends a request whose response takes long. The channel is closed when it ends.
func (n *node) open(ctx context.Context, path, token string) <-chan struct{} {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if resp, err := n.try(ctx, "GET", path, token, ""); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
		}
	}()
	return ended
}

// TestSessionsEndWithTheirToken: the controller passes how to end the session of an agent.
func TestSessionsEndWithTheirToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.lead("c1")
		c.token("rc_box", "box", model.RoleAgent, 0)
		access := auth.NewAccess(auth.Tokens{}, c.machine.View, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		go access.Run(ctx)
		who, ok := access.Identify("rc_box")
		if !ok || !who.ActsFor("box") || who.ActsFor("far") {
			t.Fatalf("%+v", who)
		}
		var ends atomic.Int32
		access.Watch(who, func() { ends.Add(1) })
		done := access.Watch(who, func() { t.Error("a session that is over was ended") })
		done()
		time.Sleep(time.Minute)
		if ends.Load() != 0 {
			t.Error("the session ended with a valid token")
		}
		c.must(&command.TokenRevoke{Target: "box"})
		time.Sleep(2 * time.Second)
		if ends.Load() != 1 {
			t.Errorf("the session was ended %d times", ends.Load())
		}
		cancel()
		synctest.Wait()
	})
}

// TestTheNameOfATokenOwnsItsJobs: whatever submitter a request names. Another token with the name is
// the same owner, but not a viewer.
func TestTheNameOfATokenOwnsItsJobs(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.nodes[via]
			c.token("rc_ann", "ann", model.RoleClient, 0)
			c.token("rc_laptop", "ann", model.RoleClient, 0)
			c.token("rc_wall", "ann", model.RoleViewer, 0)
			c.token("rc_bob", "bob", model.RoleClient, 0)
			_, raw := n.do("POST", "/v1/jobs", "rc_ann", `{"submitter":"root","device_id":"box:gpu0","command":["true"],"env":{"KEY":"secret"}}`)
			if job := decode[wire.Job](t, raw); job.Submitter != "ann" {
				t.Fatalf("%s", raw)
			}
			for token, want := range map[string]bool{"rc_ann": true, "rc_laptop": true, "rc_wall": false, "rc_bob": false, adminToken: false} {
				if resp, raw := n.do("GET", "/v1/jobs/j-1", token, ""); resp.StatusCode != 200 || strings.Contains(raw, "secret") != want {
					t.Errorf("%s: %d %s", token, resp.StatusCode, raw)
				}
			}
			for token, want := range map[string]string{"rc_bob": "not_job_owner", "rc_wall": "forbidden", clientToken: "not_job_owner"} {
				resp, raw := n.do("POST", "/v1/jobs/j-1/kill", token, `{"submitter":"ann"}`)
				wantError(t, resp, raw, 403, want)
			}
			if resp, raw := n.do("POST", "/v1/jobs/j-1/kill", "rc_laptop", `{"submitter":"bob"}`); resp.StatusCode != 200 {
				t.Errorf("%d %s", resp.StatusCode, raw)
			}
			if by := c.job(1).KillBy; by != "killed by ann" {
				t.Error(by)
			}
		})
	}
}

// TestAnAgentReportsOnlyForItsHost: tokens from RC_TOKENS report for all.
func TestAnAgentReportsOnlyForItsHost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.token("rc_far", "far", model.RoleAgent, 0)
		c.token("rc_box", "box", model.RoleAgent, 0)
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("POST", "/v1/devices/box:gpu0/fault", "rc_far", `{"reason":"XID 79"}`)
			wantError(t, resp, raw, 403, "forbidden")
			if resp, raw := c.nodes[via].do("POST", "/v1/devices/box:gpu0/fault", "rc_box", `{"reason":"XID 79"}`); resp.StatusCode != 200 {
				t.Errorf("%d %s", resp.StatusCode, raw)
			}
		}
	})
}

// TestAJoinCodeYieldsATokenOnce: through a follower, and again after a lost response.
func TestAJoinCodeYieldsATokenOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.token("rc_root", "root", model.RoleAdmin, 0)
		for _, role := range []string{"client", "controller"} {
			code := "rc_code_" + role
			resp, raw := n.do("POST", "/v1/tokens", "rc_root", fmt.Sprintf(`{"hash":%q,"name":"ann","role":%q,"ttl_seconds":60,"join":true}`, hashOf(code), role))
			created := decode[wire.TokenCreated](t, raw)
			if resp.StatusCode != 201 || created.Pin == "" || len(created.Addresses) != 2 || created.Name != "ann" || created.CreatedBy != "root" || created.ExpiresAt == nil {
				t.Fatalf("%d %s", resp.StatusCode, raw)
			}
			if _, raw := n.do("GET", "/v1/tokens", adminToken, ""); !strings.Contains(raw, `"uses":`) || strings.Contains(raw, hashOf(code)) {
				t.Errorf("%s", raw)
			}
			for range 2 {
				resp, raw := n.do("POST", "/v1/join", code, fmt.Sprintf(`{"hash":%q}`, hashOf("rc_1_"+role)))
				joined := decode[wire.Joined](t, raw)
				if resp.StatusCode != 200 || joined.Role != role || joined.Name != "ann" || joined.ClusterID != "cluster-1" || (joined.Secret == clusterSecret) != (role == "controller") {
					t.Errorf("%d %s", resp.StatusCode, raw)
				}
			}
			if role == "controller" {
				n.do("POST", "/v1/join", code, fmt.Sprintf(`{"hash":%q}`, hashOf("rc_2_"+role)))
			}
			resp, raw = n.do("POST", "/v1/join", code, fmt.Sprintf(`{"hash":%q}`, hashOf("rc_3_"+role)))
			wantError(t, resp, raw, 401, "invalid_join_code")
			resp, raw = n.do("GET", "/v1/jobs", code, "")
			wantError(t, resp, raw, 401, "unauthorized")
		}
		c.joinCode("rc_used", "bob", model.RoleController)
		n.do("POST", "/v1/join", "rc_used", fmt.Sprintf(`{"hash":%q}`, hashOf("rc_bob")), "Idempotency-Key", "mine")
		resp, raw := n.do("POST", "/v1/join", "rc_used", fmt.Sprintf(`{"hash":%q}`, hashOf("rc_other")), "Idempotency-Key", "mine")
		wantError(t, resp, raw, 422, "idempotency_key_reused")
		n.ask("PATCH", "/v1/settings", `{"max_tokens":10}`, 200)
		for i := range 4 {
			c.joinCode(fmt.Sprint("code", i), "eve", model.RoleClient)
		}
		resp, raw = n.do("POST", "/v1/join", "code0", fmt.Sprintf(`{"hash":%q}`, hashOf("rc_eve")))
		wantError(t, resp, raw, 400, "limit_exceeded")
		resp, raw = n.do("POST", "/v1/tokens", adminToken, fmt.Sprintf(`{"hash":%q,"name":"eve","role":"admin"}`, hashOf("rc_eve")))
		wantError(t, resp, raw, 400, "limit_exceeded")
		n.ask("DELETE", "/v1/tokens/eve", "", 200)
		n.ask("DELETE", "/v1/tokens/bob", "", 200)
		n.ask("DELETE", "/v1/tokens/bob", "", 404)
		if resp, _ := n.do("GET", "/v1/jobs", "rc_1_client", ""); resp.StatusCode != 200 {
			t.Error(resp.StatusCode)
		}
		if resp, raw := n.do("GET", "/v1/jobs", "rc_1_controller", ""); resp.StatusCode != 403 {
			t.Errorf("%d %s", resp.StatusCode, raw)
		}
		_, raw = n.do("GET", "/v1/tokens", adminToken, "")
		if list := decode[[]wire.Token](t, raw); len(list) != 4 || strings.Contains(raw, hashOf("rc_1_client")) {
			t.Errorf("%s", raw)
		}
		if resp, raw := n.do("DELETE", "/v1/tokens/ann", adminToken, ""); resp.StatusCode != 200 {
			t.Errorf("%d %s", resp.StatusCode, raw)
		}
		resp, raw = n.do("GET", "/v1/jobs", "rc_1_client", "")
		wantError(t, resp, raw, 401, "unauthorized")
	})
}

// TestCommandsCarryTheirCaller: with the address of the client, also through a follower.
func TestCommandsCarryTheirCaller(t *testing.T) {
	who := auth.WithHash(auth.Identity{Role: model.RoleClient, Scope: "user=ann b", Name: "ann b", Address: "10.0.0.7"}, []byte("\x00\xff"))
	r, err := peer.ForwardRequest(t.Context(), "GET", "/v1/jobs", who, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if got, ok := peer.Caller(r.Header); !ok || got != who {
		t.Errorf("%+v, %v", got, ok)
	}
	if got := callerOf(who); got != (command.Caller{Name: "ann b", Role: model.RoleClient, Address: "10.0.0.7"}) {
		t.Errorf("%+v", got)
	}
	for remote, want := range map[string]string{"10.0.0.7:1234": "10.0.0.7", "[::ffff:10.0.0.7]:1": "10.0.0.7", "[fe80::1%eth0]:9": "fe80::1", "@": "", "": ""} {
		if got := addressOf(remote); got != want {
			t.Errorf("%q: %q", remote, got)
		}
	}
}

func TestRefusedCredentialsAreNeverInTheLog(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		before := c.machine.Index()
		for _, path := range []string{"/v1/join", "/v1/jobs", "/v1/tokens"} {
			for _, token := range []string{"", "wrong", "rc_wrong"} {
				resp, raw := c.nodes["c2"].do("POST", path, token, "{}")
				wantError(t, resp, raw, 401, "unauthorized")
			}
		}
		if c.machine.Index() != before {
			t.Error("a refused credential is in the log")
		}
	})
}
