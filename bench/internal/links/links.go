package links

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"rcd/bench/internal/report"
	"rcd/internal/testing/sandbox"
)

// The goals of a first --sync with healthy controllers, as multiples of the time of rc cp.
const (
	submitGoal = 1.3
	startGoal  = 2.5
	fiveAdd    = 0.2 // to both, with five controllers
)

// slowMbit is the rate of the slow follower's link in the row "behind".
const slowMbit = 10

// Options configure Run.
type Options struct {
	Programs    string   // directory of rc and rcd
	Controllers int      // 3 or 5
	Mbit        int      // rate of each link, per second
	MB          int      // size of the file
	Rows        []string // of Rows; nil: all
}

// row is one situation in which files are stored.
type row struct {
	key, title string
	hasGoals   bool
	measure    func(*bench, context.Context) (times, error)
}

// times count from the start of the command. start is 0 if no job starts.
type times struct{ stored, start time.Duration }

var rows = []row{
	{"sync", "first `--sync`, the slowest of three hosts", true, (*bench).syncToEachHost},
	{"all", "first `--sync` for all three hosts at once", false, (*bench).syncToAllHosts},
	{"behind", "first `--sync`, the slowest of three hosts, one follower at 10 Mbit/s", false, (*bench).syncBehindEachSlowFollower},
	{"save", "`rc save`", true, (*bench).save},
	{"slow", "first `--sync`, the receiving follower slowed to a tenth", false, (*bench).syncBesideSlowFollower},
	{"frozen", "first `--sync`, the receiving follower frozen", false, (*bench).syncBesideFrozenFollower},
}

// Rows returns the names for Options.Rows.
func Rows() (keys []string) {
	for _, r := range rows {
		keys = append(keys, r.key)
	}
	return keys
}

type bench struct {
	cluster
	Options
	progress io.Writer
	copyTime time.Duration // of rc cp
}

// Run writes a Markdown table and the goals to out. It must run in sandbox.Isolate.
func Run(ctx context.Context, o Options, out, progress io.Writer) (err error) {
	if !sandbox.Isolated() {
		return errors.New("the links need network namespaces; run the command as root")
	}
	for _, key := range o.Rows {
		if !slices.Contains(Rows(), key) {
			return fmt.Errorf("there is no row %q; choose from %q", key, Rows())
		}
	}
	if o.Controllers != 3 && o.Controllers != 5 {
		return errors.New("choose 3 or 5 controllers")
	}
	site, err := sandbox.NewSite("links")
	if err != nil {
		return err
	}
	b := &bench{cluster: newCluster(site, o.Programs, o.Controllers), Options: o, progress: progress}
	if err := b.start(ctx, o.Mbit); err != nil {
		return site.Abort(err)
	}
	defer func() { err = errors.Join(err, site.Close()) }()
	if b.copyTime, err = b.copyToHost(ctx); err != nil {
		return err
	}
	table := [][]string{{"command", "until a majority has the files", "until the job starts"}}
	var goals []string
	add := fiveAdd * float64(o.Controllers/5)
	for _, r := range rows {
		if o.Rows != nil && !slices.Contains(o.Rows, r.key) {
			continue
		}
		_, _ = fmt.Fprintln(progress, "measuring", r.key)
		took, err := r.measure(b, ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", r.key, err)
		}
		table = append(table, []string{r.title, b.cell(took.stored), b.cell(took.start)})
		if r.hasGoals {
			goals = append(goals, report.Goal("storage in the row "+r.key, b.ratio(took.stored), submitGoal+add))
		}
		if r.hasGoals && took.start > 0 {
			goals = append(goals, report.Goal("job start in the row "+r.key, b.ratio(took.start), startGoal+add))
		}
		if r.key == "behind" {
			// The goal is half the time that the file needs to cross the slow link, so a job start
			// that waits for the slow follower cannot meet it.
			half := float64(o.MB*8) / slowMbit / 2
			goals = append(goals, report.Goal("job start in seconds behind a slow follower", took.start.Seconds(), half))
		}
	}
	_, err = fmt.Fprintf(out, "\n%s\nThe figures are multiples of the %s s that rc cp needs for %d MB at %d Mbit/s.\n%s\n",
		report.Markdown(table), report.Number(b.copyTime.Seconds()), o.MB, o.Mbit, strings.Join(goals, "\n"))
	return err
}

