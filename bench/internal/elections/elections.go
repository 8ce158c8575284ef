package elections

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/bench/internal/system"
	"rcd/internal/clock"
)

// nameOther labels the results of the build in Options.Against.
const nameOther system.Name = "other build"

const (
	// fastSync is the longest sync delay that counts as a fast disk.
	fastSync = time.Millisecond
	// startInterval separates the starts of concurrent trials. An rc trial uses about this much CPU
	// time, and six that start together on two cores double each other's restart times.
	startInterval = 2 * time.Second
)

// Options configure Run. Zero values select the defaults.
type Options struct {
	Programs string          // directory of rc and rcd
	Against  string          // directory of another build, which replaces etcd
	Syncs    []time.Duration // delays added to each disk sync; 0 runs the servers without strace
	Faults   []string        // see Faults
	Samples  int             // samples per table row and system
	Parallel int             // most clusters with slow disks that run concurrently
	Logs     string          // directory in which to keep the servers' logs
}

func (o Options) withDefaults() Options {
	const ms = time.Millisecond
	syncs, samples := []time.Duration{ms, 30 * ms, 70 * ms, 100 * ms, 200 * ms}, 5
	if o.Against != "" {
		// Two builds differ less than rc and etcd do, so the comparison needs more samples.
		syncs, samples = []time.Duration{0}, 21
	}
	if len(o.Syncs) == 0 {
		o.Syncs = syncs
	}
	if len(o.Faults) == 0 {
		o.Faults = Faults()
	}
	o.Samples = cmp.Or(o.Samples, samples)
	o.Parallel = cmp.Or(o.Parallel, 8)
	return o
}

// ParseSyncs parses a comma-separated list of sync delays, and returns them in ascending order.
func ParseSyncs(text string) ([]time.Duration, error) {
	var syncs []time.Duration
	for word := range strings.SplitSeq(text, ",") {
		delay, err := time.ParseDuration(word)
		if err != nil || delay < 0 || delay > time.Second {
			return nil, fmt.Errorf("%q is not a duration from 0 to 1s, such as 70ms", word)
		}
		syncs = append(syncs, delay)
	}
	slices.Sort(syncs)
	return slices.Compact(syncs), nil
}

// Run measures every combination of sync delay and fault, and writes a Markdown table and the goals
// to out. A cluster that fails does not stop the others. When ctx ends, the table contains the
// samples so far.
func Run(ctx context.Context, o Options, out, progress io.Writer) error {
	o = o.withDefaults()
	if slices.Max(o.Syncs) > 0 {
		if err := system.CheckStrace(); err != nil {
			return err
		}
	}
	systems := []system.Name{system.NameRC}
	if o.Against != "" {
		systems = append(systems, nameOther)
	} else if err := system.CheckEtcd(); err != nil {
		_, _ = fmt.Fprintf(progress, "Measuring only rc, because etcd is %v.\n", err)
	} else {
		systems = append(systems, system.NameEtcd)
	}

	trials := plan(o, systems)
	var mu sync.Mutex // guards finished and progress
	var finished []*trial
	runAll(ctx, trials, o.Parallel, func(t *trial) {
		t.err = t.run(ctx, o)
		if ctx.Err() != nil {
			return // an interruption is not a failure of the cluster
		}
		mu.Lock()
		defer mu.Unlock()
		finished = append(finished, t)
		_, _ = fmt.Fprintf(progress, "[%d/%d] %s: %s\n", len(finished), len(trials), t, t.summary())
	})
	failures := []error{ctx.Err()}
	for _, t := range finished {
		if t.err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", t, t.err))
		}
	}
	_, err := fmt.Fprintf(out, "\n%s", describe(o, systems, finished))
	return errors.Join(append(failures, err)...)
}

// plan returns all trials. The systems take turns, and each sample starts with a different one, so
// that a change in the machine's load affects both. Within a sample, the slowest disks come first,
// so that the run does not end with one long trial.
func plan(o Options, systems []system.Name) (trials []*trial) {
	for sample := range o.Samples {
		for _, delay := range slices.Backward(o.Syncs) {
			for i := range systems {
				name := systems[(sample+i)%len(systems)]
				trials = append(trials, &trial{system: name, sync: delay, sample: sample + 1, times: map[string]time.Duration{}})
			}
		}
	}
	return trials
}

// runAll calls run for each trial until ctx ends. Trials with slow disks mostly wait, so several run
// concurrently. Those with fast disks are limited by the CPU, so they run afterward, one at a time.
func runAll(ctx context.Context, trials []*trial, parallel int, run func(*trial)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for _, t := range trials {
		if t.sync <= fastSync {
			continue
		}
		slots <- struct{}{} // running trials end with ctx, and free their slots
		running.Go(func() {
			defer func() { <-slots }()
			run(t)
		})
		if clock.Sleep(ctx, startInterval) != nil {
			break
		}
	}
	running.Wait()
	for _, t := range trials {
		if t.sync <= fastSync && ctx.Err() == nil {
			run(t)
		}
	}
}
