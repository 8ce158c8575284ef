package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/cmd/rc/internal/term"
	"rcd/filecopy"
	"rcd/model"
)

type cpCmd struct {
	Source      string        `arg:"" name:"src" help:"Source: a local path, or JOB:PATH or HOST:NAME:PATH on a device host."`
	Destination string        `arg:"" name:"dst" help:"Destination: a directory to copy into, or the new name."`
	As          string        `placeholder:"NAME" help:"Submitter name, instead of RC_SUBMITTER."`
	Timeout     time.Duration `placeholder:"D" help:"Fail if no data is transferred for this time (5m); the total time has no limit."`
	Quiet       bool          `short:"q" help:"Do not print the progress."`
	// OutsideLinks is for scripts of a version that refused such links without it.
	OutsideLinks bool   `help:"Copy links that lead out of a directory; rc also does this without the flag."`
	Output       string `short:"o" default:"text" enum:"text,table,wide,json,jsonl,yaml,name" help:"Output format: text; json for one final object instead of messages; jsonl or yaml for a summary; name for the destination."`
}

// Help is shown by rc cp --help.
func (cpCmd) Help() string {
	return `Copies a file or a directory to or from a device host. Exactly one path is on the host:

- JOB:PATH: a relative path starts in the working directory of your job. It can have ended.
- HOST:NAME:PATH: a relative path starts in the home directory of the jobs on this device.

The copy needs no device, and works while other jobs use it. It runs as the user of the jobs.

If the destination is an existing directory or ends with /, the source is copied into it. Otherwise the destination is the new name. If the source ends with / or is ".", its contents are copied.

Files appear when they are complete, and only what differs is sent. If a copy is interrupted, run the same command again to continue it. Permissions, times and links in directories are preserved, owners are not.

Examples:

    rc cp j-12:results .
    rc cp train.py j-12:
    rc cp model.bin box:gpu0:/data/
    rc cp src/ box:gpu0:work/src
    rc cp -o json box:gpu0:/data/run-7 results`
}

// remotePath is a path on a device host.
type remotePath struct{ device, job, path string }

// parseRemote parses JOB:PATH and HOST:NAME:PATH. What stands before the last colon before the first
// slash is the ID of a job or device.
func parseRemote(arg string) (remotePath, bool) {
	head, _, _ := strings.Cut(arg, "/")
	i := strings.LastIndexByte(head, ':')
	if i < 0 {
		return remotePath{}, false
	}
	id, path := arg[:i], arg[i+1:]
	if _, ok := model.ParseJobID(id); ok {
		return remotePath{job: id, path: path}, true
	}
	if host, _ := model.SplitDeviceID(id); host == "" {
		return remotePath{}, false
	}
	return remotePath{device: id, path: path}, true
}

func (v *cpCmd) Run(a *app) error {
	refuse := func(text string) error { return &failure.Usage{Text: text, Verb: "cp"} }
	from, fromHost := parseRemote(v.Source)
	to, toHost := parseRemote(v.Destination)
	switch {
	case fromHost == toHost:
		return refuse("exactly one path must be on a device host: JOB:PATH or HOST:NAME:PATH (write ./ before a local path with colons)")
	case v.Source == "" || v.Destination == "":
		return refuse("the path is empty")
	case v.Timeout < 0 || v.Timeout > 0 && v.Timeout < time.Second:
		return refuse("--timeout must be at least 1s")
	}
	// Before the client, which prints its notices through the meter.
	show := newMeter(a, v.Quiet || a.outcome != nil)
	defer show.close()
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	submitter, err := a.conf.Owner(a.ctx, c, human.FirstOf(v.As, a.conf.Submitter))
	if err != nil {
		return err
	}
	remote := from
	o := client.CopyOptions{Submitter: submitter, Push: toHost, From: from.path, To: v.Destination}
	if toHost {
		remote, o.From, o.To = to, v.Source, to.path
		if _, err := os.Stat(v.Source); errors.Is(err, fs.ErrNotExist) {
			return failure.NotFound("no such file or directory: " + v.Source)
		}
	}
	o.DeviceID, o.JobID = remote.device, remote.job
	o.Silence, o.Progress, o.Note = v.Timeout, show.update, func(line string) { a.logf("%s", line) }
	begun := time.Now()
	id, result, err := c.Copy(a.ctx, o)
	took := time.Since(begun)
	show.close()
	if err != nil {
		return copyFailed(a, err)
	}
	summary := failure.CopySummary{JobID: id, DeviceID: o.DeviceID, Destination: result.Path, Bytes: result.Bytes,
		ResumedFrom: max(result.Bytes-result.Sent, 0), Seconds: took.Seconds()}
	local := result.Path
	if toHost {
		local = v.Source
		result.Path = human.FirstOf(remote.device, remote.job) + ":" + result.Path
	}
	if table.IsData(v.Output) && v.Output != table.FormatName {
		summary.SHA256 = filecopy.Checksum(a.ctx, local)
	}
	if a.outcome != nil {
		a.outcome.copySummary = &summary
		a.outcome.copy = &failure.Copied{Destination: result.Path, Files: result.Files, Bytes: result.Bytes, Sent: result.Sent, Unread: result.Unread, Seconds: took.Seconds()}
	}
	if !v.Quiet {
		a.logf("copied to %s: %s", human.Clean(result.Path), describe.CopiedText(result, took))
	}
	if result.Unread > 0 {
		return fmt.Errorf("%d files or directories could not be copied", result.Unread)
	}
	if a.outcome != nil {
		return nil
	}
	return format{v.Output}.show(a.stdout, summary, summary.Destination, func() error { return nil })
}

