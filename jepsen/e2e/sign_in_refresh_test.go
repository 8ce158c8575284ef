package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestStreamsAndServiceCallsRefreshALostToken(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	issuer, link := c.desk(t).addIssuer()
	laptop := c.ownMachine(t)
	laptop.signIn(issuer, "zoe", "logged in", link)
	token := laptop.rc(0, "", "whoami", "--token")
	env := append(c.Env(""), laptop.env...)
	useToken := func() error { // without the saved login, so it cannot refresh
		whoami, _, _ := c.RC(t.Context(), "whoami")
		whoami.Env = c.Env(token)
		return whoami.Run()
	}

	// The cluster drops a user's oldest token after too many sign-ins, without telling its holder.
	refreshesOnce := func(t *testing.T, use func()) {
		before := issuer.refreshes.Load()
		c.Eventually("the loss of the token", func() error {
			c.ownMachine(t).signIn(issuer, "zoe", "logged in", link)
			if useToken() == nil && issuer.refreshes.Load() == before {
				return errors.New("it is still valid")
			}
			return nil
		})
		use()
		if got := issuer.refreshes.Load() - before; got != 1 {
			t.Errorf("%d refreshes, want 1", got)
		}
	}
	t.Run("service", func(t *testing.T) {
		c.MustRC("service", "set", "echo", "--share", "zoe", "--", "python3", "-c", headerServer)
		port := startLocalPortWithEnv(t, c, env, "forward", "echo")
		refreshesOnce(t, func() {
			if got := port.get(t, "/"); !strings.HasPrefix(got, "200 ") {
				t.Errorf("got %q, want status 200", got)
			}
		})
	})
	t.Run("events", func(t *testing.T) {
		out, err := os.Create(filepath.Join(t.TempDir(), "events"))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = out.Close() }()
		events, _, _ := c.RC(t.Context(), "events")
		events.Env, events.Stdout, events.Stderr = env, out, out
		if err := events.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = events.Wait() })
		showsNewJobs := func() {
			c.Eventually("an event", func() error {
				job := c.desk(t).rc(0, "", "run", "--detach", "--", "true")
				c.MustRC("wait", job)
				if text, err := os.ReadFile(out.Name()); !strings.Contains(string(text), job) {
					return fmt.Errorf("want %s in %q, error %v", job, text, err)
				}
				return nil
			})
		}
		showsNewJobs()
		refreshesOnce(t, func() {
			c.Eventually("the refresh, after the controller closes the stream", useToken)
			showsNewJobs()
		})
	})
}
