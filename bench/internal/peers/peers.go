package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"rcd/bench/internal/system"
	"rcd/internal/testing/slurm"
)

// gpus is the number of GPUs of the host of rc, and of the node of Slurm.
const gpus = 8

// sizes are the amounts of work.
type sizes struct {
	array, queue, outputMB int
	rounds, runs, lists    int // samples of a figure
	handovers, faults      int
	load                   time.Duration // of one sample of a rate
	idle                   time.Duration // of a job before its supervisor is measured
}

var (
	fullSizes  = sizes{array: 1000, queue: 10_000, outputMB: 100, rounds: 3, runs: 21, lists: 7, handovers: 9, faults: 5, load: time.Second, idle: 5 * time.Second}
	smallSizes = sizes{array: 24, queue: 100, outputMB: 5, rounds: 1, runs: 3, lists: 3, handovers: 2, faults: 1, load: 200 * time.Millisecond, idle: 200 * time.Millisecond}
)

// row is a measurement with new instances of rc and one peer. It records one or more figures.
type row struct {
	name    string
	peer    system.Name
	measure func(*comparison, context.Context) error
}

var rows = []row{
	{"array", system.NameSlurm, (*comparison).array},
	{"handover", system.NameSlurm, (*comparison).handover},
	{"run", system.NameSlurm, (*comparison).run},
	{"submits", system.NameSlurm, (*comparison).submits},
	{"list", system.NameSlurm, (*comparison).list},
	{"memory", system.NameSlurm, (*comparison).memory},
	{"output", system.NameSlurm, (*comparison).output},
	{"writes", system.NameEtcd, (*comparison).writes},
	{"failover", system.NameEtcd, (*comparison).failover},
}

// Rows returns the names of all rows.
func Rows() (names []string) {
	for _, r := range rows {
		names = append(names, r.name)
	}
	return names
}

// CheckRows returns an error if a name is not that of a row.
func CheckRows(names []string) error {
	for _, name := range names {
		if !slices.Contains(Rows(), name) {
			return fmt.Errorf("no row is named %q; choose from %s", name, strings.Join(Rows(), ", "))
		}
	}
	return nil
}

// Options configure Run.
type Options struct {
	Programs string   // directory of rc and rcd
	Against  string   // that of another build, which replaces the peers; may be ""
	Rows     []string // none: all
	Small    bool     // only try the rows
}

// comparison is the state of one run.
type comparison struct {
	programs string
	against  string
	sizes    sizes
	missing  map[system.Name]error // why a peer is left out
	versions map[system.Name]string
	started  []system.System
	table    table
	notes    []string
}

// Run measures the rows, and writes a Markdown table with notes to out. Without its peer, a row measures only rc. A
// row that fails has no figures, and does not stop the others. When ctx ends, the table has the rows before.
func Run(ctx context.Context, o Options, out, progress io.Writer) error {
	c := &comparison{programs: o.Programs, sizes: fullSizes, versions: map[system.Name]string{},
		missing: map[system.Name]error{system.NameSlurm: slurm.Check(), system.NameEtcd: system.CheckEtcd()}}
	if o.Against != "" { // builds differ less than systems, so they need more samples
		c.against, c.missing = o.Against, nil
		c.sizes.rounds, c.sizes.runs, c.sizes.lists, c.sizes.handovers, c.sizes.faults = 7, 101, 31, 21, 9
	}
	if o.Small {
		c.sizes, c.notes = smallSizes, []string{"The sizes are those of -small, so the figures are not for comparison."}
	}
	chosen := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return len(o.Rows) > 0 && !slices.Contains(o.Rows, r.name) })
	return c.measure(ctx, chosen, out, progress)
}

