package peers

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/bench/internal/system"
	"rcd/internal/testing/slurm"
)

func TestAFactorAboveOneMeansThatRcIsBetter(t *testing.T) {
	var figures table
	latency, rate := figure{name: "latency", unit: "ms"}, figure{name: "rate", unit: "/s", more: true}
	for _, value := range []float64{900, 10, 20} {
		figures.record(latency, system.NameRC, value)
	}
	figures.record(rate, system.NameEtcd, 4000)
	figures.record(rate, system.NameRC, 1000)
	figures.record(latency, system.NameSlurm, 50)
	figures.record(figure{name: "alone", unit: "s"}, system.NameRC, 1.5)
	want := "| figure | `rc` | peer | its figure | factor |\n|---|---|---|---|---|\n" +
		"| latency | 20 ms | Slurm | 50 ms | 2.5 |\n" +
		"| rate | 1,000 /s | etcd | 4,000 /s | 0.25 |\n" +
		"| alone | 1.5 s | left out |  |  |\n"
	if got := figures.markdown(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// recording returns a row that records one figure, and then returns the result of end.
func recording(name string, peer system.Name, end func() error) row {
	return row{name, peer, func(c *comparison, _ context.Context) error {
		c.table.record(figure{name: "figure " + name, unit: "s"}, system.NameRC, 1)
		return end()
	}}
}

func succeed() error { return nil }

func TestAMissingPeerIsNamedOnceWithItsReasonsAndIsNotStarted(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	c := &comparison{missing: map[system.Name]error{system.NameSlurm: slurm.Check(), system.NameEtcd: system.CheckEtcd()}}
	var out strings.Builder
	chosen := []row{recording("a", system.NameSlurm, succeed), recording("b", system.NameSlurm, succeed), recording("c", system.NameEtcd, succeed)}
	if err := c.measure(t.Context(), chosen, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"Slurm is left out: not installed", "needs root", "etcd is left out: not installed"} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("want %q once in\n%s", want, &out)
		}
	}
	if started, err := c.schedulers(t.Context(), 0, system.NameSlurm); len(started) > 0 || err != nil {
		t.Errorf("started %v, error %v", started, err)
	}
}

func TestAFailedRowHasNoFigureAndOnlyAnInterruptStopsTheOthers(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	broken := errors.New("broken")
	var out strings.Builder
	err := new(comparison).measure(ctx, []row{
		recording("a", system.NameSlurm, func() error { return broken }),
		recording("b", system.NameSlurm, succeed),
		recording("c", system.NameSlurm, func() error { interrupt(); return nil }),
		recording("d", system.NameSlurm, succeed),
	}, &out, io.Discard)
	if !errors.Is(err, broken) || !errors.Is(err, context.Canceled) {
		t.Errorf("got the error %v", err)
	}
	for name, want := range map[string]bool{"a": false, "b": true, "c": false, "d": false} {
		if strings.Contains(out.String(), "| figure "+name) != want {
			t.Errorf("figure %s: want %v in\n%s", name, want, &out)
		}
	}
}

func TestALoadCountsExactlyItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		call := func(context.Context) error { calls.Add(1); time.Sleep(300 * time.Millisecond); return nil }
		if n, err := (load{clients: 8, limit: time.Minute, calls: 21}).run(t.Context(), call); n != 21 || calls.Load() != 21 || err != nil {
			t.Errorf("counted %d of %d calls, error %v; want 21", n, calls.Load(), err)
		}
		// Each client starts four calls in the second, and the last one returns after 1.2 s.
		if rate, err := (load{clients: 3, limit: time.Second}).rate(t.Context(), call); rate != 10 || err != nil {
			t.Errorf("got %v calls a second, error %v; want 10", rate, err)
		}
	})
}

func TestAnUnknownRowIsRejected(t *testing.T) {
	if CheckRows(Rows()) != nil || CheckRows([]string{"run", "walk"}) == nil {
		t.Error("CheckRows does not accept exactly the rows")
	}
}