func (b *bench) ratio(d time.Duration) float64 { return float64(d) / float64(b.copyTime) }

func (b *bench) cell(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return report.Number(b.ratio(d))
}

// newProject returns a directory with a file that no machine has, and that cannot be compressed.
func (b *bench) newProject() (string, error) {
	dir, data := b.site.Path("project"), make([]byte, b.MB*1e6)
	_, _ = rand.Read(data) // it never fails
	err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "model"), data, 0o644))
	syscall.Sync()
	return dir, err
}

// timed returns how long rc takes, and its stdout.
func (b *bench) timed(ctx context.Context, args ...string) (time.Duration, string, error) {
	begun := time.Now()
	out, err := b.rc(ctx, args...)
	return time.Since(begun), out, err
}

func (b *bench) copyToHost(ctx context.Context) (time.Duration, error) {
	dir, err := b.newProject()
	if err != nil {
		return 0, err
	}
	took, _, err := b.timed(ctx, "cp", dir, hosts[0]+":gpu0:"+b.site.Path("copy"))
	return took, err
}

// sync runs a job with a new project on a host.
func (b *bench) sync(ctx context.Context, host string) (t times, err error) {
	dir, err := b.newProject()
	if err != nil {
		return t, err
	}
	begun, job := time.Now(), ""
	if t.stored, job, err = b.timed(ctx, "run", "--detach", "--sync", dir, "-d", host+":gpu0", "--", "date", "+%s%N"); err != nil {
		return t, err
	}
	out, err := b.rc(ctx, "logs", "-f", job)
	if err != nil {
		return t, err
	}
	started, err := strconv.ParseInt(out, 10, 64)
	t.start = time.Unix(0, started).Sub(begun)
	return t, err
}

// awaitQuiet waits until the last machine has its copy, so that the next measurement has the links to itself.
func (b *bench) awaitQuiet(ctx context.Context) error {
	return b.awaitQuietFor(ctx, 300*time.Millisecond)
}

func (c *cluster) awaitQuietFor(ctx context.Context, window time.Duration) error {
	const quiet = 100_000 // bytes
	return sandbox.Until(ctx, "quiet links", func(context.Context) error {
		before, beforeErr := c.received()
		time.Sleep(window)
		now, err := c.received()
		if slices.ContainsFunc(machines, func(m string) bool { return now[m]-before[m] > quiet }) {
			return errors.New("a link is busy")
		}
		return errors.Join(beforeErr, err)
	})
}

// slowest calls measure for each machine, and returns the longest times.
func (b *bench) slowest(ctx context.Context, names []string, measure func(machine string) (times, error)) (most times, err error) {
	for _, name := range names {
		t, err := measure(name)
		if err = errors.Join(err, b.awaitQuiet(ctx)); err != nil {
			return most, err
		}
		_, _ = fmt.Fprintf(b.progress, "  %s: %s %s\n", name, b.cell(t.stored), b.cell(t.start))
		most = times{max(most.stored, t.stored), max(most.start, t.start)}
	}
	return most, nil
}

func (b *bench) syncToEachHost(ctx context.Context) (times, error) {
	return b.slowest(ctx, hosts, func(host string) (times, error) { return b.sync(ctx, host) })
}

func (b *bench) syncToAllHosts(ctx context.Context) (t times, err error) {
	dir, err := b.newProject()
	if err == nil {
		t.start, _, err = b.timed(ctx, "run", "--sync", dir, "--hosts", strconv.Itoa(len(hosts)), "--", "true")
	}
	return t, errors.Join(err, b.awaitQuiet(ctx))
}

