package workdir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/disk/room"
	"rcd/model"
	"rcd/wire"
)

const gibUnits = 1 << 30 / unit

// start runs an attempt of a job of which all that it writes is kept. It has one unit of input.
func (h *host) start(job, lease uint64, paths ...string) {
	h.t.Helper()
	b := h.bundle(job, "input", 1)
	b.Lease, b.KeepsAll, b.Submitter = lease, true, "ann"
	b.Ref = model.JobRef{Job: job, Lease: lease}
	h.must(h.Unpack(h.t.Context(), b))
	h.Describe(b.Job, "ann", paths, "")
}

// train leaves jobs from 1 on that have ended with only a model of that many units, and no cache.
func (h *host) train(jobs uint64, units int) {
	h.t.Helper()
	for job := uint64(1); job <= jobs; job++ {
		h.start(job, job)
		h.write(job, "model", units)
	}
	h.ExpireInputs(h.t.Context(), time.Now())
	_, err := h.cache.Free(h.t.Context(), 1<<40, 0)
	h.must(err)
}

func (h *host) storePart(job uint64, part model.Part, paths ...string) {
	v, err := h.versionOf(h.t.Context(), h.dir(job), Selection{Paths: paths, Part: part})
	h.must(errors.Join(err, h.markStored(h.dir(job), v)))
}

func TestFilesOutsideOfThePathsOutlastTheInputs(t *testing.T) {
	for how, remove := range map[string]func(*host){
		"pressure": func(h *host) { h.squeeze(5 * gibUnits) },
		"expiry":   func(h *host) { h.ExpireInputs(h.t.Context(), time.Now()) },
	} {
		t.Run(how, func(t *testing.T) {
			h := newHost(t, 100*gibUnits)
			h.start(1, 1, "out")
			h.write(1, "out/log", 0)
			h.write(1, "run/model", 1)
			h.storePart(1, model.PartPaths, "out")
			remove(h)
			h.wantFiles("j-1/out/log j-1/run/model")
		})
	}
}

// wantUnfetched checks the listing, in which each directory is "number:submitter:units", with "+rest"
// if only files outside --results are unfetched.
func (h *host) wantUnfetched(want string) {
	h.t.Helper()
	var all []string
	for _, u := range h.Unfetched(h.t.Context()) {
		all = append(all, fmt.Sprintf("%d:%s:%d", u.Directory, u.Submitter, u.Size.Bytes/unit)+map[bool]string{true: "+rest"}[u.OnlyRest])
	}
	if got := strings.Join(all, " "); got != want {
		h.t.Errorf("the unfetched directories are %q, want %q", got, want)
	}
}

func TestNeitherAgeNorAFullDiskCostsUnfetchedResults(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*host)
		listed string
	}{
		"a plain job":               {func(*host) {}, "1:ann:20"},
		"stored on the controllers": {func(h *host) { h.store(1) }, "1:ann:20"},
		"set aside":                 {func(h *host) { h.must(h.setAside(h.dir(1))) }, "1:ann:20"},
		"a service":                 {func(h *host) { h.updateOrigin(1, func(o *origin) { o.Serves = true }) }, "1:ann:20"},
		"lost in a restore":         {func(h *host) { h.generation.Add(1); h.Keep(wire.Directories{Generation: 1, Index: 1}) }, "1:ann:20"},
		"of another cluster":        {func(h *host) { h.updateOrigin(1, func(o *origin) { o.Cluster = "d" }) }, "1::20"},
		"of an agent without records": {func(h *host) {
			removeRecords(h.dir(1))
			h.must(os.Remove(originFile(h.dir(1))))
		}, "1::20"},
		"fetched in part": {func(h *host) {
			h.write(1, "loss", 0)
			h.MarkFetched(h.t.Context(), h.download(1, "loss"))
		}, "1:ann:20"},
		"changed after it was fetched and measured": {func(h *host) {
			h.MarkFetched(h.t.Context(), h.download(1, "model"))
			h.wantUnfetched("")
			h.must(os.WriteFile(filepath.Join(h.dir(1), "model"), contents("better", 20), 0o644))
		}, "1:ann:20"},
	} {
		for how, remove := range map[string]func(*host){
			"age":      (*host).expire,
			"pressure": func(h *host) { h.squeeze(5); h.squeeze(0) },
			"a new job": func(h *host) {
				if err := h.Unpack(h.t.Context(), h.bundle(2, "large", 80)); !errors.Is(err, ErrKept) {
					h.t.Errorf("got %v, want %v", err, ErrKept)
				}
			},
		} {
			t.Run(name+", "+how, func(t *testing.T) {
				h := newHost(t, 100)
				h.train(1, 20)
				c.change(h)
				remove(h)
				if models, _ := filepath.Glob(h.Roots()[0] + "/*/model"); len(models) != 1 {
					t.Error("the model is gone")
				}
				h.wantUnfetched(c.listed)
			})
		}
	}
}

