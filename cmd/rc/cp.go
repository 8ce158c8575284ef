package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/cp"
	"rcd/cmd/rc/internal/describe"
	"rcd/filecopy"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

type cpCmd struct {
	Paths        []string      `arg:"" name:"path" help:"Source paths followed by the destination. Remote paths are JOB:PATH, HOST:PATH or HOST:NAME:PATH. Use - as the destination for stdout."`
	Dereference  bool          `short:"L" help:"Follow symlinks and copy their targets."`
	NoClobber    bool          `help:"Never overwrite local files, and list those that differ. Downloads only."`
	Saved        bool          `help:"Copy the files stored by the job's last rc save."`
	As           string        `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	Timeout      time.Duration `placeholder:"D" help:"Fail if the transfer stalls for this long (default: 5m). Total time is unlimited."`
	Quiet        bool          `short:"q" help:"Hide transfer progress."`
	OutsideLinks bool          `help:"Allow symlinks that point outside the copied files, even if they break at the destination."`
	Output       string        `short:"o" default:"text" enum:"text,table,wide,json,jsonl,yaml,name" placeholder:"FORMAT" help:"Output format: text, json (one final object, no messages), jsonl or yaml (a summary), or name (the destination)."`
}

func (v *cpCmd) Run(a *app) error {
	if v.Timeout < 0 || v.Timeout > 0 && v.Timeout < time.Second {
		return &failure.Usage{Text: "--timeout must be at least 1s", Verb: "cp"}
	}
	prints := cp.IsStdout(v.Paths[len(v.Paths)-1])
	switch {
	case prints && a.outcome != nil:
		a.outcome.onStderr = true
	case prints && table.IsData(v.Output):
		return &failure.Usage{Text: "-o " + v.Output + " and the file would both be printed to stdout; use -o json, whose object goes to stderr", Verb: "cp"}
	}
	// Before the client, which prints its notices through the meter.
	show := newMeter(a, v.Quiet || a.outcome != nil || prints)
	defer show.close()
	connect := sync.OnceValues(a.client)
	devices := sync.OnceValues(func() ([]wire.DeviceView, error) {
		c, err := connect()
		if err != nil {
			return nil, err
		}
		return c.Devices(a.ctx)
	})
	paths, err := cp.NameDevices(v.Paths, devices)
	if err != nil {
		return err
	}
	note := func(m suggest.Message) {
		a.say(m)
		if a.outcome != nil { // the final object has only the last message
			a.outcome.warn(m)
		}
	}
	base := client.CopyOptions{Silence: v.Timeout, Note: func(line string) { note(suggest.Text(line)) }}
	base.Progress, base.FollowLinks = show.update, v.Dereference
	base.NoClobber = v.NoClobber
	if prints {
		base.Out = a.stdout
	}
	isDevice := func(id string) bool {
		all, _ := devices() // the copy reports the same error
		return slices.ContainsFunc(all, func(d wire.DeviceView) bool { return d.Device.ID == id })
	}
	copies, err := cp.PlanCopies(paths, base, isDevice)
	if err != nil {
		return err
	}
	c, err := connect()
	if err != nil {
		return err
	}
	defer c.Close()
	submitter, err := a.conf.Owner(a.ctx, c, human.FirstOf(v.As, a.conf.Submitter))
	if err != nil {
		return err
	}
	for i := range copies {
		copies[i].Submitter = submitter
	}
	copier := cp.Copier{Cluster: a.cluster(c), Downloads: &cp.Downloads{}, Advise: note}
	run := copier.Copy
	if v.Saved {
		run = copier.CopySaved
	}
	to, toHost := cp.ParseRemote(paths[len(paths)-1], isDevice)
	relayed := toHost && !copies[0].Push
	own := ""
	if relayed {
		run = copier.Relaying(run, to)
	} else {
		run = cp.WithoutPackageList(copier.KeepingEdits(run))
		own = cp.NewDirectoryOfJob(copies)
	}
	begun := time.Now()
	id, result, err := cp.RunCopies(a.ctx, run, copies)
	took := time.Since(begun)
	show.close()
	copier.SendReceipts(a.ctx)
	// Also after an error, because the command that continues the copy finds the directory.
	if own != "" && worktree.MarkFetched(own) == nil && !v.Quiet && a.outcome == nil {
		a.logf("--sync excludes %s, unless you rename it", own)
	}
	if out, ok := a.stdout.(*table.Output); ok && out.Failure() != nil {
		return out.Failure() // the end of the copy is only its consequence
	}
	if err != nil {
		return copyFailed(a, err)
	}
	if prints {
		result.Path = "-"
	}
	o := copies[len(copies)-1]
	summary := failure.CopySummary{JobID: id, DeviceID: o.DeviceID, Destination: result.Path, Bytes: result.Bytes,
		ResumedFrom: max(result.Bytes-result.Sent, 0), Seconds: took.Seconds()}
	local := result.Path
	if o.Push {
		local = o.From
	}
	if toHost {
		summary.DeviceID = to.Device
		result.Path = cmp.Or(to.Device, to.Job) + ":" + result.Path
	}
	if table.IsData(v.Output) && v.Output != table.FormatName && len(v.Paths) == 2 && !prints && !relayed {
		summary.SHA256 = filecopy.Checksum(a.ctx, local)
	}
	if a.outcome != nil {
		a.outcome.copySummary = &summary
		a.outcome.copy = &failure.Copied{Destination: result.Path, Files: result.Files, Bytes: result.Bytes, Sent: result.Sent, Unread: result.Unread, Seconds: took.Seconds()}
	}
	if !v.Quiet && !prints {
		shown := result.Path
		if namedHost := v.Paths[len(paths)-1] != paths[len(paths)-1]; namedHost {
			host, _, _ := strings.Cut(v.Paths[len(paths)-1], ":")
			shown = host + strings.TrimPrefix(shown, to.Device)
		}
		a.logf("copied to %s: %s", human.Clean(shown), describe.CopiedText(result, took))
	}
	warning, err := cp.CheckCopy(result, v.Paths, v.OutsideLinks)
	if !warning.IsZero() {
		a.say(warning.Within("warning: ", ""))
	}
	if err != nil || a.outcome != nil {
		return err
	}
	return format{v.Output}.show(a.stdout, summary, summary.Destination, func() error { return nil })
}

// copyFailed reports a failed copy, and how to continue it.
func copyFailed(a *app, err error) error {
	var begun *client.CopyError
	var next suggest.Message
	if errors.As(err, &begun) {
		next = suggest.Text("To continue the copy, run the same command again")
		if begun.Running {
			next = suggest.Text("Job " + begun.JobID + " may still be running").With(suggest.RC("Stop", "kill", begun.JobID))
		}
	}
	switch {
	case a.interrupted() && begun == nil:
		return a.endInterrupted("interrupted; nothing was copied")
	case a.interrupted():
		return a.endInterruptedWith("interrupted", next)
	case errors.Is(err, filecopy.ErrSilent):
		a.report(failure.Result{Code: failure.CodeDeadline, Message: suggest.Of(err), Hint: next})
		return failure.Exit(failure.ExitDeadline)
	case errors.Is(err, filecopy.ErrNotFile):
		return &failure.Usage{Text: "a source is a directory, and only files can be printed; name its files, or a directory as the destination", Verb: "cp"}
	case errors.Is(err, filecopy.ErrNotFound):
		return failure.Refusal(failure.ExitNotFound, wire.CodeNotFound, suggest.Of(err))
	case begun != nil && filecopy.IsDisconnect(err):
		a.say(next)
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
		term.EndRow(m.stderr)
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
