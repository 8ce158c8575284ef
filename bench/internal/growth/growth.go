package growth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"rcd/bench/internal/fleet"
	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/testing/sandbox"
)

const (
	// users own the jobs that keep the devices busy, in arrays of the same size.
	users = 10
	// backlog is the number of queued jobs for each device that remain at the end of the window.
	backlog = 1
	// ownJobs is the number of jobs that rc ps --mine lists.
	ownJobs = 30
	// settle is the time from the first finished job to the window.
	settle = 2 * time.Second
	// samples is the number of calls whose median is a figure. Slow calls stop after samplesLimit.
	samples      = 15
	samplesLimit = 3 * time.Second
)

// Options configure Run.
type Options struct {
	Programs string          // directory of rc and rcd
	Devices  []int           // the sizes of the clusters
	Jobs     []time.Duration // how long a job runs; each has a table
	Window   time.Duration   // how long CPU time and finished jobs are counted
	Printing []int           // how many of RunningJobs print while the copies of output are measured
}

// result contains the figures of one size.
type result struct {
	devices                   int
	reconnects                int     // of all hosts; above 0, the machine was overloaded
	finished                  float64 // jobs a second
	busy                      float64 // % of the devices
	leader, followers, hosts  float64 // % of a core; followers is their mean
	memory                    float64 // MiB of the leader
	request, submit, listMine float64 // ms
}

// Run measures each size with each length of jobs, and then the copies of output. Each column has a new cluster. It
// writes Markdown tables to out.
func Run(ctx context.Context, o Options, out, progress io.Writer) error {
	for _, job := range o.Jobs {
		if err := runSizes(ctx, o, job, out, progress); err != nil {
			return err
		}
	}
	if len(o.Printing) == 0 {
		return nil
	}
	return runCopies(ctx, o, out, progress)
}

// stepLogger returns a function that prints the steps of one measurement.
func stepLogger(progress io.Writer, what string) func(step string) {
	begun := time.Now()
	return func(step string) {
		_, _ = fmt.Fprintf(progress, "%s, %.0f s: %s\n", what, time.Since(begun).Seconds(), step)
	}
}

// runSizes writes the table for one length of jobs. After an error, the table has the sizes before it.
func runSizes(ctx context.Context, o Options, job time.Duration, out, progress io.Writer) (err error) {
	var results []result
	for _, devices := range o.Devices {
		what := fmt.Sprintf("%s devices, jobs of %v", report.Count(devices), job)
		var r result
		if r, err = measure(ctx, o, job, devices, stepLogger(progress, what)); err != nil {
			err = fmt.Errorf("%s: %w", what, err)
			break
		}
		results = append(results, r)
	}
	if len(results) == 0 {
		return err
	}
	_, printErr := fmt.Fprintf(out, "\n%s\nHosts have %d devices. A job runs for %v and prints one line. CPU and jobs are counted for %v.\n",
		table(results, job), fleet.DevicesOfHost, job, o.Window)
	return errors.Join(err, printErr)
}

func table(results []result, job time.Duration) string {
	rows := [][]string{{"devices"}}
	for _, r := range results {
		rows[0] = append(rows[0], report.Count(r.devices))
	}
	add := func(name, unit string, value func(result) float64) {
		row := []string{name}
		for _, r := range results {
			row = append(row, strings.TrimSpace(report.Number(value(r))+" "+unit))
		}
		rows = append(rows, row)
	}
	add("finished jobs, at most", "/s", func(r result) float64 { return float64(r.devices) / job.Seconds() })
	add("finished jobs", "/s", func(r result) float64 { return r.finished })
	add("devices that run a job", "%", func(r result) float64 { return r.busy })
	add("reconnects of hosts", "", func(r result) float64 { return float64(r.reconnects) })
	add("CPU of the leader, of one core", "%", func(r result) float64 { return r.leader })
	add("CPU of a follower", "%", func(r result) float64 { return r.followers })
	add("CPU of the simulated hosts", "%", func(r result) float64 { return r.hosts })
	add("memory of the leader", "MiB", func(r result) float64 { return r.memory })
	add("submit through the API", "ms", func(r result) float64 { return r.request })
	add("submit with `rc`", "ms", func(r result) float64 { return r.submit })
	add(fmt.Sprintf("`rc ps --mine`, %d jobs", ownJobs), "ms", func(r result) float64 { return r.listMine })
	return report.Markdown(rows)
}

// cluster is a cluster under load.
type cluster struct {
	*system.RC
	fleet  *fleet.Fleet
	leader int
	arrays []string // IDs
}

// startCluster starts the controllers, and simulated hosts with this many devices. The caller closes it.
func startCluster(ctx context.Context, programs string, devices int) (_ *cluster, err error) {
	rc, err := system.StartRC(ctx, programs, 1)
	if err != nil {
		return nil, err
	}
	c := &cluster{RC: rc, fleet: new(fleet.Fleet)}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	if err := c.queueOwnJobs(ctx); err != nil {
		return nil, err
	}
	if err := c.fleet.Connect(ctx, rc.Access(), devices); err != nil {
		return nil, err
	}
	c.leader, err = rc.Leader(ctx)
	return c, err
}

func (c *cluster) close() error {
	c.fleet.Disconnect()
	return c.Close()
}

