package bundling

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/controller/api"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func (t table) KeptResults(nowMS int64) []fsm.KeptBundle {
	return slices.DeleteFunc(slices.Clone(t.retained), func(b fsm.KeptBundle) bool {
		exempt := b.Last && t.settings.KeepResultsMS == 0
		return !exempt && nowMS-b.SinceMS > t.settings.KeepResults()
	})
}

func (n *node) Propose(_ context.Context, body any) error {
	c, evict := n.cluster, body.(*command.ResultsEvict)
	c.change(func() {
		c.table.retained = slices.DeleteFunc(slices.Clone(c.table.retained), func(b fsm.KeptBundle) bool {
			return b.Owner == evict.Owner && slices.Contains(evict.Evicted, b.ID)
		})
		c.table.jobs = slices.Clone(c.table.jobs)
		for i, j := range c.table.jobs {
			if w := j.WorkState(); w.Rest != nil && slices.Contains(evict.Evicted, w.Rest.Bundle.ID) {
				w.Rest = nil
				c.table.jobs[i].Work = &w
			}
		}
	})
	return nil
}

// finish adds a finished job with stored results. retained says whether they are a last copy.
func (c *cluster) finish(user, letters string, retained fsm.KeptBundle) tree {
	c.t.Helper()
	b := resultsOf(user, letters)
	c.must(c.upload(b))
	var j model.Job
	j.State, j.Identity, j.Submitter = model.JobSucceeded, user, user
	j.Work = &model.Work{Stored: &model.Version{Bundle: &model.Bundle{ID: b.id.String()}}}
	retained.Owner, retained.ID = b.owner, b.id.String()
	retained.Job, retained.SinceMS = &j, time.Now().UnixMilli()
	c.change(func() {
		j.Number = c.table.LastJob() + 1
		c.table.jobs, c.table.retained = append(slices.Clone(c.table.jobs), j), append(slices.Clone(c.table.retained), retained)
	})
	c.apply(command.EventResults, j.Number)
	time.Sleep(3 * tick)
	return b
}

// beginNeeded calls BeginNeededBundle and expects the error want. It then checks that exactly the
// given jobs still have results in the cluster state, so that all others were evicted.
func (c *cluster) beginNeeded(b tree, want error, jobs ...uint64) {
	c.t.Helper()
	_, err := c.leader().BeginNeededBundle(c.t.Context(), b.owner, b.manifest)
	c.wantError(err, want)
	var got []uint64
	for _, retained := range c.leader().Table().KeptResults(0) {
		got = append(got, retained.Job.Number)
	}
	if !slices.Equal(got, jobs) {
		c.t.Fatalf("the jobs %v have results, want %v", got, jobs)
	}
}

func (c *cluster) share(units int64) {
	c.change(func() { c.table.settings.MaxBundleShareBytes = units * unit })
}

func TestOnlySecondCopiesAreEvictedForAnUnfinishedJob(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.share(20) // room for four result bundles
		c.finish("bob", "ab", fsm.KeptBundle{Last: true})
		oldest := c.finish("ann", "ab", fsm.KeptBundle{Last: true})
		c.finish("ann", "cd", fsm.KeptBundle{Last: true})
		c.finish("ann", "ef", fsm.KeptBundle{Last: true})
		second := c.finish("ann", "gh", fsm.KeptBundle{})
		c.beginNeeded(resultsOf("ann", "ij"), nil, 1, 2, 3, 4, 5)
		c.must(c.upload(resultsOf("ann", "ij")))
		c.wantError(c.upload(resultsOf("ann", "kl")), api.ErrBundleShare)
		c.beginNeeded(resultsOf("ann", "klmnopqr"), api.ErrBundleShare, 1, 2, 3, 4, 5)
		c.on(oldest, "c1", "c2", "c3")
		c.must(c.leader().CheckBundle(t.Context(), oldest.owner, oldest.id))
		time.Sleep(2 * tick)
		c.wantError(c.leader().CheckBundle(t.Context(), second.owner, second.id), api.ErrBundleMissing)

		c.beginNeeded(resultsOf("ann", "kl"), api.ErrBundleShare, 1, 2, 3, 4, 5)
		c.on(oldest, "c1", "c2", "c3")
		c.beginNeeded(treeOf("ann", "stuvwxyz"), nil, 1, 2, 3, 4, 5) // the other half is for submissions
	})
}

func TestAnOptionalBundleEvictsNothingAndLeavesRoom(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		begin := func(letters string, leave int64) error {
			b := resultsOf("ann", letters)
			_, err := c.leader().BeginSpareBundle(t.Context(), b.owner, b.manifest, leave*unit)
			return err
		}
		c.share(20) // room for four result bundles
		second := c.finish("ann", "abcdef", fsm.KeptBundle{})
		c.wantError(begin("ghijk", 0), api.ErrBundleShare)
		c.wantError(begin("gh", 2), api.ErrBundleShare)
		c.must(begin("gh", 0))
		c.on(second, "c1", "c2", "c3")
	})
}

