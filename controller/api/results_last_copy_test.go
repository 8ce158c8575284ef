package api

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/internal/files/bundle"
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

func (c *cluster) retainLastCopies() {
	c.t.Helper()
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelRevokedNames})
	c.must(&command.FeatureRaise{Level: command.LevelRevokedNames})
}

// keepLastCopy makes the results of j-1 a last copy, at the feature level that retains it.
func (n *node) keepLastCopy() {
	n.cluster.t.Helper()
	n.cluster.retainLastCopies()
	n.produce(firstResults)
	n.wants(200, "POST", "/v1/jobs/j-1/results/release", "rc_box", `{"lease":1}`)
}

func TestALastCopyShowsAnExpiryOnlyIfAnOperatorSetsOne(t *testing.T) {
	withResults(t, func(t *testing.T, _ *cluster, n *node) {
		setting := func() int64 {
			return decode[wire.Settings](t, n.wants(200, "GET", "/v1/settings", adminToken, "")).Settings["keep_results_ms"]
		}
		wantSame(t, setting(), model.DefaultKeepResults.Milliseconds())
		n.keepLastCopy()
		wantSame(t, setting(), 0)
		wantSame(t, n.work("j-1").Stored.Until, nil)
		n.ask("PATCH", "/v1/settings", `{"keep_results_ms":3600000}`, 200)
		stored := n.work("j-1").Stored
		wantSame(t, stored.Until.Sub(stored.At), time.Hour)
	})
}

func TestARefusedSaveNamesTheLastCopies(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.keepLastCopy()
		id := n.submit(submitResults).ID
		job, _ := model.ParseJobID(id)
		token, path := c.startWithToken(job), "/v1/jobs/"+id+"/save"
		n.wants(200, "POST", path, token, "")
		n.report(job, 1, `"unsaved":"share_used"`)
		if message := n.refuses(wire.CodeSaveFailed, "GET", path+"?request=1", token, ""); !strings.Contains(message, "rc files j-1 --purge") {
			t.Errorf("%q does not say what to delete", message)
		}
	})
}

func TestUnfetchedResultsAreOnlyOnTheirHostOnceTheStoredCopyExpires(t *testing.T) {
	withResults(t, func(_ *testing.T, c *cluster, n *node) {
		c.retainLastCopies()
		n.produce(firstResults)
		n.shows("/v1/hosts/box/results", "[]")
		c.advance(2 * model.DefaultKeepResults)
		n.shows("/v1/hosts/box/results", `"j-1"`)
	})
}
