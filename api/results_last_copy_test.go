package api

import (
	"context"
	"errors"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/internal/bundle"
	"rcd/model"
	"rcd/wire"
)

const releaseResultsRoute = "POST /v1/jobs/{id}/results/release"

func (n *node) BeginNeededBundle(ctx context.Context, owner string, manifest []byte) ([]bundle.Sum, error) {
	return n.BeginBundle(ctx, owner, manifest)
}

func (n *node) CheckBundle(ctx context.Context, owner string, id bundle.Sum) error {
	_, err := n.ConfirmBundle(ctx, owner, id)
	return err
}

func (c *cluster) allowLastCopies() {
	c.t.Helper()
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
	c.must(&command.FeatureRaise{Level: command.LevelServed})
}

// wantRelease sets up a cluster in which the host box may ask to delete its copy of j-3's results.
// It runs the job, stores its results on the controllers, and enables the feature that lets the
// controllers keep the only copy.
func (c *cluster) wantRelease(owner string) {
	c.t.Helper()
	c.wantUpload(owner)
	c.nodes["c1"].storeResults(3, 0, firstResults)
	c.allowLastCopies()
}

func TestAHostMayDeleteResultsOnlyIfTheyAreStillStoredAfterTheRelease(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path, body = "/v1/jobs/j-1/results/release", `{"lease":1}`
		evicted := func(is bool) { c.shelf.set(func() { c.shelf.behind = is }) }
		n.submit(submitResults)
		c.runMember(1, "", 0)
		n.storeResults(1, 0, firstResults)
		n.refuses(command.FeatureRefused, "POST", path, "rc_box", body)
		c.allowLastCopies()
		c.token("rc_far", "far", model.RoleAgent, 0)
		n.refuses(wire.CodeBundleMissing, "POST", path, "rc_far", body)
		c.shelf.set(func() { c.shelf.err = errors.New("no response") })
		n.refuses(wire.CodeNotReady, "POST", path, "rc_box", body)
		c.shelf.set(func() { c.shelf.err = nil })
		evicted(true)
		n.refuses(wire.CodeBundleMissing, "POST", path, "rc_box", body)
		wantSame(t, c.job(1).Work.LastCopy, false)

		evicted(false)
		c.nodes["c1"].after.Store(new(func() error {
			evicted(true)
			return nil
		}))
		if resp, raw := n.do("POST", path, "rc_box", body); resp.StatusCode == 200 {
			t.Errorf("an eviction during the proposal is not noticed: %s", raw)
		}
		c.nodes["c1"].after.Store(nil)
		evicted(false)
		n.wants(200, "POST", path, "rc_box", body)
		wantSame(t, c.job(1).Work.LastCopy, true)
	})
}

func TestStoredResultsShowTheTimeOfTheSetting(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitResults)
		c.runMember(1, "", 0)
		n.storeResults(1, 0, firstResults)
		retention := func() time.Duration {
			stored := n.work("j-1").Stored
			return stored.Until.Sub(stored.At)
		}
		c.allowLastCopies()
		wantSame(t, retention(), model.DefaultKeepResults)
		n.ask("PATCH", "/v1/settings", `{"keep_results_ms":3600000}`, 200)
		wantSame(t, retention(), time.Hour)
	})
}
