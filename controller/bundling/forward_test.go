package bundling

import (
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api"
	"rcd/internal/files/bundle/store"
)

const alphabet = "abcdefghijklmnopqrstuvwxyz"

// distant is the condition of a follower that responds after the others.
var distant = condition{delay: 50 * time.Millisecond}

func (c *cluster) put(b tree, letters string) {
	c.t.Helper()
	for _, letter := range letters {
		c.must(c.leader().PutBundleObject(c.t.Context(), b.owner, b.id, sumOf(letter), contents(letter)))
	}
	synctest.Wait()
}

func TestAnUploadReachesTheNearestMajorityWhileItArrives(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.set("c2", distant)
		b := treeOf("ann", alphabet)
		c.must(c.send(b))
		time.Sleep(time.Second)
		c.on(b, "c1", "c3")

		c.start("c4", t.TempDir(), condition{})
		c.start("c5", t.TempDir(), distant)
		c.start("c6", t.TempDir(), condition{nonVoter: true})
		b = treeOf("bob", alphabet)
		c.must(c.send(b))
		time.Sleep(time.Second)
		c.on(b, "c1", "c3", "c4")

		c.must(c.upload(b))
		time.Sleep(time.Minute)
		c.on(b, "c1", "c2", "c3", "c4", "c5")
	})
}

func TestFiveControllersPassAnUploadAlongAChain(t *testing.T) {
	const objects = int64(len(alphabet))
	for name, test := range map[string]struct {
		first, second condition
		fromLeader    int64
		on            []string
	}{
		"healthy":           {fromLeader: objects, on: []string{"c1", "c2", "c3"}},
		"the second is old": {second: condition{old: true}, fromLeader: 2 * objects, on: []string{"c1", "c2", "c3"}},
		"the first is slow": {first: condition{delay: 10 * time.Second}, fromLeader: objects, on: []string{"c1", "c3"}},
		"the first fails":   {first: condition{down: true}, fromLeader: objects, on: []string{"c1", "c3", "c4"}},
		"the second fails":  {second: condition{down: true}, fromLeader: objects, on: []string{"c1", "c2", "c4"}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.set("c3", condition{delay: time.Millisecond})
				c.start("c4", t.TempDir(), distant)
				c.start("c5", t.TempDir(), distant)
				b := treeOf("ann", alphabet)
				_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
				c.must(err)
				time.Sleep(time.Second)
				c.set("c2", test.first)
				c.set("c3", test.second)

				for _, letter := range alphabet {
					c.put(b, string(letter))
				}
				time.Sleep(time.Second)

				c.on(b, test.on...)
				if got := c.leader().sent.Load(); got != test.fromLeader {
					t.Errorf("the leader has sent %d objects, want %d", got, test.fromLeader)
				}
			})
		})
	}
}

func TestNoVoterFetchesWhileTheChainKeepsUp(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const perObject = 10 * time.Millisecond
		c.start("c4", t.TempDir(), distant)
		c.start("c5", t.TempDir(), distant)
		b := treeOf("ann", alphabet)
		_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
		c.must(err)
		c.set("c2", condition{delay: 3 * perObject})
		c.set("c3", condition{delay: 3 * perObject})
		for _, letter := range alphabet {
			time.Sleep(perObject)
			c.put(b, string(letter))
		}

		p, err := c.leader().StoreBundle(t.Context(), b.owner, b.id)

		if sent := c.leader().sent.Load(); err != nil || !p.Stored || sent != int64(len(alphabet)) {
			t.Errorf("%+v after the leader has sent %d objects, want each once; error %v", p, sent, err)
		}
	})
}

func TestAnotherVoterReplacesARecipientThatFails(t *testing.T) {
	for name, fault := range map[string]condition{"killed": {down: true}, "frozen": {frozen: true}, "full": {full: true}} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.set("c2", distant)
				b := treeOf("ann", alphabet)
				_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
				c.must(err)
				time.Sleep(time.Second)
				c.put(b, alphabet[:10])

				c.set("c3", fault)
				began := time.Now()
				c.put(b, alphabet[10:])
				if took := time.Since(began); took != 0 {
					t.Errorf("the upload waited for %s", took)
				}
				time.Sleep(forwardWithin + time.Second)
				c.on(b, "c1", "c2")
			})
		})
	}
}

