package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/agent/transfer"
	"rcd/agent/workdir"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// attemptOf returns an order with a directory, for the attempt that has the number of its lease.
func attemptOf(o wire.Order, directory wire.DirectoryOrder) wire.Order {
	o.Start.Attempt, o.Start.Workdir, o.Start.Owner = uint32(o.Lease-1), &directory, "ann"
	return o
}

// withResults returns the order for a script in a directory without a bundle.
func withResults(job, lease uint64, script string) wire.Order {
	o := attemptOf(order(wire.OrderStart, job, lease, "sh", "-ec", script), wire.DirectoryOrder{Number: job, Layers: true})
	o.Start.Results = []string{"."}
	return o
}

func (a *agent) succeed(t *testing.T, o wire.Order, want model.Prepared) string {
	t.Helper()
	a.Order(t.Context(), o)
	end := a.awaitOutcome(t, key{o.Job, o.Lease})
	if end.ExitCode == nil || *end.ExitCode != 0 || end.Prepared == nil || *end.Prepared != want {
		t.Fatalf("%+v, prepared %+v, want %+v", end, end.Prepared, want)
	}
	return end.Directory
}

// resultsOf returns the files among the results of a job, with = after those that it has only received.
func (a *agent) resultsOf(t *testing.T, number uint64) string {
	t.Helper()
	var all []string
	for e, err := range a.files.Results(t.Context(), workdir.Job{Number: number}, workdir.Selection{}) {
		if err != nil {
			t.Fatal(err)
		}
		if e.Size > 0 {
			all = append(all, string(e.Path)+map[bool]string{true: "="}[e.Received])
		}
	}
	return strings.Join(all, " ")
}

// A lease can end in the table while its job runs, and the next attempt can get another GPU of the host.
func TestAnAttemptWaitsForTheEarlierOneOnAnotherDevice(t *testing.T) {
	marks := t.TempDir()
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	serveResults(a, &resultsServer{})
	first := withResults(1, 1, "trap 'sleep 0.5; echo first >ckpt; exit' TERM; : >"+marks+"/up; while :; do sleep 0.01 || :; done")
	a.Order(t.Context(), first)
	await.True(t, "its trap", func() bool { return exists(marks, "up") })
	second := withResults(1, 2, "echo second >ckpt")
	second.Start.Devices, second.Start.Workdir.Reuse = []string{"box:gpu1"}, true
	a.Order(t.Context(), order(wire.OrderKill, 1, 1))
	dir := a.succeed(t, second, model.Prepared{Reused: true})
	a.awaitOutcome(t, key{1, 1})
	if got := read(t, dir, "ckpt"); got != "second\n" {
		t.Errorf("the checkpoint is %q, want that of the second attempt", got)
	}
}

func TestAJobContinuesWithItsResultsOnEachHost(t *testing.T) {
	const script = "echo $RC_ATTEMPT >>../ckpt; echo x >../by-$RC_ATTEMPT"
	config := testConfig(dataDir(t), newControl(t))
	a, b := newTestAgent(t, config), newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	submit, s := serveBundle(a, script, nil), &resultsServer{}
	serveBundle(b, script, nil)
	serveResults(a, s)
	serveResults(b, s)
	stored := func(on *agent, lease uint64) {
		part := s.store(t, on, 1, lease)
		s.with(func() { s.layers.Layers = []model.Layer{{Source: "j-1", Own: true, Parts: []model.LayerPart{part}}} })
	}
	dir := a.succeed(t, attemptOf(submit.order(1, 1), wire.DirectoryOrder{Number: 1}), model.Prepared{})
	a.succeed(t, attemptOf(submit.order(1, 2), wire.DirectoryOrder{Number: 1, Reuse: true, Layers: true}), model.Prepared{Reused: true})
	stored(a, 2)
	b.succeed(t, attemptOf(submit.order(1, 3), wire.DirectoryOrder{Number: 1, Layers: true}), model.Prepared{})
	stored(b, 3)
	a.succeed(t, attemptOf(submit.order(1, 4), wire.DirectoryOrder{Number: 1, Layers: true}), model.Prepared{})
	if got, results := read(t, dir, "ckpt"), a.resultsOf(t, 1); got != "1\n2\n3\n4\n" || results != "by-1= by-2= by-3= by-4 ckpt" {
		t.Errorf("the attempts wrote %q, and the results are %q", got, results)
	}
	if old, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), "old-*")); len(old) != 0 {
		t.Errorf("a directory whose results are stored remains: %q", old)
	}

	s.with(func() { clear(s.objects) })
	_ = os.RemoveAll(filepath.Join(config.DataDir, "cache"))
	a.succeed(t, attemptOf(submit.order(1, 5), wire.DirectoryOrder{Number: 1, Layers: true}), model.Prepared{Lost: true})
	if old, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), "old-*", "by-4")); read(t, dir, "ckpt") != "5\n" || len(old) != 1 {
		t.Errorf("without its results, the job has %q, and %q remains", read(t, dir, "ckpt"), old)
	}
	a.close(a.stop)
	next := newTestAgent(t, config)
	if jobs, ends := next.Jobs(), next.Outcomes(); jobs[3].Prepared == nil || !jobs[3].Prepared.Lost || ends[1].Prepared == nil || !ends[1].Prepared.Reused {
		t.Errorf("the next agent reports %+v and %+v", jobs, ends)
	}
}