// markPathsFetched records a download of only the --results paths.
func (h *host) markPathsFetched(job uint64, paths ...string) {
	v, err := h.versionOf(h.t.Context(), h.dir(job), Selection{Paths: paths})
	h.must(err)
	h.updateOrigin(job, func(o *origin) { o.Fetched = v.Stamps })
}

func TestEverythingButUnfetchedResultsExpires(t *testing.T) {
	h := newHost(t, 100)
	h.start(1, 1)
	h.must(os.Mkdir(h.dir(1)+"/empty", 0o700))
	h.start(2, 2)
	h.write(2, "model", 1)
	h.MarkFetched(t.Context(), h.download(2, "model"))
	for job := uint64(3); job <= 5; job++ {
		h.start(job, job, "out")
		h.write(job, "tmp/ckpt", 2)
	}
	h.write(4, "out/model", 1)
	h.markPathsFetched(4, "out")
	h.write(5, "out/model", 1)
	h.start(6, 6)
	h.write(6, "model", 1)
	h.MarkFetched(t.Context(), h.download(6, "model"))
	h.must(h.setAside(h.dir(6)))
	h.wantUnfetched("3:ann:2+rest 4:ann:3+rest 5:ann:3")

	h.expire()
	h.wantFiles("j-5/out/model")
	h.want("j-5")
	h.wantUnfetched("5:ann:1")
	attempt := Attempt{Cluster: "c", Number: 5, Lease: 5, Owner: "ann"}
	if !hasPart(h.dir(5), attempt, model.PartPaths) || hasPart(h.dir(5), attempt, model.PartRest) {
		t.Error("other hosts must get the results, and learn that the other files are gone")
	}
	h.MarkFetched(t.Context(), h.download(5, "out/model"))
	h.expire()
	h.want("")
}

func TestAPurgeWaitsUntilTheControllersKnowOfIt(t *testing.T) {
	h := newHost(t, 100)
	h.train(4, 1)
	h.MarkFetched(t.Context(), h.download(1, "model"))
	h.Describe(Job{Cluster: "c", Number: 3, Ref: model.JobRef{Job: 3, Lease: 7}}, "ann", nil, "")
	h.Describe(Job{Cluster: "c", Number: 3, Ref: model.JobRef{Job: 3, Lease: 8}}, "ann", nil, "")
	h.NotRun(3, 8)
	var notices []string
	failures := map[uint64]error{2: errors.New("no quorum"), 3: context.DeadlineExceeded}
	h.Release = func(_ context.Context, job uint64, r wire.ResultsRelease) error {
		if len(h.removing) != 0 {
			t.Error("a request under the lock")
		}
		notices = append(notices, fmt.Sprint(job, r))
		return failures[job]
	}
	h.sweepAfter(0)
	h.want("j-2 j-3 j-4")
	if want := []string{"2 {2 false}", "3 {7 false}"}; !slices.Equal(notices, want) {
		t.Errorf("the notices are %q, want %q", notices, want)
	}
	clear(failures)
	h.sweepAfter(0)
	h.want("")
}