// syncBehindEachSlowFollower slows a follower before the submit. The client or a host may prefer any of them.
func (b *bench) syncBehindEachSlowFollower(ctx context.Context) (times, error) {
	followers, err := b.followers(ctx)
	if err != nil {
		return times{}, err
	}
	return b.slowest(ctx, followers, func(follower string) (times, error) {
		return b.slowest(ctx, hosts, func(host string) (times, error) {
			limitErr := b.limit(ctx, follower, slowMbit)
			t, err := b.sync(ctx, host)
			return t, errors.Join(limitErr, err, b.limit(ctx, follower, b.Mbit))
		})
	})
}

func (b *bench) save(ctx context.Context) (times, error) {
	return b.slowest(ctx, hosts[:1], func(host string) (t times, err error) {
		script := fmt.Sprintf("head -c %d /dev/urandom > model; begun=$(date +%%s%%N); %s save >&2; echo $(($(date +%%s%%N) - begun))",
			b.MB*1e6, filepath.Join(b.programs, "rc"))
		out, err := b.rc(ctx, "run", "-d", host+":gpu0", "--results", "model", "--", "sh", "-ec", script)
		if err != nil {
			return t, err
		}
		took, err := strconv.ParseInt(out, 10, 64)
		return times{stored: time.Duration(took)}, err
	})
}

// received returns the bytes that each machine has received so far.
func (c *cluster) received() (map[string]int64, error) {
	t, err := c.traffic()
	return t.received, err
}

// traffic counts bytes by machine.
type traffic struct{ sent, received map[string]int64 }

// traffic reads the counters of the switch's ports. What a port sends, its machine receives.
func (c *cluster) traffic() (traffic, error) {
	text, err := os.ReadFile("/proc/self/net/dev")
	t := traffic{map[string]int64{}, map[string]int64{}}
	for line := range strings.Lines(string(text)) {
		const portReceived, portSent = 0, 8                            // columns
		name, counters, _ := strings.Cut(strings.TrimSpace(line), ":") // the heading has no colon
		if columns := strings.Fields(counters); len(columns) > portSent {
			t.sent[name], _ = strconv.ParseInt(columns[portReceived], 10, 64)
			t.received[name], _ = strconv.ParseInt(columns[portSent], 10, 64)
		}
	}
	return t, err
}

// submitBesideFault submits a new project. After a quarter of the upload, begin gets the follower that has received more.
func (b *bench) submitBesideFault(ctx context.Context, begin, end func(follower string) error) (t times, err error) {
	followers, followersErr := b.followers(ctx)
	dir, dirErr := b.newProject()
	before, err := b.received()
	if err = errors.Join(err, followersErr, dirErr); err != nil {
		return t, err
	}
	submitted := make(chan error, 1)
	go func() {
		var err error
		t.stored, _, err = b.timed(ctx, "run", "--detach", "--sync", dir, "-d", hosts[0]+":gpu0", "--", "true")
		submitted <- err
	}()
	time.Sleep(b.copyTime / 4)
	now, err := b.received()
	follower := slices.MaxFunc(followers, func(x, y string) int { return cmp.Compare(now[x]-before[x], now[y]-before[y]) })
	err = errors.Join(err, begin(follower), <-submitted, end(follower))
	return t, errors.Join(err, b.awaitQuiet(ctx))
}

func (b *bench) syncBesideSlowFollower(ctx context.Context) (times, error) {
	return b.submitBesideFault(ctx,
		func(follower string) error { return b.limit(ctx, follower, max(b.Mbit/10, 1)) },
		func(follower string) error { return b.limit(ctx, follower, b.Mbit) })
}

func (b *bench) syncBesideFrozenFollower(ctx context.Context) (times, error) {
	return b.submitBesideFault(ctx,
		func(follower string) error { return b.servers[follower].Signal(syscall.SIGSTOP) },
		func(follower string) error { return b.servers[follower].Signal(syscall.SIGCONT) })
}
