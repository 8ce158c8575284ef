package bubble

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/rig"
	"rcd/model"
)

// client returns a client of one controller.
func (f *fleet) client(id, token string) *client.Client {
	f.t.Helper()
	c, err := client.New(client.Options{Controllers: []string{"http://" + id + ":8080"}, Token: token, Dial: f.net.Dialer("desk")})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(c.Close)
	return c
}

// join creates a join code and exchanges it for a token.
func (f *fleet) join(role, name string) string {
	f.t.Helper()
	ctx := context.Background()
	code, _, err := f.rc.CreateToken(ctx, client.TokenOptions{Role: role, Name: name, Join: true})
	if err != nil {
		f.t.Fatal(err)
	}
	secret, hash := client.NewSecret()
	joined, err := f.client("c2", code).Join(ctx, hash)
	if err != nil || joined.Name != name || len(joined.Addresses) != 3 {
		f.t.Fatalf("%+v, %v", joined, err)
	}
	return secret
}

// attached returns the number of agents with a session to any controller.
func (f *fleet) attached() (n int) {
	for _, node := range f.nodes {
		n += node.Controller.RaftStatus(context.Background()).Attached
	}
	return n
}

// Revocation ends streams and the sessions of agents within 5 s on every controller, also after a
// change of leadership. Jobs and other tokens are not affected.
func TestRevocationEndsStreamsAndSessionsAfterFailover(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		ann, farm := f.join("client", "ann"), f.join("agent", "farm")
		for _, name := range []string{"farm", "other"} { // the token is valid for one of them
			h := f.addHost(rig.HostConfig{Name: name, Devices: 1, Token: farm})
			t.Cleanup(h.Stop)
		}
		polling.True(f.t, "device of the new host", func() bool { return f.state("farm:gpu0") == "ready" })
		job := f.run("box:gpu0")

		old := f.leader()
		if err := old.Stop(); err != nil {
			t.Fatal(err)
		}
		f.leader()
		if err := old.Start(); err != nil {
			t.Fatal(err)
		}
		polling.True(f.t, "return of the hosts", func() bool { return f.state("farm:gpu0") == "ready" && f.state("box:gpu0") == "busy" })
		time.Sleep(time.Minute)
		if f.state("other:gpu0") != "" {
			t.Error("a host has registered with the token of another")
		}

		if _, err := f.rc.SetSettings(t.Context(), map[string]any{"private_output": 0}); err != nil { // so that ann can follow the job
			t.Fatal(err)
		}
		ended := make(chan error)
		for _, n := range f.nodes {
			c := f.client(n.ID, ann)
			go func() { ended <- c.Logs(context.Background(), model.JobID(job), io.Discard, true) }()
		}
		select {
		case err := <-ended:
			t.Fatalf("a stream ended before the revocation: %v", err)
		case <-time.After(10 * time.Second):
		}
		before := f.attached()
		for _, name := range []string{"ann", "farm"} {
			if err := f.rc.RevokeToken(context.Background(), name); err != nil {
				t.Fatal(err)
			}
		}
		revoked := time.Now()
		for range f.nodes {
			if err := <-ended; !errors.Is(err, client.ErrForbidden) {
				t.Errorf("the stream ended with %v", err)
			}
		}
		polling.True(f.t, "end of the session", func() bool { return f.attached() < before })
		if took := time.Since(revoked); took > 5*time.Second {
			t.Errorf("took %v", took)
		}
		if state := f.state("box:gpu0"); state != "busy" {
			t.Errorf("the other host is %s", state)
		}
		f.box.Exit(job, 0)
	})
}