func TestASlowRecipientDelaysNoSubmit(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.set("c2", distant)
		b := treeOf("ann", alphabet)
		_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
		c.must(err)
		c.set("c2", condition{})
		time.Sleep(time.Second)

		c.set("c3", condition{delay: 3 * time.Second})
		began := time.Now()
		c.put(b, alphabet)
		p, err := c.leader().StoreBundle(t.Context(), b.owner, b.id)
		if took := time.Since(began); !p.Stored || took != 0 {
			t.Errorf("%+v after %s: %v", p, took, err)
		}
		c.on(b, "c1", "c2")
	})
}

func TestAForwardedCopyCountsOnlyWhileItsVoterConfirmsIt(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.set("c2", condition{down: true})
		b := treeOf("ann", alphabet)
		c.must(c.send(b))
		c.on(b, "c1", "c3")
		c.wipe("c3", condition{})
		c.wantError(c.confirm(b), api.ErrBundleMissing)
		c.submit(b)
		c.on(b, "c1", "c3")
	})
}

func TestAVoterOutsideTheQuorumFetchesSlowlyToLeaveBandwidthForTheHost(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const perObject = 100 * time.Millisecond
		c.set("c1", condition{delay: perObject})
		c.set("c2", distant)
		b := treeOf("ann", alphabet)
		c.must(c.send(b))
		c.on(b, "c1", "c3")
		_, err := c.leader().StoreBundle(t.Context(), b.owner, b.id)
		c.must(err)
		c.enqueue(b) // makes the background repair fetch the bundle too
		time.Sleep(time.Duration(2*len(alphabet)-3) * perObject)
		c.on(b, "c1", "c3")
		time.Sleep(5 * perObject)
		c.on(b, "c1", "c2", "c3")
	})
}

func TestTheLastVoterFetchesAtFullSpeedIfTheRecipientFreezesAtTheEnd(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const perObject = time.Second / 2
		c.set("c1", condition{delay: perObject})
		c.set("c2", distant)
		began, b := time.Now(), treeOf("ann", alphabet)
		c.must(c.send(b))
		c.on(b, "c1", "c3")
		c.set("c3", condition{frozen: true})
		for stored := false; !stored; {
			p, err := c.leader().StoreBundle(t.Context(), b.owner, b.id)
			c.must(err)
			stored = p.Stored
		}
		if took := time.Since(began); took >= time.Duration(len(alphabet))*perObject*3/4 {
			t.Errorf("the submit took %s", took)
		}
	})
}

func TestRepeatedObjectsAreForwardedOnceAndNotToATieBreaker(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.set("c2", distant)
		c.set("c3", condition{tie: true})
		b := treeOf("ann", alphabet)
		_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
		c.must(err)
		time.Sleep(time.Second)
		c.put(b, alphabet[:13]+alphabet)
		time.Sleep(time.Second)
		c.on(b, "c1", "c2")
		if arrived := c.leader().forwarderOf(keyOf(b.owner, b.id)).arrived; len(arrived) != len(alphabet) {
			t.Errorf("%d objects were forwarded", len(arrived))
		}
	})
}

func TestForwardingEndsWithItsUpload(t *testing.T) {
	for name, end := range map[string]func(*cluster, store.Key){
		"it is stopped":   func(c *cluster, key store.Key) { c.leader().forwarderOf(key).stop() },
		"its lease ended": func(c *cluster, _ store.Key) { c.leader().endLeases(func(store.Key, lease) bool { return true }) },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.set("c2", condition{down: true})
				c.set("c3", condition{delay: time.Second})
				b := treeOf("ann", alphabet)
				c.must(c.send(b))
				time.Sleep(time.Second / 2)
				end(c, keyOf(b.owner, b.id))
				time.Sleep(time.Minute)
				c.on(b, "c1")
			})
		})
	}
}