func (c *comparison) measure(ctx context.Context, chosen []row, out, progress io.Writer) error {
	for _, r := range chosen {
		if why := c.missing[r.peer]; why != nil {
			note := fmt.Sprintf("%s is left out: %s.", r.peer, strings.ReplaceAll(why.Error(), "\n", "; "))
			if !slices.Contains(c.notes, note) {
				c.notes = append(c.notes, note)
				_, _ = fmt.Fprintln(progress, note)
			}
		}
	}
	var failures []error
	for i, r := range chosen {
		_, _ = fmt.Fprintf(progress, "[%d/%d] %s: ", i+1, len(chosen), r.name)
		begun, complete := time.Now(), len(c.table)
		err := errors.Join(r.measure(c, ctx), c.stopAll())
		_, _ = fmt.Fprintf(progress, "%.0f s\n", time.Since(begun).Seconds())
		if err != nil || ctx.Err() != nil {
			c.table = c.table[:complete]
		}
		if ctx.Err() != nil {
			c.notes, failures = append(c.notes, fmt.Sprintf("The run was interrupted in the row %s.", r.name)), append(failures, ctx.Err())
			break
		}
		if err != nil {
			c.notes, failures = append(c.notes, fmt.Sprintf("The row %s has failed.", r.name)), append(failures, fmt.Errorf("%s: %w", r.name, err))
		}
	}
	_, err := fmt.Fprintf(out, "\n%s\nMedians. A factor above 1 means that rc is better.\n\n", c.table.markdown())
	for _, note := range append(c.settings(), c.notes...) {
		_, noteErr := fmt.Fprintln(out, "- "+note)
		err = errors.Join(err, noteErr)
	}
	return errors.Join(append(failures, err)...)
}

// settings describes the systems that have run.
func (c *comparison) settings() (lines []string) {
	for _, s := range []struct {
		name system.Name
		text string
	}{
		{system.NameRC, fmt.Sprintf("%d controllers and one host with %d GPUs, TLS, default settings", system.Members, gpus)},
		{nameOther, "the same"},
		{system.NameSlurm, fmt.Sprintf("one controller and one node with %d GPUs, %s", gpus, strings.Join(system.SlurmSettings, " "))},
		{system.NameEtcd, fmt.Sprintf("%d members, no TLS, default timeouts, values of %d bytes", system.Members, system.EtcdValueBytes)},
	} {
		if version, ok := c.versions[s.name]; ok {
			lines = append(lines, fmt.Sprintf("%s %s: %s.", s.name, version, s.text))
		}
	}
	return lines
}

const nameOther system.Name = "other build"

// otherBuild is rc in the place of a peer.
type otherBuild struct{ *system.RC }

func (otherBuild) Name() system.Name { return nameOther }

// start starts a system, which runs until stopAll.
func (c *comparison) start(ctx context.Context, name system.Name) (s system.System, err error) {
	if c.against != "" && name != system.NameRC {
		name = nameOther
	}
	switch name {
	case nameOther:
		var other otherBuild
		other.RC, err = system.StartRC(ctx, c.against, gpus)
		s = other
	case system.NameRC:
		s, err = system.StartRC(ctx, c.programs, gpus)
	case system.NameSlurm:
		s, err = system.StartSlurm(ctx, gpus)
	case system.NameEtcd:
		s, err = system.StartEtcd(ctx)
	}
	if err != nil {
		return nil, err
	}
	c.started = append(c.started, s)
	version, err := s.Version(ctx)
	if err == nil {
		c.versions[name] = version
	}
	return s, err
}

func (c *comparison) stopAll() (err error) {
	for _, s := range c.started {
		err = errors.Join(err, s.Close())
	}
	c.started = nil
	return err
}

// schedulers starts those of the systems that are not missing, and keeps some of their GPUs busy.
func (c *comparison) schedulers(ctx context.Context, busy int, names ...system.Name) ([]system.Scheduler, error) {
	return startAll[system.Scheduler](ctx, c, busy, names)
}

// stores is like schedulers, for rc and etcd.
func (c *comparison) stores(ctx context.Context, busy int) ([]system.Store, error) {
	return startAll[system.Store](ctx, c, busy, []system.Name{system.NameRC, system.NameEtcd})
}

func startAll[S system.System](ctx context.Context, c *comparison, busy int, names []system.Name) (all []S, err error) {
	for _, name := range names {
		if c.missing[name] != nil {
			continue
		}
		s, err := c.start(ctx, name)
		if err != nil {
			return nil, err
		}
		if scheduler, ok := s.(system.Scheduler); ok && busy > 0 {
			if err := occupy(ctx, scheduler, busy); err != nil {
				return nil, err
			}
		}
		all = append(all, s.(S))
	}
	return all, nil
}

// sample records values of a figure. The systems take turns, and each round starts with another one, so that a change
// of the load on the machine affects all.
func sample[S system.System](c *comparison, f figure, systems []S, rounds int, measure func(S) (float64, error)) error {
	for round := range rounds {
		for i := range systems {
			s := systems[(round+i)%len(systems)]
			value, err := measure(s)
			if err != nil {
				return fmt.Errorf("%s: %w", s.Name(), err)
			}
			c.table.record(f, s.Name(), value)
		}
	}
	return nil
}
