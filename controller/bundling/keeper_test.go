package bundling

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

func TestOnlyABundleOnAMajorityOfTheVotersIsConfirmed(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "abca")
		c.start("c4", t.TempDir(), condition{nonVoter: true})
		c.wantError(c.confirm(b), api.ErrBundleMissing)

		_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
		c.must(err)
		_, err = c.leader().StoreBundle(t.Context(), b.owner, b.id)
		c.wantError(err, api.ErrBundleMissing)
		c.wantError(c.leader().PutBundleObject(t.Context(), b.owner, b.id, sumOf('a'), contents('x')), bundle.ErrInvalid)
		c.wantError(c.leader().PutBundleObject(t.Context(), b.owner, b.id, sumOf('x'), contents('x')), api.ErrNotInBundle)

		c.must(c.send(b))
		_, err = local{c.node("c4").Keeper}.keep(t.Context(), keyOf(b.owner, b.id), terms{from: "c1"})
		c.must(err)
		c.on(b, "c1", "c4")
		c.wantError(c.confirm(b), api.ErrBundleMissing)

		c.set("c3", condition{down: true})
		c.must(c.upload(b))
		c.on(b, "c1", "c2", "c4")
		if size, err := c.leader().ConfirmBundle(t.Context(), b.owner, b.id); err != nil || size != 4*unit {
			t.Errorf("%d bytes: %v", size, err)
		}
		c.wantError(c.confirm(treeOf("bob", "abca")), api.ErrBundleMissing)

		c.must(os.Remove(c.path("c2", b, sumOf('b').String())))
		c.wantError(c.confirm(b), api.ErrBundleMissing)
	})
}

func TestAFrozenControllerDelaysNoSubmit(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.set("c2", condition{frozen: true})
		began, b := time.Now(), treeOf("ann", "abcdefghi")
		c.submit(b)
		c.on(b, "c1", "c3")
		if took := time.Since(began); took != 0 {
			t.Errorf("the submit took %s", took)
		}
	})
}

func TestASlowCopyReportsItsProgress(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "abcdefghijklmnopqrst")
		c.set("c1", condition{down: true}) // cut the leader off, so that it forwards nothing during the upload
		c.must(c.send(b))
		synctest.Wait()
		c.set("c1", condition{delay: 900 * time.Millisecond})
		p, err := c.leader().StoreBundle(t.Context(), b.owner, b.id)
		if size := int64(len(b.manifest)); err != nil || p != (api.BundleProgress{Bytes: size + pullWorkers*unit, Total: size + 20*unit}) {
			t.Errorf("%+v: %v", p, err)
		}
		c.must(c.upload(b))
	})
}

func TestAnUploadBeginsAgainAfterAFailover(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "ab")
		c.must(c.send(b))
		c.stop("c1")
		c.change(func() { c.leading = "c2" })
		c.wantError(c.leader().PutBundleObject(t.Context(), b.owner, b.id, sumOf('a'), contents('a')), api.ErrBundleMissing)
		_, err := c.leader().StoreBundle(t.Context(), b.owner, b.id)
		c.wantError(err, api.ErrBundleMissing)
		c.submit(b)
	})
}

func TestALongUploadSurvivesAPause(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "ab")
		_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
		c.must(err)
		for _, letter := range "ab" {
			time.Sleep(40 * time.Minute)
			c.must(c.leader().PutBundleObject(t.Context(), b.owner, b.id, sumOf(letter), contents(letter)))
		}
		c.on(b, "c1")
	})
}

func TestOneFullDiskStopsNoSubmit(t *testing.T) {
	for full, others := range map[string][]string{"c1": {"c2", "c3"}, "c2": {"c1", "c3"}} {
		t.Run(full, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				b := treeOf("ann", "abcdefghi")
				c.set(full, condition{full: true})
				c.submit(b)
				time.Sleep(5 * time.Second)
				c.on(b, others...)
				if object, err := c.node(full).BundleObject(t.Context(), b.owner, b.id, sumOf('a')); err != nil || !bytes.Equal(object, contents('a')) {
					t.Errorf("reading from the full controller: %v", err)
				}
				if alarm := c.alarm(full, wire.AlarmBundlesNotStored); !strings.Contains(alarm, c.node(full).dir) || c.alarm("c1", wire.AlarmBundlesAtRisk) != "" {
					t.Errorf("alarms: %q, %q", alarm, c.alarm("c1", wire.AlarmBundlesAtRisk))
				}
				c.set(full, condition{})
				time.Sleep(retryLast)
				c.on(b, "c1", "c2", "c3")
				if alarm := c.alarm(full, wire.AlarmBundlesNotStored); alarm != "" {
					t.Error(alarm)
				}
			})
		})
	}
}

func TestAnUploadMovesOnWhenTheDiskOfTheLeaderFills(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "ab")
		_, err := c.leader().BeginBundle(t.Context(), b.owner, b.manifest)
		c.must(err)
		c.set("c1", condition{full: true})
		c.wantError(c.leader().PutBundleObject(t.Context(), b.owner, b.id, sumOf('a'), contents('a')), api.ErrBundleMissing)
		c.submit(b)
		c.on(b, "c2", "c3")
	})
}

