package overload

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/bench/internal/report"
	"rcd/internal/clock"
	"rcd/internal/testing/sandbox"
)

// periods is the number of intervals into which an overload is divided, each with its own measured
// job rate.
const periods = 6

// saturate finishes more jobs than the controllers can handle, and then lets them recover.
func (t *trial) saturate(ctx context.Context) error {
	turns := int(t.sizes.load/t.options.Job) + 1
	s := shape{devices: t.sizes.devices, queued: t.sizes.devices * turns, multiplier: t.options.Multiplier}
	return t.withCluster(ctx, s, func(c *cluster) error {
		if err := clock.Sleep(ctx, min(settle, t.sizes.watch)); err != nil {
			return err
		}
		firstTerm, err := c.term(ctx, 0)
		if err := errors.Join(err, c.separateCores(), c.hosts.FinishJobs(ctx, t.options.Job)); err != nil {
			return err
		}
		hostsCPU := meterCPU(c.hostsPID)
		loaded, stop := context.WithTimeout(ctx, t.sizes.load)
		defer stop()
		var commands sync.WaitGroup
		var status, kill responses
		commands.Go(func() { status.collect(loaded, func() (time.Duration, error) { return c.timeStatus(ctx) }) })
		commands.Go(func() {
			kill.collect(loaded, func() (time.Duration, error) {
				_, took, err := c.submitAndKill(ctx)
				return took, err
			})
		})
		rates, err := c.replacementRates(ctx, t.sizes.load)
		cpu, cpuErr := hostsCPU()
		ended, stopErr := c.hosts.StopFinishing(ctx)
		stopped := time.Now()
		c.ended = ended
		commands.Wait()
		if err := errors.Join(err, cpuErr, stopErr); err != nil {
			return err
		}
		t.record("jobs that could finish", float64(t.sizes.devices)/t.options.Job.Seconds(), "/s")
		t.record("jobs finished and replaced, median period", report.Median(rates), "/s")
		t.record("jobs finished and replaced, slowest period", slices.Min(rates), "/s")
		t.record("CPU of the simulated hosts", cpu, "%")
		t.recordResponses("`rc status`", status)
		t.recordResponses("`rc kill`", kill)
		t.goal("number of failed commands", float64(len(status.failures)+len(kill.failures)), 0)

		if err := c.awaitRecovery(ctx, t.sizes.devices); err != nil {
			return err
		}
		t.record("time to recover after the load", time.Since(stopped).Seconds(), "s")
		lastTerm, err := c.term(ctx, 0)
		t.record("elections", float64(lastTerm-firstTerm), "")
		return err
	})
}

// replacementRates returns the job starts per second in each period. A device starts a job only after the controllers
// have recorded the end of the previous one.
func (c *cluster) replacementRates(ctx context.Context, length time.Duration) (rates []float64, err error) {
	before, err := c.hosts.Totals(ctx)
	if err != nil {
		return nil, err
	}
	for range periods {
		begun := time.Now()
		if err := clock.Sleep(ctx, length/periods); err != nil {
			return nil, err
		}
		after, err := c.hosts.Totals(ctx)
		if err != nil {
			return nil, err
		}
		rates = append(rates, float64(after.Starts-before.Starts)/time.Since(begun).Seconds())
		before = after
	}
	return rates, nil
}

// timeStatus times rc status. A status that reports problems counts as a successful response, even
// though rc then exits with a nonzero code.
func (c *cluster) timeStatus(ctx context.Context) (time.Duration, error) {
	begun := time.Now()
	out, err := c.Site().Run(ctx, c.Command("status", "-o", "json")...)
	if _, exited := errors.AsType[*exec.ExitError](err); exited && strings.Contains(out, `"health"`) {
		err = nil
	}
	return time.Since(begun), err
}

// awaitRecovery waits until every device runs a job again, and the controllers know it.
func (c *cluster) awaitRecovery(ctx context.Context, devices int) error {
	err := sandbox.Until(ctx, "recovery", func(ctx context.Context) error {
		totals, err := c.hosts.Totals(ctx)
		if err == nil && totals.Running != devices {
			err = errors.Join(fmt.Errorf("%d of %d devices run a job", totals.Running, devices), clock.Sleep(ctx, time.Second))
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.verify(ctx)
}

// responses are the results of a repeated command.
type responses struct {
	seconds  []float64
	failures []error
}

// collect runs a command with a pause of a second, until ctx ends.
func (r *responses) collect(ctx context.Context, command func() (time.Duration, error)) {
	for {
		took, err := command()
		r.seconds = append(r.seconds, took.Seconds())
		if err != nil {
			r.failures = append(r.failures, err)
		}
		if clock.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

func (t *trial) recordResponses(name string, r responses) {
	t.recordText(name+": median, slowest", report.Number(report.Median(r.seconds))+" s, "+report.Number(slices.Max(r.seconds))+" s")
	t.record(name+": failures", float64(len(r.failures)), "of "+report.Count(len(r.seconds)))
	if len(r.failures) > 0 {
		t.notes = append(t.notes, fmt.Sprintf("the first failure of %s was: %.300s", name, r.failures[0]))
	}
}
