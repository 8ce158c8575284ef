package bundling

import (
	"testing"
	"time"

	"rcd/controller/api"
	"rcd/internal/files/bundle"
)

// announce acts as a host that begins uploading results to the cache, but sends no objects yet.
func (c *cluster) announce(b tree) tree {
	c.t.Helper()
	_, err := c.leader().Offers().BeginBundle(c.t.Context(), b.owner, b.manifest)
	c.must(err)
	return b
}

// wantRequested begins an upload, and checks how many objects the leader requests.
func (c *cluster) wantRequested(b tree, want int) {
	c.t.Helper()
	missing, err := c.leader().BeginBundle(c.t.Context(), b.owner, b.manifest)
	if err != nil || len(missing) != want {
		c.t.Fatalf("the leader requested %d objects (%v), want %d", len(missing), err, want)
	}
}

// wantStored calls StoreBundle once, and checks whether it reports b as stored on a quorum. If want
// is false, ConfirmBundle must fail too.
func (c *cluster) wantStored(b tree, want bool) {
	c.t.Helper()
	progress, err := c.leader().StoreBundle(c.t.Context(), b.owner, b.id)
	if err != nil || progress.Stored != want {
		c.t.Fatalf("got %+v (%v), want Stored to be %v", progress, err, want)
	}
	if !want {
		c.wantError(c.confirm(b), api.ErrBundleMissing)
	}
}

func TestASubmissionWaitsForASlowHostInsteadOfUploading(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.set("c3", condition{down: true})
		results, next := c.announce(treeOf("ann", alphabet)), treeOf("ann", alphabet+"1")
		c.wantRequested(next, 1)
		c.must(c.send(next))
		for sum, object := range results.objects {
			c.wantStored(next, false)
			c.must(c.leader().Offers().PutBundleObject(t.Context(), results.owner, results.id, sum, object))
		}
		c.on(next, "c1", "c2") // the leader must have forwarded each object to c2 on arrival
		c.wantStored(next, true)
	})
}

func TestObjectsFromAHostStillNeedAQuorum(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		results, next := c.announce(treeOf("ann", "ab")), treeOf("ann", "ab1")
		c.must(c.send(next))
		c.set("c2", condition{down: true})
		c.set("c3", condition{down: true})
		for sum, object := range results.objects {
			c.must(c.leader().Offers().PutBundleObject(t.Context(), results.owner, results.id, sum, object))
		}
		c.wantStored(next, false)
		c.set("c2", condition{})
		c.wantStored(next, true)
		c.on(next, "c1", "c2")
	})
}

func TestTheClientUploadsWhatAHostFailsToSend(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.announce(treeOf("ann", "ab"))
		next := treeOf("ann", "ab1")
		c.must(c.send(next))
		c.wantStored(next, false)
		time.Sleep(hostTimeout)
		_, err := c.leader().StoreBundle(t.Context(), next.owner, next.id)
		c.wantError(err, api.ErrBundleMissing)
		c.wantRequested(next, 2)
		c.submit(next)
	})
}

func TestSavedResultsAndOtherOwnersNeverWaitForACacheUpload(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		saved := c.announce(treeOf("ann", "ab"))
		c.wantRequested(treeOf("bob", "ab"), 2)
		manifest, err := bundle.DecodeManifest(saved.manifest)
		c.must(err)
		manifest.Results = true
		saved.manifest = manifest.Encode()
		c.wantRequested(saved, 2)
	})
}

func TestAHostEndsItsCacheUploadByRepeatingTheManifest(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		results, cache := c.announce(treeOf("ann", "ab")), c.leader().Offers()
		if missing, err := cache.BeginBundle(t.Context(), results.owner, results.manifest); err != nil || len(missing) > 0 {
			t.Fatalf("the leader requested %d objects (%v), want none", len(missing), err)
		}
		_, err := cache.StoreBundle(t.Context(), results.owner, results.id)
		c.must(err)
		c.wantRequested(treeOf("ann", "ab1"), 3)
	})
}
