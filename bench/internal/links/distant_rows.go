package links

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/internal/testing/sandbox"
	"rcd/wire"
)

// sampler measures one run. Runs are numbered from 0.
type sampler func(ctx context.Context, run int) (time.Duration, error)

// preparation sets up a row for one tool, while the link has no delay.
type preparation func(*laptop, context.Context) (sampler, error)

// pace says how a row is repeated.
type pace int

const (
	inTurns     pace = iota
	once             // a run takes too long to repeat
	overlapping      // runs mostly wait, so each starts shortly after the previous one
)

type distantRow struct {
	key, title       string
	files, fileBytes int
	loss             float64
	mbit             int
	pace             pace
	rc, rsync        preparation // rsync may be nil
	goal             float64     // limits rc's time, as a multiple of rsync's; 0: none
}

var distantRows = []distantRow{
	{
		key: "host", title: "64 MB from a host", files: 1, fileBytes: 64e6,
		rc: (*laptop).fromHost, rsync: (*laptop).withRsync, goal: 1 / 1.5,
	},
	{
		key: "volume", title: "64 MB from a volume", files: 1, fileBytes: 64e6,
		rc: (*laptop).fromVolume, rsync: (*laptop).withRsync, goal: 1 / 1.5,
	},
	{
		key: "files", title: "1,600 stored files of 20 kB", files: 1600, fileBytes: 20e3,
		rc: (*laptop).fromControllers, rsync: (*laptop).withRsync,
	},
	{key: "stored", title: "One stored file of 64 MB", files: 1, fileBytes: 64e6, rc: (*laptop).fromControllers},
	{
		key: "end", title: "From the end of a one-minute job to its results", files: 3, fileBytes: 20e3, pace: overlapping,
		rc: (*laptop).afterJob, rsync: (*laptop).afterSSH,
	},
	{key: "large", title: "1 GB from a host, one run", files: 1, fileBytes: 1e9, pace: once, rc: (*laptop).fromHost, rsync: (*laptop).withRsync},
	// At this loss rate and round trip, one CUBIC connection carries only about 0.3 MB/s.
	{key: "loss", title: "2 MB from a host, 1% packet loss", files: 1, fileBytes: 2e6, loss: 0.01, rc: (*laptop).fromHost, rsync: (*laptop).withRsync},
	{key: "slow", title: "3 MB from a host, 10 Mbit/s", files: 1, fileBytes: 3e6, mbit: 10, rc: (*laptop).fromHost, rsync: (*laptop).withRsync},
	{key: "slowfiles", title: "150 stored files of 20 kB, 10 Mbit/s", files: 150, fileBytes: 20e3, mbit: 10, rc: (*laptop).fromControllers},
	{key: "short", title: "Short job with an output volume", files: 3, fileBytes: 20e3, rc: (*laptop).shortJob},
	{key: "sync", title: "`rc run --sync . -- true`, files unchanged", files: 3, fileBytes: 20e3, rc: (*laptop).unchangedSync},
	{key: "logs", title: "`rc logs last`", rc: (*laptop).lastLogs},
}

// DistantRows returns the names for DistantOptions.Rows.
func DistantRows() (keys []string) {
	for _, r := range distantRows {
		keys = append(keys, r.key)
	}
	return keys
}

// CheckDistantRows returns an error if any name is not a known row.
func CheckDistantRows(keys []string) error {
	for _, key := range keys {
		if !slices.Contains(DistantRows(), key) {
			return fmt.Errorf("no row is named %q; choose from %s", key, strings.Join(DistantRows(), ", "))
		}
	}
	return nil
}

// laptop runs one tool's commands for one row.
type laptop struct {
	*distant
	site  *sandbox.Site
	host  string // runs the tool's jobs
	dir   string // contains the working directories
	data  string // the directory that must arrive; all machines can read it
	bytes int64  // in data
}

// project is the working directory of rows that need only one.
const project = "project"

