package controller_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"rcd/client"
	"rcd/jepsen/rig"
	"rcd/wire"
)

func TestCAIsReplacedWithoutAFailedRequest(t *testing.T) {
	c := start(t)
	ctx := t.Context()
	done, cancel := context.WithCancel(ctx)
	defer cancel()
	var load sync.WaitGroup
	var requests atomic.Int64
	for range 4 {
		load.Go(func() {
			for done.Err() == nil {
				if _, err := c.rc.SetSettings(ctx, map[string]any{"max_tokens": 1000 + requests.Add(1)%100}); err != nil {
					t.Errorf("a change while the CA is replaced: %v", err)
					return
				}
			}
		})
	}
	before := rig.Pin()
	var pins []string
	for range 3 {
		ca, err := c.rc.RotateCA(ctx)
		var refused *client.APIError
		for errors.As(err, &refused) && refused.Code == wire.CodeMemberSilent { // on a busy machine
			ca, err = c.rc.RotateCA(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
		if ca.Pin == before.String() {
			t.Error("the CA is the same")
		}
		pins = append(pins, "pin="+ca.Pin)
	}
	cancel()
	load.Wait()
	if requests.Load() == 0 {
		t.Error("no requests")
	}
	var recorded []string
	for o, more := (client.AuditOptions{}), true; more; { // the other changes can fill many pages
		page, err := c.rc.Audit(ctx, "", o)
		if err != nil {
			t.Fatal(err)
		}
		for _, change := range page.Changes {
			if change.Action == "ca.rotate" {
				recorded = append(recorded, change.Target)
			}
		}
		o.Index, more = page.Next, page.More
	}
	missing := pins
	for _, pin := range recorded { // also of attempts that failed
		if len(missing) > 0 && pin == missing[0] {
			missing = missing[1:]
		}
	}
	if len(missing) > 0 {
		t.Errorf("the audit shows %q, want %q", recorded, pins)
	}
	// The new secret is stored, and RCD_CLUSTER_KEY has no effect any more. The host still knows the
	// first pin.
	for _, n := range c.nodes {
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	polling.NoError(c.t, "an attached host", func() error {
		devices, err := c.rc.Devices(ctx)
		if err == nil && (len(devices) != 2 || devices[0].Device.State != "ready") {
			err = fmt.Errorf("%+v", devices)
		}
		return err
	})
	// A controller that does not respond could never connect again.
	if err := c.nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	current, err := c.rc.CA(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.rc.RotateCA(ctx); err == nil {
		t.Error("replaced without one of the controllers")
	}
	if err := c.nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	if ca, err := c.rc.CA(ctx); err != nil || ca.Pin != current.Pin {
		t.Errorf("the failed replacement has changed the CA: %+v, %v", ca, err)
	}
}

// TestCAIsReplacedAfterAPartialReplacement: a controller stops while the others begin to use a new CA.
// The next replacement, on another leader, fails because it is still away. It can connect nevertheless
// when it is back, and then the replacement succeeds.
func TestCAIsReplacedAfterAPartialReplacement(t *testing.T) {
	c := start(t)
	ctx := t.Context()
	leader := c.leader()
	followers := slices.DeleteFunc(slices.Clone(c.nodes), func(n *rig.Node) bool { return n == leader })
	away := followers[0]
	if _, err := leader.Controller.RotateCA(ctx, func(string) error { return away.Stop() }); err == nil {
		t.Fatal("replaced without one of the controllers")
	}
	recorded := false
	if _, err := followers[1].Controller.RotateCA(ctx, func(string) error { recorded = true; return nil }); err == nil || recorded {
		t.Fatalf("replaced without one of the controllers: %v, recorded: %v", err, recorded)
	}
	if err := away.Start(); err != nil {
		t.Fatal(err)
	}
	polling.NoError(c.t, "replaced CA", func() error {
		_, err := c.rc.RotateCA(ctx)
		return err
	})
	pins := map[string]bool{}
	for _, n := range c.nodes {
		pins[n.Controller.CA().Pin] = true
	}
	if len(pins) != 1 {
		t.Errorf("the controllers use %d CAs", len(pins))
	}
}

func TestAPartialReplacementWithAKeyAdvisesThatKey(t *testing.T) {
	c := start(t)
	polling.NoError(t, "the advice", func() error { // on a busy machine, the first step can fail
		_, err := c.nodes[0].Controller.RotateCATo(t.Context(), strings.Repeat("k", 32), func(string) error { return c.nodes[1].Stop() })
		if err == nil || !strings.Contains(err.Error(), "--key-file") {
			return fmt.Errorf("%v, want an error with --key-file", err)
		}
		return nil
	})
}