// copyFailed reports a failed copy, and how to continue it.
func copyFailed(a *app, err error) error {
	var begun *client.CopyError
	next := ""
	if errors.As(err, &begun) {
		next = "To continue the copy, run the same command again"
		if begun.Running {
			next = fmt.Sprintf("Job %s may still be running. Stop: rc kill %[1]s", begun.JobID)
		}
	}
	switch {
	case a.interrupted() && begun == nil:
		return a.endInterrupted("interrupted; nothing was copied", "")
	case a.interrupted():
		return a.endInterrupted("interrupted", next)
	case errors.Is(err, filecopy.ErrSilent):
		a.report(failure.Result{Code: failure.CodeDeadline, Message: err.Error(), Hint: next})
		return failure.Exit(failure.ExitDeadline)
	case errors.Is(err, filecopy.ErrNotFound):
		return failure.NotFound(err.Error())
	case begun != nil && filecopy.IsDisconnect(err):
		a.logf("%s", next)
	}
	return err
}

const (
	// meterPace is the interval between updates of the progress line on a
	// terminal, meterLines the interval between lines elsewhere.
	meterPace  = 200 * time.Millisecond
	meterLines = 5 * time.Second
)

// meter prints the progress of a copy: on a terminal in one line that it updates,
// elsewhere in new lines. Until close it replaces the stderr of the app, so that
// other messages do not mix with the progress line.
type meter struct {
	app      *app
	stderr   io.Writer
	terminal bool
	quiet    bool

	mu     sync.Mutex // guards the fields below
	closed bool
	shown  bool      // the progress line is on the terminal
	last   time.Time // of the last line or update
	step   filecopy.Step
	begun  time.Time // start of the transfer
}

func newMeter(a *app, quiet bool) *meter {
	m := &meter{app: a, stderr: a.stderr, quiet: quiet, last: time.Now(), terminal: term.IsTerminal(int(os.Stderr.Fd()))}
	a.stderr = m
	return m
}

// close removes the progress line and restores stderr. It can be called again.
func (m *meter) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clear()
	m.closed = true
	m.app.stderr = m.stderr
}

// clear removes the progress line. The caller holds mu.
func (m *meter) clear() {
	if m.shown {
		fmt.Fprint(m.stderr, "\r\x1b[K")
		m.shown = false
	}
}

// Write writes complete lines to stderr.
func (m *meter) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clear()
	return m.stderr.Write(p)
}

// update prints the progress, unless the last line is too recent.
func (m *meter) update(p filecopy.Progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.quiet {
		return
	}
	now := time.Now()
	changed := m.step != p.Step
	if changed {
		m.begun = now
	}
	m.step = p.Step
	pace := meterLines
	if m.terminal {
		pace = meterPace
	}
	if now.Sub(m.last) < pace && !(changed && m.terminal) {
		return
	}
	m.last = now
	line := meterLine(p, now.Sub(m.begun))
	if m.terminal {
		fmt.Fprintf(m.stderr, "\r\x1b[K%s", line)
		m.shown = true
		return
	}
	fmt.Fprintf(m.stderr, "rc: %s\n", line)
}

// meterLine returns the progress as one line: "copying 12.0 MB of 40.0 MB (30%),
// 8.1 MB/s, 3s left".
func meterLine(p filecopy.Progress, took time.Duration) string {
	line := fmt.Sprintf("%s %s", p.Step, human.BytesText(p.Done))
	if p.Total > 0 && p.Total >= p.Done {
		line += fmt.Sprintf(" of %s (%d%%)", human.BytesText(p.Total), p.Done*100/p.Total)
	}
	if took <= 0 || p.Sent <= 0 {
		return line
	}
	rate := float64(p.Sent) / took.Seconds()
	left := time.Duration(float64(p.Total-p.Done) / rate * float64(time.Second))
	return line + fmt.Sprintf(", %s/s, %s left", human.BytesText(int64(rate)), human.Duration(max(left, 0)))
}
