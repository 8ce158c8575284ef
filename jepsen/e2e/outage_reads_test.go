package e2e

import (
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/wire"
)

// wantFromRC runs rc with additional environment variables, and checks its exit code and output.
func (c *Cluster) wantFromRC(env []string, code int, text string, args ...string) string {
	cmd, stdout, stderr := c.RC(c.t.Context(), args...)
	cmd.Env = append(cmd.Env, env...)
	err := cmd.Run()
	out := stdout.String() + stderr.String()
	c.t.Logf("rc %s\n%s", strings.Join(args, " "), out)
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(out, text) {
		c.t.Errorf("rc %v: %v; want exit code %d and %q", args, err, code, text)
	}
	return out
}

func TestAPowerCutBeforeTheFirstSnapshotIsReportedAsAnOutage(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	stored := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "eve", "--secret"))
	for _, n := range c.Nodes {
		n.End(syscall.SIGKILL)
	}
	first := c.Nodes[0]
	first.Start(t)
	c.Eventually("the restart", func() error { return c.read(first, "/v1/raft/peers", new(wire.RaftPeers)) })

	var checks sync.WaitGroup
	defer checks.Wait()
	for _, token := range []string{AdminToken, stored} {
		checks.Go(func() {
			out := c.wantFromRC([]string{"RC_TOKEN=" + token}, 69, "missing controllers: c2, c3", "status")
			if strings.Contains(out, c.Nodes[1].Addr) {
				t.Error("the error reveals a controller's address")
			}
		})
	}
	checks.Go(func() {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, first.URL, nil)
		req.Header.Set("Authorization", "Bearer "+stored)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = resp.Body.Close() }()
		if page, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(page), "The cluster has no leader") {
			t.Errorf("dashboard: %s, %v", page, err)
		}
	})
	checks.Go(func() { c.wantFromRC([]string{"RC_TOKEN=" + stored}, 69, "c2, c3", "status", "--node", first.URL) })
	c.wantFromRC(nil, 0, "c1 has no leader", "raft", "log", "-n", "1")
}

func TestAFollowerThatIsCutOffLeadsClientsToTheLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Proxied: true})
	issuer, link := c.desk(t).addIssuer()
	zoe := c.ownMachine(t)
	zoe.signIn(issuer, "zoe", "logged in", link)
	leader := c.Leader()
	follower := c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)]
	zoe.env = append(zoe.env, "RC_CONTROLLER="+follower.Addr)
	zoe.rc(0, "", "whoami") // the follower now knows the token
	follower.Peers.Shape(func(d Direction) Condition { return Condition{Drop: d.From == leader.ID} })
	leader.Peers.Shape(func(d Direction) Condition { return Condition{Drop: d.From == follower.ID} })
	c.Eventually("the follower to lose its leader", func() error {
		var status wire.RaftStatus
		if err := c.read(follower, "/v1/raft/status", &status); err != nil || status.Leader == "" {
			return err
		}
		return errors.New("it still has a leader")
	})
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "input"), []byte("the uploaded text\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	env := []string{"RC_CONTROLLER=" + follower.Addr, "RC_CA_PIN=" + c.Pin()}
	c.wantFromRC(env, 0, "the uploaded text", "run", "--sync", dir, "--", "cat", "input")
	c.wantFromRC(env, 0, "job.enqueue", "raft", "log")
	c.wantFromRC(env, 0, "recent changes may be missing", "audit", "--node", follower.ID)

	zoe.ageSignIn(-time.Hour)
	zoe.rc(0, "", "whoami")
	if got := issuer.refreshes.Load(); got != 1 {
		t.Errorf("%d refreshes, want 1", got)
	}
	// Links and join codes list the other controllers.
	c.ownMachine(t).signIn(issuer, "ann", "logged in", link, "--via", follower.Addr)
	code := c.desk(t).rc(0, "", "token", "create", "--role", "client", "--name", "bob")
	c.ownMachine(t).rc(0, "", "login", code, "--via", follower.Addr)
}
