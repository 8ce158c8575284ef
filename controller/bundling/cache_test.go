package bundling

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestASubmitCopiesNothingThatWasCached(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.set("c3", condition{tie: true})
		b, bundleCache := treeOf("ann", alphabet), c.leader().Offers()
		missing, err := bundleCache.BeginBundle(t.Context(), b.owner, b.manifest)
		c.must(err)
		for _, sum := range missing {
			c.must(bundleCache.PutBundleObject(t.Context(), b.owner, b.id, sum, b.objects[sum]))
		}
		_, err = bundleCache.StoreBundle(t.Context(), b.owner, b.id)
		c.must(err)
		time.Sleep(time.Second)
		c.on(b, "c1", "c2")

		c.set("c3", condition{down: true})
		c.leader().sent.Store(0)
		c.must(c.upload(treeOf("ann", alphabet+"1")))
		if sent := c.leader().sent.Load(); sent != 2 {
			t.Errorf("the leader has sent %d objects, want the manifest and the new one", sent)
		}

		c.leader().Purge(t.Context(), b.owner, nil, nil)
		c.on(b)
	})
}

func TestAnAbandonedCacheUploadIsNotReplicated(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := c.announce(treeOf("ann", "ab"))
		_, err := c.leader().Offers().StoreBundle(t.Context(), b.owner, b.id)
		c.must(err)
		synctest.Wait()
		if sent := c.leader().sent.Load(); sent != 0 {
			t.Errorf("the leader sent %d objects, want none", sent)
		}
	})
}