// sh runs a script in a working directory, which it creates. $DATA is the row's data.
func (l *laptop) sh(ctx context.Context, dir, script string) (stdout string, took time.Duration, err error) {
	dir = filepath.Join(l.dir, dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", 0, err
	}
	begun := time.Now()
	stdout, err = l.site.Run(ctx, on(client, "sh", "-ec", `cd "$0"; DATA=$1; `+script, dir, l.data)...)
	return strings.TrimSpace(stdout), time.Since(begun), err
}

// verify compares a downloaded directory with the data.
func (l *laptop) verify(ctx context.Context, got string) error {
	if _, err := l.site.Run(ctx, "sh", "-c", `diff -rq "$0" "$1" >&2`, l.data, filepath.Join(l.dir, got)); err != nil {
		return fmt.Errorf("the download is wrong: %w", err)
	}
	return nil
}

// download runs and times a script in dir. The script must download the row's data to the relative
// path got. download fails unless all data crossed the link and came from the expected source: the
// host if fromHost is set, and otherwise the controllers.
func (l *laptop) download(ctx context.Context, dir, script, got string, fromHost bool) (time.Duration, error) {
	network := &l.cluster
	before, beforeErr := network.traffic()
	_, took, err := l.sh(ctx, dir, script)
	after, afterErr := network.traffic()
	if err := errors.Join(beforeErr, err, afterErr); err != nil {
		return 0, err
	}
	received, hostSent := after.received[client]-before.received[client], after.sent[l.host]-before.sent[l.host]
	switch {
	case received < l.bytes:
		return 0, fmt.Errorf("the laptop received %d bytes, want at least %d", received, l.bytes)
	case fromHost && hostSent < l.bytes:
		return 0, fmt.Errorf("the host sent %d bytes, want at least %d", hostSent, l.bytes)
	case !fromHost && hostSent > l.bytes/10:
		return 0, fmt.Errorf("the host sent %d bytes, want the files to come from the controllers", hostSent)
	}
	return took, l.verify(ctx, filepath.Join(dir, got))
}

// downloads returns a sampler that runs a script in a new directory each time.
func (l *laptop) downloads(script, got string, fromHost bool) sampler {
	return func(ctx context.Context, run int) (time.Duration, error) {
		dir := strconv.Itoa(run)
		took, err := l.download(ctx, dir, script, got, fromHost)
		return took, errors.Join(err, os.RemoveAll(filepath.Join(l.dir, dir)))
	}
}

// finishJob runs a script that prints the ID of a new job, and waits for that job.
func (l *laptop) finishJob(ctx context.Context, script string) (id string, err error) {
	id, _, err = l.sh(ctx, project, "id=$("+script+`); "$RC" wait $id >&2; echo $id`)
	return id, err
}

func (l *laptop) withRsync(context.Context) (sampler, error) {
	return l.downloads(`rsync -a "$REMOTE:$DATA/" out`, "out", true), nil
}

func (l *laptop) fromHost(ctx context.Context) (sampler, error) {
	id, err := l.finishJob(ctx, `touch code; "$RC" run --detach --sync . --no-results -- cp -r "$DATA" out`)
	return l.downloads(`"$RC" cp `+id+`:out .`, "out", true), err
}

func (l *laptop) addVolume(ctx context.Context) error {
	_, _, err := l.sh(ctx, project, `git init -q; echo 'defaults: {mirror: true}' >.rc.yaml; "$RC" volume add out --outputs --on `+l.host)
	return err
}

// fromVolume measures downloads from a volume. A volume belongs to one checkout, so the runs cannot
// each use a new directory. Instead, each run fetches a different subdirectory.
func (l *laptop) fromVolume(ctx context.Context) (sampler, error) {
	if err := l.addVolume(ctx); err != nil {
		return nil, err
	}
	var copies []string
	for run := range l.Runs {
		copies = append(copies, fmt.Sprintf(`cp -r "$0" out/%d`, run))
	}
	id, err := l.finishJob(ctx, `"$RC" run --detach -- sh -ec '`+strings.Join(copies, "; ")+`' "$DATA"`)
	return func(ctx context.Context, run int) (time.Duration, error) {
		got := fmt.Sprint("out/", run)
		return l.download(ctx, project, `"$RC" fetch `+id+" "+got, got, true)
	}, err
}