func TestOnlyUsersWhoseResultsExceedTheFreeSpaceArePaused(t *testing.T) {
	h := newHost(t, 100)
	h.train(4, 8)
	for job, user := range map[uint64]string{3: "bob", 4: ""} {
		h.updateOrigin(job, func(o *origin) { o.Submitter = user })
	}
	want := func(when string, free float64, users ...string) {
		t.Helper()
		h.fill(free)
		if got := h.Paused(t.Context(), h.Roots()[0]); !slices.Equal(got, users) {
			t.Errorf("%s: %q are paused, want %q", when, got, users)
		}
	}
	want("with room", 21)
	want("with more free than anybody keeps", 19)
	want("on a low disk", 15, "ann")
	want("on a full disk", 5, "ann", "bob")

	h.Runs = func(uint64) bool { return false }
	h.running.Store(uint64(1), true)
	want("during a download", 15, "ann")
	h.Runs = h.InUse
	want("while one of the jobs runs", 15)
	h.running.Clear()
	h.Keep(wire.Directories{Index: 1, Keep: []uint64{1}})
	want("while a later job needs the results", 15, "ann")
	h.Returns(1)
	want("while one of the jobs waits for its next attempt", 15)
	h.Keep(wire.Directories{Index: 2})

	store := h.environment(9, "torch", time.Hour)
	want("beside an unused environment", 15)
	h.must(removeAll(store))
	want("without the environment", 15, "ann")
	h.MarkFetched(t.Context(), h.download(3, "model"))
	want("beside fetched results", 15)
}

func TestAPausedUsersJobWaitsUnlessItIsPinned(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 30)
	h.squeeze(18)
	job := func(number uint64, user string, pinned bool, units int) error {
		b := h.bundle(number, "a", units)
		b.Submitter, b.Pinned = user, pinned
		return h.Unpack(t.Context(), b)
	}
	if err := job(2, "ann", false, 1); !errors.Is(err, ErrKept) {
		t.Errorf("the paused user's job: %v", err)
	}
	h.must(job(3, "ann", true, 1))
	h.must(job(4, "bob", false, 1))
	if err := job(5, "bob", false, 20); !errors.Is(err, ErrKept) {
		t.Errorf("a job that fits without the results: %v", err)
	}
	if err := job(6, "bob", false, 50); !errors.As(err, new(*room.FullError)) {
		t.Errorf("a job that never fits: %v", err)
	}
	h.MarkFetched(t.Context(), h.download(1, "model"))
	h.must(job(2, "ann", false, 20))
}

func TestAResumedJobStartsOnlyAfterTheFetchedResultsAreGone(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 30)
	h.squeeze(15)
	h.Keep(wire.Directories{Index: 1})
	next := h.bundle(2, "a", 1)
	next.Submitter = "ann"
	wantKept := func(when string) {
		t.Helper()
		if err := h.Unpack(t.Context(), next); !errors.Is(err, ErrKept) {
			t.Fatalf("%s: got %v, want %v", when, err, ErrKept)
		}
	}
	h.Runs = func(uint64) bool { return false }
	h.running.Store(uint64(1), true)
	h.MarkFetched(t.Context(), h.download(1, "model"))
	wantKept("before the download has ended")
	h.Acked(1, 2)
	h.running.Clear()
	wantKept("before the leader has released the directory")
	h.Keep(wire.Directories{Index: 2})
	h.must(h.Unpack(t.Context(), next))
	h.want("j-2")
}

func TestAPauseThatHasRefusedAJobIsReportedHoweverShortItWas(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 30)
	h.squeeze(15)
	synctest.Test(t, func(t *testing.T) {
		if err := h.checkPause(t.Context(), h.Roots()[0], Job{Submitter: "ann"}); !errors.Is(err, ErrKept) {
			t.Fatalf("got %v, want %v", err, ErrKept)
		}
		h.must(removeAll(h.dir(1)))
		for _, want := range [][]string{{"ann"}, nil} {
			if got := h.JustPaused(); !slices.Equal(got, want) {
				t.Errorf("JustPaused returns %q, want %q", got, want)
			}
			time.Sleep(2 * leastPause)
		}
	})
}