func TestWithoutRoomOnAMajorityAnUploadIsRefused(t *testing.T) {
	full := condition{full: true}
	for name, states := range map[string][3]condition{
		"followers": {{}, full, full}, "leader and follower": {full, {}, full},
		"one is down": {{}, full, {down: true}}, "one is frozen": {full, {}, {frozen: true}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				for i, id := range c.ids() {
					c.set(id, states[i])
				}
				c.wantError(c.upload(treeOf("ann", "a")), api.ErrBundleNoRoom)
				large := treeOf("ann", "abcdefghi")
				_, err := c.leader().BeginBundle(t.Context(), large.owner, large.manifest) // fails before any object is sent
				c.wantError(err, api.ErrBundleNoRoom)
			})
		})
	}
}

func TestSettingsLimitABundleAndTheShareOfAnOwner(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.change(func() { c.table.settings.MaxBundleBytes, c.table.settings.MaxBundleShareBytes = 3*unit, 5*unit })
		c.wantError(c.upload(treeOf("ann", "aaaa")), api.ErrBundleTooLarge)
		job := c.submit(treeOf("ann", "abc"))
		c.wantError(c.upload(treeOf("ann", "def")), api.ErrBundleShare)
		c.submit(treeOf("bob", "def"))
		c.end(job)
		c.submit(treeOf("ann", "def")) // the job's files stop counting toward ann's limit when it ends
	})
}

func TestANewControllerFetchesTheNeededBundles(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		needed, ended := treeOf("ann", "abc"), treeOf("ann", "d")
		c.submit(needed)
		c.end(c.submit(ended))
		c.set("c2", condition{frozen: true})
		c.wipe("c1", condition{})
		c.start("c4", t.TempDir(), condition{nonVoter: true})
		time.Sleep(5 * time.Second)
		c.on(needed, "c1", "c2", "c3", "c4")
		c.on(ended, "c2", "c3")
	})
}

func TestDamagedObjectsAreFetchedAgainWithoutAReader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "abc")
		c.submit(b)
		// Damage each controller's copy in a different way, so that the repair must combine partial
		// copies.
		c.must(os.WriteFile(c.path("c1", b, sumOf('a').String()), contents('x'), 0))
		c.must(os.Chtimes(c.path("c1", b, sumOf('a').String()), time.Time{}, time.Unix(1, 0)))
		c.must(os.Truncate(c.path("c2", b, sumOf('b').String()), 1))
		c.must(os.RemoveAll(c.path("c3", b, "")))
		time.Sleep(5 * time.Second)
		c.on(b, "c1", "c2", "c3")
	})
}

func TestANeededBundleStaysOnAControllerThatDoesNotKnowItsJob(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		needed, next := treeOf("ann", "abc"), treeOf("bob", "def")
		job := c.submit(needed)
		c.stop("c2")
		c.start("c2", c.node("c2").dir, condition{behind: true})
		c.set("c3", condition{behind: true})
		c.limit(5)
		time.Sleep(leaseTime + time.Minute)
		for _, id := range c.ids() {
			if _, err := (local{c.node(id).Keeper}).begin(t.Context(), keyOf(next.owner, next.id), next.manifest, terms{}); err == nil {
				t.Errorf("%s has made room", id)
			}
		}
		c.limit(0)
		time.Sleep(time.Minute)
		c.on(needed, "c1", "c2", "c3")

		c.set("c2", condition{})
		c.end(job)
		time.Sleep(time.Minute)
		c.on(needed, "c3")
	})
}

func TestAConfirmedBundleIsNotEvictedUntilItsLeaseExpires(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "abc")
		earlier := c.submit(b)
		time.Sleep(leaseTime)
		c.must(c.confirm(b))
		c.end(earlier)
		c.limit(0)
		time.Sleep(leaseTime - time.Second)
		c.on(b, "c1", "c2", "c3")
		time.Sleep(time.Minute)
		c.on(b)
	})
}

// addAge adds age to every bundle's saved age in the agesFile of a stopped controller.
func (c *cluster) addAge(id string, age time.Duration) {
	var file struct {
		Ages map[string]map[string]int64 `json:"ages"`
	}
	path := filepath.Join(c.node(id).dir, agesFile)
	data, err := os.ReadFile(path)
	c.must(errors.Join(err, json.Unmarshal(data, &file)))
	for _, saved := range file.Ages {
		saved["age_ms"] += age.Milliseconds()
	}
	data, err = json.Marshal(file)
	c.must(errors.Join(err, os.WriteFile(path, data, 0o600)))
}

