package controller_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/controller"
	"rcd/controller/copies"
	"rcd/internal/testing/await"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

// TestAReloadAppliesWhatCanChange enables webhooks, changes their receiver, replaces the tokens and changes
// the space for output copies, without a restart.
func TestAReloadAppliesWhatCanChange(t *testing.T) {
	for _, controllers := range []int{1, 3} {
		t.Run(fmt.Sprint(controllers), func(t *testing.T) { testReload(t, controllers) })
	}
}

func testReload(t *testing.T, controllers int) {
	configs := map[string]controller.Config{}
	c := startWith(t, rig.Config{
		Controllers: controllers,
		Change: func(id string, config *controller.Config, deps *controller.Deps) {
			configs[id], deps.WebhookPause = *config, 10*time.Millisecond
		},
	})
	nodes := c.nodes
	reload := func(change func(*controller.Config)) {
		t.Helper()
		for _, n := range nodes {
			config := configs[n.ID]
			change(&config)
			if err := n.Controller.Reload(config); err != nil {
				t.Fatal(err)
			}
			configs[n.ID] = config
		}
	}
	faults := 0
	arrives := func(what string, r *receiver) {
		t.Helper()
		polling.NoError(c.t, what, func() error {
			faults++
			detail := fmt.Sprintf("XID %02d", faults)
			c.host.Fault(model.Fault{Device: "gpu0", Detail: detail})
			polling.NoError(c.t, "the fault in the table", func() error { return c.deviceHas("box:gpu0", detail) })
			arrived := func() bool { return slices.Contains(r.reasons(), "device_unhealthy "+detail) }
			if (await.Poll{Timeout: 2 * time.Second}).Until(arrived) {
				return nil
			}
			return errors.New("no webhook")
		})
	}

	// The epoch must have begun without webhooks.
	polling.NoError(c.t, "a fault in the table", func() error {
		c.host.Fault(model.Fault{Device: "gpu1", Detail: "before"})
		return c.deviceHas("box:gpu1", "before")
	})
	first, second := newReceiver(t), newReceiver(t)
	reload(func(c *controller.Config) { c.WebhookURL = first.URL })
	arrives("a webhook after they were enabled", first)
	reload(func(c *controller.Config) { c.WebhookURL = second.URL })
	before := len(first.reasons())
	arrives("a webhook at the new receiver", second)
	if after := len(first.reasons()); after > before+1 { // one can be on its way
		t.Errorf("the first receiver got %d more webhooks", after-before)
	}

	// An invalid configuration changes nothing.
	invalid := configs["c1"]
	invalid.WebhookURL, invalid.WebhookSecret, invalid.Tokens = first.URL, "short", "another-token:admin"
	var flag *controller.FlagError
	if err := nodes[0].Controller.Reload(invalid); !errors.As(err, &flag) || flag.Flags[0] != "webhook-secret" {
		t.Errorf("an invalid configuration: %v", err)
	}
	arrives("a webhook at the same receiver", second)

	reload(func(c *controller.Config) { c.OutputCopies = copies.Limit{Bytes: 2 << 30} })
	limit := func(want int64) func() error {
		return func() error {
			for _, n := range nodes {
				got := int64(0)
				if usage := n.Controller.RaftStatus(t.Context()).OutputCopies; usage != nil {
					got = usage.Limit
				}
				if got != want {
					return fmt.Errorf("the limit of %s is %d", n.ID, got)
				}
			}
			return nil
		}
	}
	polling.NoError(c.t, "another limit for output copies", limit(2<<30))
	reload(func(c *controller.Config) { c.OutputCopies = copies.Limit{} })
	polling.NoError(c.t, "no output copies", limit(0))

	for _, n := range nodes {
		if alarms := n.Controller.Peer().Alarms; slices.ContainsFunc(alarms, func(a wire.Alarm) bool { return a.Code == wire.AlarmGaveUp }) {
			t.Errorf("a reload has caused an alarm: %+v", alarms)
		}
	}

	// A stream with a removed token ends, and the new token is valid.
	request := func(ctx context.Context, path, token string) (*http.Response, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, nodes[0].URL()+path, nil)
		if err != nil {
			return nil, err
		}
		r.Header.Set("Authorization", "Bearer "+token)
		return http.DefaultClient.Do(r)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	stream, err := request(ctx, "/v1/events", rig.AdminToken)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()
	const token = "the-token-after-the-reload"
	reload(func(c *controller.Config) { c.Tokens = strings.Replace(c.Tokens, rig.AdminToken, token, 1) })
	for buf := make([]byte, 4096); err == nil; {
		_, err = stream.Body.Read(buf)
	}
	if ctx.Err() != nil {
		t.Error("a stream with a removed token has not ended")
	}
	for token, want := range map[string]int{rig.AdminToken: 401, token: 200} {
		resp, err := request(t.Context(), "/v1/whoami", token)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: status %d, want %d", token, resp.StatusCode, want)
		}
	}
}