// fromControllers measures downloads of results that the controllers store. It submits the job with
// a different $HOME, so that rc fetch does not know the job's project and downloads to a new
// directory in each run.
func (l *laptop) fromControllers(ctx context.Context) (sampler, error) {
	id, err := l.finishJob(ctx, `HOME=$PWD "$RC" run --detach --results out -- cp -r "$DATA" out`)
	if err != nil {
		return nil, err
	}
	err = sandbox.Until(ctx, "the stored results", func(ctx context.Context) error {
		out, _, err := l.sh(ctx, project, `"$RC" describe -o json `+id)
		var view wire.JobView
		if err = errors.Join(err, json.Unmarshal([]byte(out), &view)); err != nil {
			return err
		}
		if version := view.Job.Work.StoredVersion(); version == nil || !version.Complete {
			return errors.New(out)
		}
		return nil
	})
	// The last controller may still be receiving its copy.
	return l.downloads(`"$RC" fetch `+id, id+"/out", false), errors.Join(err, l.cluster.awaitIdle(ctx))
}

// jobSeconds is the duration of the job in the row "end".
func (l *laptop) jobSeconds() int {
	if l.Small {
		return 1
	}
	return 60
}

// sinceJobEnd returns a sampler that measures the time from the end of a job until script returns.
// The script must print the job's end time in Unix nanoseconds, and download the data to out.
func (l *laptop) sinceJobEnd(script string) sampler {
	return func(ctx context.Context, run int) (time.Duration, error) {
		dir := strconv.Itoa(run)
		out, _, err := l.sh(ctx, dir, script)
		returned := time.Now()
		if err != nil {
			return 0, err
		}
		ended, err := strconv.ParseInt(out, 10, 64)
		return returned.Sub(time.Unix(0, ended)), errors.Join(err, l.verify(ctx, filepath.Join(dir, "out")))
	}
}

func (l *laptop) afterJob(context.Context) (sampler, error) {
	return l.sinceJobEnd(fmt.Sprintf(
		`git init -q; touch code; "$RC" run --mirror -- sh -ec 'sleep %d; cp -r "$0" out; date +%%s%%N' "$DATA"`, l.jobSeconds())), nil
}

func (l *laptop) afterSSH(context.Context) (sampler, error) {
	return l.sinceJobEnd(fmt.Sprintf(`$RSYNC_RSH $REMOTE 'sleep %d; date +%%s%%N'; rsync -a "$REMOTE:$DATA/" out`, l.jobSeconds())), nil
}

func (l *laptop) shortJob(ctx context.Context) (sampler, error) {
	if err := l.addVolume(ctx); err != nil {
		return nil, err
	}
	_, _, err := l.sh(ctx, project, `"$RC" run -- true`) // uploads the project
	return func(ctx context.Context, run int) (time.Duration, error) {
		got := fmt.Sprint("out/", run)
		return l.download(ctx, project, `"$RC" run -- cp -r "$DATA" `+got, got, true)
	}, err
}

func (l *laptop) unchangedSync(ctx context.Context) (sampler, error) {
	const script = `"$RC" run --sync . -- true`
	_, _, err := l.sh(ctx, project, `cp -r "$DATA" src; `+script)
	return func(ctx context.Context, _ int) (time.Duration, error) {
		_, took, err := l.sh(ctx, project, script)
		return took, err
	}, err
}

func (l *laptop) lastLogs(ctx context.Context) (sampler, error) {
	const line = "finished"
	_, _, err := l.sh(ctx, project, `"$RC" run -- sh -c 'echo `+line+`'`)
	return func(ctx context.Context, _ int) (time.Duration, error) {
		out, took, err := l.sh(ctx, project, `"$RC" logs last`)
		if err == nil && out != line {
			err = fmt.Errorf("the log is %q, want %q", out, line)
		}
		return took, err
	}, err
}