func measure(ctx context.Context, o Options, job time.Duration, devices int, log func(step string)) (r result, err error) {
	log("starting the controllers and the hosts")
	c, err := startCluster(ctx, o.Programs, devices)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	log("starting a job on each device")
	turns := int((settle+o.Window)/job) + 1 // jobs that a device finishes, rounded up
	if err := c.fill(ctx, devices, devices*(1+turns+backlog)); err != nil {
		return r, err
	}
	log("measuring")
	stop := c.fleet.FinishJobs(ctx, job)
	r, err = c.observe(ctx, o.Window, devices)
	ended := stop()
	if err != nil {
		return r, err
	}
	r.reconnects = c.fleet.Reconnects()
	log(fmt.Sprintf("checking the results of %s jobs", report.Count(ended)))
	return r, c.verify(ctx, ended)
}

// queueOwnJobs holds the one real device, and queues the jobs of the user of rc for it.
func (c *cluster) queueOwnJobs(ctx context.Context) error {
	const device = "dev:gpu0"
	c.Site().Env = append(c.Site().Env, "RC_SUBMITTER=ann")
	if _, err := c.Client.Hold(ctx, client.HoldOptions{DeviceID: device, Reason: "bench", TTL: time.Hour}); err != nil {
		return err
	}
	for range ownJobs {
		if _, err := c.Client.Submit(ctx, client.SubmitOptions{Submitter: "ann", DeviceID: device, Command: []string{"true"}}); err != nil {
			return err
		}
	}
	return nil
}

// fill submits jobs, and waits until each device runs one.
func (c *cluster) fill(ctx context.Context, devices, jobs int) error {
	var err error
	if c.arrays, err = c.SubmitSweeps(ctx, users, jobs); err != nil {
		return err
	}
	return sandbox.Until(ctx, "a job on each device", func(ctx context.Context) error {
		if running := c.fleet.Running(); running != devices {
			return fmt.Errorf("%d run", running)
		}
		return nil
	})
}

// counters are totals at one time.
type counters struct {
	at        time.Time
	succeeded int
	cpu       []time.Duration // of each controller, and then of this process
}

// readAfter waits, and then reads the counters.
func (c *cluster) readAfter(ctx context.Context, wait time.Duration) (now counters, err error) {
	if err := clock.Sleep(ctx, wait); err != nil {
		return now, err
	}
	now.at = time.Now()
	for _, pid := range []int{c.PID(0), c.PID(1), c.PID(2), os.Getpid()} {
		used, err := system.CPU(pid)
		if err != nil {
			return now, err
		}
		now.cpu = append(now.cpu, used)
	}
	now.succeeded, err = c.SucceededIn(ctx, c.arrays)
	return now, err
}

// observe counts for one window. It times the clients afterwards, so that their requests are not in the CPU time.
func (c *cluster) observe(ctx context.Context, window time.Duration, devices int) (r result, err error) {
	first, err := c.readAfter(ctx, settle)
	if err != nil {
		return r, err
	}
	last, err := c.readAfter(ctx, window)
	if err != nil {
		return r, err
	}
	r = rates(first, last, c.leader)
	r.devices, r.busy = devices, 100*float64(c.fleet.Running())/float64(devices)
	if r.memory, _, err = system.Memory(c.PID(c.leader)); err != nil {
		return r, err
	}
	r.listMine, err = medianMS(func() error {
		out, err := c.Site().Run(ctx, append(c.ListCommand(), "--mine")...)
		if lines := strings.Count(out, "\n"); err == nil && lines != 1+ownJobs {
			err = fmt.Errorf("rc ps --mine printed %d lines for %d jobs", lines, ownJobs)
		}
		return err
	})
	if err != nil {
		return r, err
	}
	if r.request, err = medianMS(func() error { return c.Write(ctx, c.leader) }); err != nil {
		return r, err
	}
	r.submit, err = medianMS(func() error { return c.Site().RunTo(ctx, io.Discard, c.SubmitCommand("true")...) })
	return r, err
}

// rates returns the figures that follow from two readings.
func rates(first, last counters, leader int) (r result) {
	seconds := last.at.Sub(first.at).Seconds()
	r.finished = float64(last.succeeded-first.succeeded) / seconds
	for i := range last.cpu {
		percent := 100 * (last.cpu[i] - first.cpu[i]).Seconds() / seconds
		switch i {
		case leader:
			r.leader = percent
		case system.Members:
			r.hosts = percent
		default:
			r.followers += percent / (system.Members - 1)
		}
	}
	return r
}

func medianMS(call func() error) (float64, error) {
	var times []float64
	for first := time.Now(); len(times) < samples && time.Since(first) < samplesLimit; {
		begun := time.Now()
		if err := call(); err != nil {
			return 0, err
		}
		times = append(times, report.MS(time.Since(begun)))
	}
	return report.Median(times), nil
}

// verify checks that exactly the jobs that the hosts have ended have succeeded.
func (c *cluster) verify(ctx context.Context, ended int) error {
	return sandbox.Until(ctx, "the results of all jobs", func(ctx context.Context) error {
		n, err := c.Succeeded(ctx)
		if err == nil && n != ended {
			err = fmt.Errorf("the hosts have ended %d jobs, and %d have succeeded", ended, n)
		}
		return err
	})
}
