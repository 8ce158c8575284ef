package bundling

import (
	"slices"
	"testing"
	"time"

	"rcd/controller/api"
	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/model"
)

func resultsOf(user, letters string) tree {
	return treeWith(bundle.Manifest{Results: true}, user, letters)
}

// save uploads b, records it as the job's results in the cluster state, and waits until all
// controllers have reread that state.
func (c *cluster) save(job uint64, b tree) {
	c.t.Helper()
	c.must(c.upload(b))
	c.must(c.confirm(b))
	c.change(func() {
		c.table.jobs = slices.Clone(c.table.jobs)
		c.table.jobs[job-1].Work = &model.Work{Stored: &model.Version{Bundle: &model.Bundle{ID: b.id.String()}}}
	})
	c.apply(command.EventResults, job)
	time.Sleep(2 * tick)
}

func TestResultsAreRepairedAndRetainedWhileTheyAreNeeded(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		job, results := c.submit(treeOf("ann", "s")), resultsOf("ann", "abc")
		time.Sleep(2 * tick)
		c.set("c3", condition{down: true})
		c.save(job, results)
		c.on(results, "c1", "c2")
		c.set("c3", condition{})
		c.wipe("c1", condition{})
		time.Sleep(retryLast)
		c.on(results, "c1", "c2", "c3")

		c.limit(0)
		time.Sleep(leaseTime + time.Minute)
		c.on(results, "c1", "c2", "c3")
		c.end(job)
		time.Sleep(time.Minute)
		c.on(results)
	})
}

func TestAJobThatSavesOftenDisplacesOnlyItsOwnVersions(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.change(func() { c.table.settings.MaxBundleShareBytes = 16 * unit }) // room for three versions
		ended, final := c.submit(treeOf("ann", "s")), resultsOf("ann", "yz")
		c.save(ended, final)
		c.end(ended)
		job := c.submit(treeOf("ann", "s"))
		for _, letters := range []string{"ab", "cd", "ef", "gh"} {
			c.save(job, resultsOf("ann", letters))
		}
		c.on(final, "c1", "c2", "c3")

		// A save that exceeds the owner's limit must fail rather than evict the running job's
		// latest results.
		c.wantError(c.upload(resultsOf("ann", "ijklmn")), api.ErrBundleShare)
		c.on(resultsOf("ann", "gh"), "c1", "c2", "c3")
		c.submit(treeOf("ann", "ijklmn"))
	})
}

func TestResultsAreMissingOnlyIfAMajoritySaysSo(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		stored, partial, unknown := resultsOf("ann", "a"), resultsOf("ann", "ab"), resultsOf("ann", "c")
		c.must(c.upload(stored))
		c.on(stored, "c1", "c2", "c3")
		c.wipe("c1", condition{})
		c.wipe("c2", condition{})
		_, err := c.leader().BeginBundle(t.Context(), partial.owner, partial.manifest)
		c.must(err)
		ids := []bundle.Sum{stored.id, partial.id, unknown.id}
		if missing, err := c.leader().MissingBundles(t.Context(), stored.owner, ids); err != nil || !slices.Equal(missing, ids[1:]) {
			t.Errorf("missing %v (%v), want %v", missing, err, ids[1:])
		}
		c.set("c2", condition{down: true})
		c.set("c3", condition{frozen: true})
		if missing, err := c.leader().MissingBundles(t.Context(), stored.owner, ids); err == nil {
			t.Errorf("one controller has decided that %v are missing", missing)
		}
	})
}
