package overload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"rcd/bench/internal/report"
)

// Options configure Run.
type Options struct {
	Programs   string        // directory of rc, rcd and simhosts
	Against    string        // the same directory for another build to compare with; may be ""
	Rows       []string      // names from Rows; empty selects all
	Small      bool          // use small sizes, only to check that the rows work
	Multiplier float64       // --raft-multiplier in the rows with many hosts
	Job        time.Duration // how long a job runs in the row saturated
	Logs       string        // directory for the logs of the controllers; may be ""
}

// sizes sets the amount of work in each row.
type sizes struct {
	loops, queued         int // a flood's polling loops and queued jobs
	history               int // finished jobs before a restart
	changes               int // priority changes of an array, which a follower must replay
	starvedHosts, devices int
	failovers             int
	load                  time.Duration // length of a flood or an overload
	watch                 time.Duration // how long elections are counted after a leader change
}

var (
	fullSizes = sizes{
		loops: 200, queued: 10_000, history: 150_000, changes: 40, starvedHosts: 300, devices: 10_000, failovers: 6,
		load: time.Minute, watch: 40 * time.Second,
	}
	smallSizes = sizes{
		loops: 20, queued: 500, history: 600, changes: 20, starvedHosts: 10, devices: 160, failovers: 1,
		load: 2 * time.Second, watch: 3 * time.Second,
	}
)

// row is one situation, measured with a new cluster for each build.
type row struct {
	name, title string
	measure     func(*trial, context.Context) error
	etcd        func(*trial, context.Context) error // nil: no comparison
}

var rows = []row{
	{"flood", "One user polls /v1/state", (*trial).floodByOne, (*trial).floodEtcd},
	{"flood20", "Twenty users poll /v1/state", (*trial).floodByTwenty, nil},
	{"ps", "One user runs rc ps in loops", (*trial).floodWithPS, nil},
	{"restart", "All controllers are killed after many jobs", (*trial).restart, nil},
	{"replay", "The leader is killed while a follower replays", (*trial).failoverDuringReplay, (*trial).failoverOfEtcd},
	{"starved", "Leadership is transferred between controllers with a seventh of a core", (*trial).starvedTransfer, nil},
	{"large", "The leader of a large cluster with 10-minute jobs is killed", (*trial).largeFailover, nil},
	{"saturated", "A large cluster runs short jobs", (*trial).saturate, nil},
	{"failover", "The leader of ten hosts is killed", (*trial).smallFailover, nil},
}

// Rows returns the names of all rows.
func Rows() (names []string) {
	for _, r := range rows {
		names = append(names, r.name)
	}
	return names
}

// CheckRows returns an error if any name is not a known row.
func CheckRows(names []string) error {
	for _, name := range names {
		if !slices.Contains(Rows(), name) {
			return fmt.Errorf("no row is named %q; choose from %s", name, strings.Join(Rows(), ", "))
		}
	}
	return nil
}

// trial is the measurement of one row with one system.
type trial struct {
	options  Options
	sizes    sizes
	column   string
	programs string
	log      func(step string)
	// etcdFailover is the ordinary failover time of etcd in this row, or 0 if it was not measured.
	etcdFailover time.Duration

	figures []figure
	goals   []string
	notes   []string
}

type figure struct{ name, value string }

func (t *trial) record(name string, value float64, unit string) {
	t.recordText(name, strings.TrimSpace(report.Number(value)+" "+unit))
}

func (t *trial) recordText(name, value string) {
	t.figures = append(t.figures, figure{name, value})
	t.log(name + ": " + value)
}

func (t *trial) goal(what string, value, atMost float64) {
	t.goals = append(t.goals, report.Goal(what, value, atMost))
}

// Run measures the rows, and writes a Markdown table for each to out. If the other build or etcd does not survive
// a situation, that is a result and not an error.
func Run(ctx context.Context, o Options, out, progress io.Writer) error {
	var failures []error
	for _, r := range rows {
		if len(o.Rows) > 0 && !slices.Contains(o.Rows, r.name) {
			continue
		}
		trials, err := r.run(ctx, o, progress)
		_, printErr := fmt.Fprintf(out, "\n%s\n\n%s", r.title, describe(trials))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		failures = append(failures, err, printErr)
	}
	return errors.Join(failures...)
}

// run measures a row with each system. The first trial in the result is this build's. Only that
// trial's error is returned; the other systems' errors appear in their trials' notes.
func (r row) run(ctx context.Context, o Options, progress io.Writer) ([]*trial, error) {
	var etcdFailover time.Duration
	try := func(column, programs string, measure func(*trial, context.Context) error) (*trial, error) {
		begun := time.Now()
		t := &trial{options: o, sizes: fullSizes, column: column, programs: programs, etcdFailover: etcdFailover}
		if o.Small {
			t.sizes = smallSizes
		}
		t.log = func(step string) {
			_, _ = fmt.Fprintf(progress, "%s, %s, %.0f s: %s\n", r.name, column, time.Since(begun).Seconds(), step)
		}
		err := measure(t, ctx)
		if err != nil {
			t.notes = append(t.notes, fmt.Sprintf("did not finish: %.300s", err))
			err = fmt.Errorf("%s: %w", r.name, err)
		}
		return t, err
	}
	var others []*trial
	if o.Against != "" {
		other, _ := try("other build", o.Against, r.measure) // the error is recorded in the trial's notes
		others = append(others, other)
	}
	if r.etcd != nil {
		etcd, _ := try("etcd", "", r.etcd) // the error is recorded in the trial's notes
		others, etcdFailover = append(others, etcd), etcd.etcdFailover
	}
	own, err := try("rc", o.Programs, r.measure)
	return append([]*trial{own}, others...), err
}

// describe returns a table with a column for each trial, their notes, and the goals of the first.
func describe(trials []*trial) string {
	table := [][]string{{"measurement"}}
	var lines []string
	for column, t := range trials {
		table[0] = append(table[0], t.column)
		for _, f := range t.figures {
			at := slices.IndexFunc(table, func(cells []string) bool { return cells[0] == f.name })
			if at < 0 {
				at = len(table)
				table = append(table, append([]string{f.name}, make([]string, len(trials))...))
			}
			table[at][1+column] = f.value
		}
		for _, note := range t.notes {
			lines = append(lines, t.column+": "+strings.ReplaceAll(note, "\n", "; "))
		}
	}
	text := report.Markdown(table) + "\n"
	for _, line := range append(lines, trials[0].goals...) {
		text += "- " + line + "\n"
	}
	return text
}
