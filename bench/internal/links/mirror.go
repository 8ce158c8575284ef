package links

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/bench/internal/report"
	"rcd/internal/testing/sandbox"
)

const (
	// mirrorGoal limits the duration of a run with --mirror after idle time, as a multiple of one without.
	mirrorGoal = 1.2
	// fastMbit is the rate of the hosts' and the client's links.
	fastMbit = 1000
)

// MirrorOptions configure RunMirror.
type MirrorOptions struct {
	Programs string // directory of rc and rcd
	Mbit     int    // rate of each controller's link, per second
	MB       int    // size of each run's results
	Runs     int    // measured runs for each row
}

// runCost is the mean duration of rc run, and the mean traffic during that time in MB.
type runCost struct{ seconds, leaderSent, leaderReceived, clientSent float64 }

// RunMirror compares --mirror with --sync . --fetch, and writes a Markdown table and the goal to out.
// It fails if the client uploads results. It must run in sandbox.Isolate.
func RunMirror(ctx context.Context, o MirrorOptions, out io.Writer) (err error) {
	if !sandbox.Isolated() {
		return errors.New("the links need network namespaces; run the command as root")
	}
	if min(o.Mbit, o.MB, o.Runs) < 1 {
		return errors.New("the rate, size and number of runs must be at least 1")
	}
	site, err := sandbox.NewSite("mirror")
	if err != nil {
		return err
	}
	b := &bench{cluster: newCluster(site, o.Programs, 3)}
	err = b.start(ctx, fastMbit)
	for _, id := range b.voters {
		err = errors.Join(err, b.limit(ctx, id, o.Mbit))
	}
	if err != nil {
		return site.Abort(err)
	}
	defer func() { err = errors.Join(err, site.Close()) }()

	table := [][]string{{"runs", "flags", "duration (s)", "ratio", "leader sent (MB)", "leader received (MB)", "client sent (MB)"}}
	var goal string
	var uploaded error
	for _, pace := range []struct {
		title string
		idle  bool
	}{{"with idle time", true}, {"back to back", false}} {
		var baseline float64
		for i, flags := range []string{"--sync . --fetch", "--mirror"} {
			cost, err := b.measureRuns(ctx, o, flags, pace.idle)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", flags, pace.title, err)
			}
			if i == 0 {
				baseline = cost.seconds
			}
			ratio := cost.seconds / baseline
			table = append(table, []string{
				pace.title, "`" + flags + "`", report.Number(cost.seconds), fmt.Sprintf("%.2f", ratio),
				report.Number(cost.leaderSent), report.Number(cost.leaderReceived), report.Number(cost.clientSent),
			})
			if pace.idle && i > 0 {
				goal = report.Goal("the ratio with idle time", ratio, mirrorGoal)
			}
			if overhead := 0.2 + 0.03*float64(o.MB); cost.clientSent > overhead { // requests and TCP acknowledgments
				uploaded = errors.Join(uploaded, fmt.Errorf("%s, %s: the client sent %.1f MB, want at most %.1f", flags, pace.title, cost.clientSent, overhead))
			}
		}
	}
	_, err = fmt.Fprintf(out, "%s\nMeans of %d runs with %d MB of results, and controller links of %d Mbit/s.\n%s\n", report.Markdown(table), o.Runs, o.MB, o.Mbit, goal)
	return errors.Join(err, uploaded)
}

// measureRuns repeats a job that replaces a git-ignored file in a new project.
func (b *bench) measureRuns(ctx context.Context, o MirrorOptions, flags string, idle bool) (mean runCost, err error) {
	followers, err := b.followers(ctx)
	if err != nil {
		return mean, err
	}
	leader := b.voters[slices.IndexFunc(b.voters, func(id string) bool { return !slices.Contains(followers, id) })]
	if err := b.shell(ctx, "rm -rf project; git init -q project; echo model >project/.gitignore"); err != nil {
		return mean, err
	}
	script := fmt.Sprintf(`cd project; "$0" run %s -d %s:gpu0 -- sh -c 'head -c %d /dev/urandom >model'`, flags, hosts[0], o.MB*1e6)
	for run := range 1 + o.Runs {
		if idle || run == 0 {
			if err := b.awaitIdle(ctx); err != nil {
				return mean, err
			}
		}
		before, beforeErr := b.traffic()
		begun := time.Now()
		_, runErr := b.site.Run(ctx, on(client, "sh", "-ec", script, filepath.Join(b.programs, "rc"))...)
		took := time.Since(begun)
		after, afterErr := b.traffic()
		_, fetchErr := os.Stat(b.site.Path("project/model"))
		if err := errors.Join(beforeErr, runErr, afterErr, fetchErr); err != nil {
			return mean, err
		}
		if run == 0 { // it had no earlier results to submit
			continue
		}
		runs := float64(o.Runs)
		mean.seconds += took.Seconds() / runs
		mean.leaderSent += float64(after.sent[leader]-before.sent[leader]) / 1e6 / runs
		mean.leaderReceived += float64(after.received[leader]-before.received[leader]) / 1e6 / runs
		mean.clientSent += float64(after.sent[client]-before.sent[client]) / 1e6 / runs
	}
	return mean, nil
}

// awaitIdle waits until background replication has finished. That pauses between objects, so the
// links must be quiet for longer than awaitQuiet requires.
func (c *cluster) awaitIdle(ctx context.Context) error { return c.awaitQuietFor(ctx, time.Second) }