func TestOptionalSavedFilesAreEvictedButNoLastCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.share(20) // room for four result bundles
		last := c.finish("ann", "ab", fsm.KeptBundle{Last: true})
		paths, rest := resultsOf("ann", "cd"), resultsOf("ann", "efgh")
		c.must(c.upload(paths))
		c.must(c.upload(rest))
		var j model.Job
		j.Number, j.State, j.Identity, j.Submitter = 2, model.JobRunning, "ann", "ann"
		j.Bundle = &model.Bundle{ID: paths.id.String()}
		j.Work = &model.Work{Stored: &model.Version{Bundle: j.Bundle}, Rest: &model.Version{Bundle: &model.Bundle{ID: rest.id.String()}}}
		c.change(func() { c.table.jobs = append(slices.Clone(c.table.jobs), j) })
		c.apply(command.EventResults, j.Number)
		time.Sleep(3 * tick)

		c.wantError(c.upload(resultsOf("ann", "ij")), api.ErrBundleShare)
		c.beginNeeded(resultsOf("ann", "ijklmnopq"), api.ErrBundleShare, 1)
		c.on(rest, "c1", "c2", "c3")
		c.beginNeeded(resultsOf("ann", "ij"), nil, 1)
		if c.leader().Table().Job(2).Work.Rest != nil {
			t.Error("the lease table still has the rest")
		}
		c.on(last, "c1", "c2", "c3")
		c.on(paths, "c1", "c2", "c3")
	})
}

func TestLoweringAShareEvictsNoLastCopy(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		first := c.finish("ann", "ab", fsm.KeptBundle{Last: true})
		c.finish("ann", "cd", fsm.KeptBundle{Last: true})
		c.share(5)
		c.beginNeeded(resultsOf("ann", "gh"), api.ErrBundleShare, 1, 2)
		c.on(first, "c1", "c2", "c3")
	})
}

func TestLastCopiesSurviveALowerLimitUntilTheOperatorsAge(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.change(func() { c.table.settings.KeepResultsMS = (2 * time.Minute).Milliseconds() })
		first, last := c.finish("ann", "ab", fsm.KeptBundle{Last: true}), c.finish("ann", "cd", fsm.KeptBundle{Last: true})
		c.limit(4)
		time.Sleep(2 * sweepEvery)
		c.beginNeeded(treeOf("bob", "s"), api.ErrBundleNoRoom, 1, 2)
		c.on(first, "c1", "c2", "c3")
		c.on(last, "c1", "c2", "c3")
		time.Sleep(2 * time.Minute)
		c.on(last)
		c.must(c.upload(treeOf("bob", "s")))
	})
}

func TestNewControllersGetTheResultsOfFinishedJobs(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		second, last := c.finish("ann", "ab", fsm.KeptBundle{}), c.finish("ann", "cd", fsm.KeptBundle{Last: true})
		c.wipe("c2", condition{behind: true})
		c.wipe("c3", condition{behind: true})
		time.Sleep(2 * countEvery)
		c.wantError(c.leader().CheckBundle(t.Context(), last.owner, last.id), api.ErrBundleMissing)
		reports := func() []string {
			return []string{c.alarm("c1", wire.AlarmBundlesAtRisk), strings.Join(c.leader().RemovalWarnings(t.Context(), "c1"), "")}
		}
		for _, text := range reports() {
			if !strings.Contains(text, "results of j-1, j-2") {
				t.Errorf("%q does not name both jobs", text)
			}
		}
		c.set("c2", condition{})
		c.set("c3", condition{})
		time.Sleep(retryLast)
		c.on(second, "c1", "c2", "c3")
		c.on(last, "c1", "c2", "c3")
		if text := strings.Join(reports(), ""); text != "" {
			t.Errorf("after the repair: %q", text)
		}
	})
}

func TestARepairDoesNotUndoAnEviction(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		older, newer := c.finish("ann", "ab", fsm.KeptBundle{}), c.finish("ann", "cd", fsm.KeptBundle{})
		c.share(5)
		c.wipe("c2", condition{})
		c.wipe("c3", condition{})
		for range 4 {
			time.Sleep(retryLast)
			c.on(older, "c1")
			c.on(newer, "c1", "c2", "c3")
		}
		if text := c.alarm("c1", wire.AlarmBundlesAtRisk) + c.alarm("c2", wire.AlarmBundlesNotStored); text != "" {
			t.Errorf("an alarm about a second copy without room: %q", text)
		}
		if got := c.leader().RemovalWarnings(t.Context(), "c1"); len(got) != 1 {
			t.Errorf("got %q, want a warning about j-1", got)
		}
	})
}