func TestAJobStartsWithTheResultsOfOthers(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	submit := serveBundle(a, "exit 1", nil)
	s := serveResults(a, &resultsServer{})
	a.succeed(t, withResults(1, 1, "test -z \"$(ls -A)\"; mkdir sub; echo 'echo y >../report' >sub/t.sh"), model.Prepared{})
	a.succeed(t, withResults(2, 2, "mkdir out; seq 300000 >out/model; ln -s model out/last; echo >log"), model.Prepared{})
	stored := s.store(t, a, 1, 1)
	s.with(func() {
		local := []model.LayerPart{{Job: "j-2", Directory: 2, Results: []string{"out"}}}
		s.layers = wire.Layers{Members: "id\nj-2\n", Layers: []model.Layer{
			{Source: "j-1", Parts: []model.LayerPart{stored}}, {Source: "j-2", Path: "from/j-2", Parts: local}, {Source: "j-2", Own: true, Parts: local},
		}}
	})
	o := attemptOf(submit.order(4, 3), wire.DirectoryOrder{Number: 3, Layers: true})
	o.Start.Rank = 1
	dir := a.succeed(t, o, model.Prepared{Replaced: 1})
	if got := a.resultsOf(t, 3); filepath.Base(dir) != "j-3" || got != "out/model= report" {
		t.Errorf("%s has the results %q", dir, got)
	}
	if read(t, dir, "from/j-2/out/last") != read(t, filepath.Dir(dir), "j-2/out/model") || read(t, dir, wire.MembersFile) != "id\nj-2\n" {
		t.Error("from/ has other contents")
	}
}

func TestAJobDoesNotStartWithoutItsSources(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	serveBundle(a, "true", nil)
	s := serveResults(a, &resultsServer{})
	for i, c := range []struct {
		part   model.LayerPart
		reason string
	}{
		{model.LayerPart{Job: "j-1", Bundle: strings.Repeat("0", 64)}, "the results of j-1 are lost"},
		{model.LayerPart{Job: "j-1", Directory: 1}, "the host no longer has them"},
	} {
		s.with(func() { s.layers.Layers = []model.Layer{{Source: "j-1", Own: true, Parts: []model.LayerPart{c.part}}} })
		o := withResults(2, uint64(i+1), "true")
		a.Order(t.Context(), o)
		if end := a.awaitOutcome(t, key{2, o.Lease}); !strings.Contains(end.Reason, c.reason) || end.Origin != model.OriginJob || end.Prepared != nil {
			t.Errorf("%+v, want %q", end, c.reason)
		}
	}
}

func TestADirectoryInWhichNoProgramHasStartedIsNotReused(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	serveBundle(a, "true", nil)
	serveResults(a, &resultsServer{})
	o := withResults(1, 1, "true")
	o.Start.Command = []string{"/no/such/program"}
	a.Order(t.Context(), o)
	if end := a.awaitOutcome(t, key{1, 1}); end.End != model.EndStartFailed || end.Prepared != nil {
		t.Errorf("%+v", end)
	}
	o = withResults(1, 2, "true")
	o.Start.Workdir.Reuse = true
	a.succeed(t, o, model.Prepared{})
}

func TestADirectoryThatWasMadeAgainIsNoSource(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	serveBundle(a, "true", nil)
	s := serveResults(a, &resultsServer{})
	o := withResults(1, 2, "true") // the directory of its attempt under lease 1 is gone
	o.Start.Command = []string{"/no/such/program"}
	a.Order(t.Context(), o)
	a.awaitOutcome(t, key{1, 2})
	s.with(func() {
		s.layers.Layers = []model.Layer{{Source: "j-1", Parts: []model.LayerPart{{Job: "j-1", Directory: 1, Lease: 1}}}}
	})
	a.Order(t.Context(), withResults(2, 3, "true"))
	if end := a.awaitOutcome(t, key{2, 3}); !strings.Contains(end.Reason, "the host no longer has them") {
		t.Errorf("the reader has ended with %+v", end)
	}
}

// storedMeanwhile is a resultsServer whose first layers name the directory j-9, which the host has deleted.
type storedMeanwhile struct {
	*resultsServer
	asked *atomic.Bool
}

func (s storedMeanwhile) JobLayers(ctx context.Context, id string) (wire.Layers, error) {
	if s.asked.Swap(true) {
		return s.resultsServer.JobLayers(ctx, id)
	}
	return wire.Layers{Layers: []model.Layer{{Source: "j-9", Parts: []model.LayerPart{{Job: "j-9", Directory: 9}}}}}, nil
}

func TestASourceThatIsStoredAndDeletedDuringTheStartComesFromTheCluster(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	serveBundle(a, "true", nil)
	s := serveResults(a, &resultsServer{})
	a.succeed(t, withResults(1, 1, "echo x >model"), model.Prepared{})
	stored := s.store(t, a, 1, 1)
	s.with(func() { s.layers.Layers = []model.Layer{{Source: "j-9", Parts: []model.LayerPart{stored}}} })
	controllers := storedMeanwhile{s, new(atomic.Bool)}
	a.controllers = func() (transfer.Controllers, error) { return controllers, nil }
	a.succeed(t, withResults(2, 2, "test -s model"), model.Prepared{})
}