func TestTheHostNoticesWhenARefusedJobFits(t *testing.T) {
	h := newHost(t, 100)
	h.train(3, 15)
	h.fill(30) // too much for a pause
	want := func(when string, awaits bool) {
		t.Helper()
		if got := h.AwaitsRoom(t.Context()); got != awaits {
			t.Errorf("%s: AwaitsRoom is %t, want %t", when, got, awaits)
		}
	}
	want("before any refusal", false)
	for _, units := range []int{40, 60} {
		if err := h.Unpack(t.Context(), h.bundle(4, "a", units)); !errors.Is(err, ErrKept) {
			t.Fatalf("got %v, want %v", err, ErrKept)
		}
	}
	want("after the refusals", true)
	h.MarkFetched(t.Context(), h.download(1, "model"))
	want("after too small a fetch", true)
	h.MarkFetched(t.Context(), h.download(2, "model"))
	want("once the smaller job fits", false)
	h.must(h.Unpack(t.Context(), h.bundle(4, "a", 40)))
	want("after its start", false)
}

func TestFilesOutsideOfThePathsCountUntilTheyAreDownloadedOrDeleted(t *testing.T) {
	for how, free := range map[string]func(*host){
		"download": func(h *host) {
			version, err := h.servedVersion("ann", 1)
			h.must(err)
			h.must(h.MarkServedFetched(wire.UnfetchedOrder{Directory: 1, Lease: 1, Owner: "ann", Fetched: version}))
		},
		"delete": func(h *host) {
			h.Delete(h.t.Context(), wire.DeleteOrder{Unfetched: true, Directory: 1, Lease: 1, Owner: "ann"})
		},
	} {
		t.Run(how, func(t *testing.T) {
			h := newHost(t, 100)
			h.start(1, 1, "out")
			h.write(1, "out/loss", 0)
			h.write(1, "ckpt", 30)
			h.MarkFetched(t.Context(), h.download(1, "out/loss"))
			h.squeeze(5)
			h.wantUnfetched("1:ann:30+rest")
			if got := h.Paused(t.Context(), h.Roots()[0]); !slices.Equal(got, []string{"ann"}) {
				t.Errorf("%q are paused, want ann", got)
			}
			free(h)
			h.wantUnfetched("")
			if got := h.Paused(t.Context(), h.Roots()[0]); got != nil {
				t.Errorf("%q are still paused", got)
			}
		})
	}
}

func TestAJobMayUseTheReserveBesideUnfetchedResults(t *testing.T) {
	h := newHost(t, 100*gibUnits)
	h.fail(1, 20)
	h.squeeze(2*gibUnits - 5)
	h.run(h.bundle(2, "a", 10), "a", 10)
	h.wantFiles("j-1/ckpt j-2/data")
}

func TestAFallbackIsSpareWhileItIsListedAndTheLeaderIsInContact(t *testing.T) {
	h := newHost(t, 100*gibUnits)
	h.train(3, 1)
	fallbacks := []model.OldDirectory{{Number: 1, Lease: 1}, {Number: 2, Lease: 2}}
	h.Keep(wire.Directories{Index: 1, Fallbacks: fallbacks})
	h.LeaderSilence = func() time.Duration { return time.Hour }
	h.squeeze(2*gibUnits - 1)
	h.LeaderSilence = func() time.Duration { return 0 }
	h.expire()
	h.want("j-1 j-2 j-3")
	h.Keep(wire.Directories{Index: 2, Fallbacks: fallbacks[1:]})
	h.squeeze(5 * gibUnits)
	h.want("j-1 j-3")
}

func TestExactlyTheSupersededDirectoriesGoAtOnce(t *testing.T) {
	h := newHost(t, 1000)
	for lease := range uint64(3) {
		h.must(h.setAside(h.dir(1)))
		h.start(1, lease+1)
	}
	h.start(2, 4)
	list := wire.Directories{Index: 1, Keep: []uint64{1}, Superseded: []model.OldDirectory{{Number: 1, Lease: 2}, {Number: 2, Lease: 4}}}
	sweep := func(generation uint64, want string) {
		t.Helper()
		list.Generation = generation
		h.generation.Store(generation)
		h.Keep(list)
		h.Sweep(t.Context(), time.Time{})
		h.want(want)
	}
	sweep(1, "j-1 j-2 old old")
	unpin := h.pin(h.dir(2))
	sweep(0, "j-1 j-2 old")
	unpin()
	sweep(0, "j-1 old")
	h.expire()
	if old, _ := filepath.Glob(h.Roots()[0] + "/old-*"); len(old) != 1 || readOrigin(old[0]).Lease != 1 {
		t.Errorf("left are %q, want the first attempt", old)
	}
}