func TestABundlesRetentionPeriodStartsWhenItsJobEnds(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "a")
		job := c.submit(b)
		time.Sleep(10 * time.Minute)
		c.end(job)
		time.Sleep(2 * time.Minute) // until the ages are saved
		// Simulating a week of ticks would be slow, so add the time to the saved ages instead.
		restart := func(after time.Duration) {
			for _, id := range c.ids() {
				c.stop(id)
				c.addAge(id, after)
			}
			time.Sleep(365 * 24 * time.Hour) // a clock that jumps ahead must not expire the bundle
			for _, id := range c.ids() {
				c.start(id, c.node(id).dir, condition{})
			}
			time.Sleep(2 * sweepEvery)
		}
		restart(7*24*time.Hour - 6*time.Minute)
		c.on(b, "c1", "c2", "c3")
		restart(6 * time.Minute)
		c.on(b)
	})
}

func TestFilesAreLostOnlyIfEveryMemberSaysSo(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		b := treeOf("ann", "ab")
		c.submit(b)
		read := func(b tree, sum bundle.Sum) error {
			_, err := c.node("c2").BundleObject(t.Context(), b.owner, b.id, sum)
			return err
		}
		c.wantError(read(b, sumOf('x')), api.ErrNotInBundle)
		c.wantError(read(treeOf("bob", "ab"), sumOf('a')), api.ErrBundleLost)

		c.set("c3", condition{down: true})
		c.wipe("c1", condition{})
		c.wipe("c2", condition{})
		retries := func(why string) {
			t.Helper()
			if err := read(b, b.id); err == nil || errors.Is(err, api.ErrBundleLost) {
				t.Errorf("%s: %v", why, err)
			}
		}
		retries("c3 is down")
		c.set("c3", condition{frozen: true})
		retries("c3 is frozen")
		c.wipe("c3", condition{})
		c.set("c2", condition{behind: true})
		retries("c2 may not know all members")
		c.set("c2", condition{})
		c.wantError(read(b, b.id), api.ErrBundleLost)
	})
}

func TestTheLeaderReportsNeededBundlesWithoutAMajority(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		want := func(atRisk int, parts ...string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			alarm := c.alarm("c1", wire.AlarmBundlesAtRisk)
			if _, got := c.leader().Needed(); got != atRisk || (alarm != "") != (atRisk > 0) || c.alarm("c2", wire.AlarmBundlesAtRisk) != "" {
				t.Fatalf("%d at risk, want %d; alarm %q", got, atRisk, alarm)
			}
			for _, part := range parts {
				if !strings.Contains(alarm, part) {
					t.Errorf("%q is not in %q", part, alarm)
				}
			}
		}
		c.submit(treeOf("ann", "a"))
		c.set("c2", condition{full: true})
		job := c.submit(treeOf("ann", "b"))
		want(0)
		c.set("c3", condition{down: true})
		want(1, "the files of j-2 are")
		c.wipe("c1", condition{})
		want(1, "no reachable controller has the files of j-2. Start")
		c.end(job)
		want(0)
	})
}

// The alarm must name the service, because the ID of a stopped service's last job would not help.
func TestTheAlarmNamesAServiceWhoseFilesAreLost(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.submit(treeOf("ann", "a"))
		c.change(func() {
			c.table.jobs = slices.Clone(c.table.jobs)
			c.table.jobs[0].Serves = &model.Serves{Service: "llm"}
		})
		for _, id := range c.ids() {
			c.stop(id)
		}
		for _, id := range []string{"c1", "c2", "c3"} {
			c.start(id, t.TempDir(), condition{})
		}
		time.Sleep(time.Minute)
		if alarm := c.alarm("c1", wire.AlarmBundlesAtRisk); !strings.Contains(alarm, "has the files of service llm") {
			t.Errorf("the alarm is %q", alarm)
		}
	})
}

func TestARemovalWarnsOfBundlesWithoutAMajority(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		want := func(node string, starts ...string) {
			t.Helper()
			synctest.Wait() // let background repairs that are due now finish first
			got := c.leader().RemovalWarnings(t.Context(), node)
			if len(got) != len(starts) {
				t.Fatalf("removal of %s: %q", node, got)
			}
			for i, start := range starts {
				if !strings.HasPrefix(got[i], start) {
					t.Errorf("got %q, want %q", got[i], start)
				}
			}
		}
		c.submit(treeOf("ann", "a"))
		want("c3")
		c.set("c2", condition{full: true})
		b := treeOf("ann", "b")
		c.submit(b)
		want("c2")
		want("c3", "without c3, the files of j-2 are on fewer")
		c.set("c1", condition{full: true})
		c.must(os.Remove(c.path("c1", b, sumOf('b').String())))
		time.Sleep(2 * tick)
		want("c2", "the files of j-2 were already on fewer")
		want("c3", "no other reachable controller has the files of j-2;")
	})
}

func FuzzParseRequest(f *testing.F) {
	f.Add(request{terms: terms{after: 7, share: 1 << 30, from: "c 1"}}.query().Encode())
	f.Fuzz(func(t *testing.T, text string) {
		q, _ := url.ParseQuery(text)
		r, err := parseRequest(q)
		if err != nil {
			return
		}
		if again, err := parseRequest(r.query()); err != nil || again.key != r.key || again.sum != r.sum || again.terms != r.terms {
			t.Errorf("%+v became %+v: %v", r, again, err)
		}
	})
}
