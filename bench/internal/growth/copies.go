package growth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"rcd/agent/spool"
	"rcd/bench/internal/fleet"
	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
	"rcd/internal/clock"
	"rcd/wire"
)

const (
	// RunningJobs is the number of jobs that run while the copies of their output are measured.
	RunningJobs = 1000
	printEvery  = time.Second
	// watchedJobs limits the jobs whose copies are read, and watchEvery is the resolution of their delay.
	watchedJobs = 50
	watchEvery  = 250 * time.Millisecond
	// copiesSettle lets the controllers create the files of all copies before the window.
	copiesSettle = 12 * time.Second
	// copiesWindow covers two rounds of copies.
	copiesWindow = 20 * time.Second
	// copiesLimit is how long after the window the first line of the window must be in all copies.
	copiesLimit = 3 * time.Minute
)

// copyResult contains the figures for one number of printing jobs.
type copyResult struct {
	result
	printing                int
	onLeader, onAnyFollower time.Duration // the longest delays
}

// runCopies measures how soon the output of running jobs is copied, with a new cluster for each of o.Printing.
func runCopies(ctx context.Context, o Options, out, progress io.Writer) error {
	rows := [][]string{
		{"jobs that print"}, {"longest delay of a line, leader"}, {"longest delay of a line, follower"},
		{"CPU of the leader, of one core"}, {"CPU of a follower"}, {"memory of the leader"},
	}
	for _, printing := range o.Printing {
		what := report.Count(printing) + " printing jobs"
		r, err := measureCopies(ctx, o.Programs, printing, stepLogger(progress, what))
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		for i, cell := range []string{
			report.Count(r.printing), report.Number(r.onLeader.Seconds()) + " s", report.Number(r.onAnyFollower.Seconds()) + " s",
			report.Number(r.leader) + " %", report.Number(r.followers) + " %", report.Number(r.memory) + " MiB",
		} {
			rows[i] = append(rows[i], cell)
		}
	}
	_, err := fmt.Fprintf(out, "\n%s\n%s jobs run, and some print a line every %v. The delay lasts until the line is in a controller's copy;\n"+
		"the copies of up to %d jobs are read. CPU is counted for %v.\n",
		report.Markdown(rows), report.Count(RunningJobs), printEvery, watchedJobs, copiesWindow)
	return err
}

func measureCopies(ctx context.Context, programs string, printing int, log func(step string)) (r copyResult, err error) {
	log("starting the controllers and the hosts")
	c, err := startCluster(ctx, programs, RunningJobs)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	log("starting a job on each device")
	if err := c.fill(ctx, RunningJobs, RunningJobs); err != nil {
		return r, err
	}
	jobs := spread(c.fleet.Jobs(), printing)
	stop := printLines(ctx, jobs)
	defer stop()
	log("measuring")
	if err := clock.Sleep(ctx, copiesSettle); err != nil {
		return r, err
	}
	copies, err := c.copiesOf(ctx, spread(jobs, watchedJobs))
	if err != nil {
		return r, err
	}
	defer copies.close()
	first, err := c.readAfter(ctx, 0)
	if err != nil {
		return r, err
	}
	if err := copies.watch(ctx, func() bool { return time.Since(first.at) >= copiesWindow }); err != nil {
		return r, err
	}
	last, err := c.readAfter(ctx, 0)
	if err != nil {
		return r, err
	}
	r.result, r.printing = rates(first, last, c.leader), printing
	if r.memory, _, err = system.Memory(c.PID(c.leader)); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, copiesLimit)
	defer cancel()
	if err := copies.watch(ctx, func() bool { return copies.haveLineAfter(first.at) }); err != nil {
		return r, fmt.Errorf("wait for the copies: %w", err)
	}
	r.onLeader, r.onAnyFollower = copies.longestDelays(time.Now())
	return r, nil
}

// spread returns up to n elements at even distances.
func spread[T any](all []T, n int) (some []T) {
	n = min(n, len(all))
	for i := range n {
		some = append(some, all[i*len(all)/n])
	}
	return some
}

// outputCopy is one controller's copy of the output of one job. It is read from the controller's disk, which costs the
// controller nothing.
type outputCopy struct {
	dir      string
	onLeader bool
	reader   *spool.Reader // nil until the copy exists
	newest   time.Time     // when the last line that was read was printed
	longest  time.Duration // from the print of a line until it was read
}

type outputCopies []*outputCopy

// copiesOf returns the copies of jobs on all controllers, without the lines that they have now.
func (c *cluster) copiesOf(ctx context.Context, jobs []fleet.Job) (all outputCopies, err error) {
	peers, err := c.Client.RaftPeers(ctx, "")
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.Leader }) {
		return nil, errors.New("no controller leads")
	}
	for _, p := range peers {
		for _, job := range jobs {
			dir := filepath.Join(c.Site().Path("data"), p.ID, "output", strconv.FormatUint(job.Number, 10))
			all = append(all, &outputCopy{dir: dir, onLeader: p.Leader})
		}
	}
	err = all.read(time.Now())
	for _, c := range all {
		c.longest = 0 // it is not known when these lines arrived
	}
	return all, err
}

// watch reads the new lines of all copies until done returns true.
func (all outputCopies) watch(ctx context.Context, done func() bool) error {
	for !done() {
		if err := clock.Sleep(ctx, watchEvery); err != nil {
			return err
		}
		if err := all.read(time.Now()); err != nil {
			return err
		}
	}
	return nil
}

func (all outputCopies) read(now time.Time) error {
	for _, c := range all {
		if err := c.read(now); err != nil {
			return fmt.Errorf("read %s: %w", c.dir, err)
		}
	}
	return nil
}

func (c *outputCopy) read(now time.Time) (err error) {
	if c.reader == nil {
		if c.reader, err = spool.Open(c.dir, 0); errors.Is(err, os.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
	}
	for {
		record, err := c.reader.Next()
		switch {
		case errors.Is(err, spool.ErrNothingYet):
			return nil
		case err != nil:
			return err
		case record.Gap != nil:
			return fmt.Errorf("output is missing: %s", record.Gap.Cause)
		}
		c.newest = time.UnixMilli(record.MS)
		c.longest = max(c.longest, now.Sub(c.newest))
	}
}

func (all outputCopies) haveLineAfter(t time.Time) bool {
	return !slices.ContainsFunc(all, func(c *outputCopy) bool { return c.newest.Before(t) })
}

// longestDelays also counts the lines that are not copied yet, with their age.
func (all outputCopies) longestDelays(now time.Time) (leader, follower time.Duration) {
	for _, c := range all {
		delay := max(c.longest, now.Sub(c.newest.Add(printEvery)))
		if c.onLeader {
			leader = max(leader, delay)
		} else {
			follower = max(follower, delay)
		}
	}
	return leader, follower
}

func (all outputCopies) close() {
	for _, c := range all {
		if c.reader != nil {
			_ = c.reader.Close() // only read
		}
	}
}

// printLines makes each job print one line per printEvery until stop is called. The jobs' lines are
// spread evenly over that interval.
func printLines(ctx context.Context, jobs []fleet.Job) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var printer sync.WaitGroup
	printer.Go(func() {
		due := time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			job := jobs[i%len(jobs)]
			job.Host.Print(job.Number, "step 1200 loss 0.2513 lr 0.0003 tokens/s 41250\n")
			due = due.Add(printEvery / time.Duration(len(jobs)))
			_ = clock.Sleep(ctx, time.Until(due)) // the loop checks ctx
		}
	})
	return func() {
		cancel()
		printer.Wait()
	}
}
