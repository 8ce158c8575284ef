package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/controller/api"
	"rcd/controller/api/audit"
	"rcd/controller/api/eventlog"
	"rcd/controller/offline"
	"rcd/fsm/command"
	"rcd/internal/text/typed"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

type logCmd struct {
	Dump   logDumpCmd   `cmd:"" help:"List a stopped controller's Raft log entries."`
	Replay logReplayCmd `cmd:"" help:"Replay a stopped controller's Raft log and show the effects."`
	Verify logVerifyCmd `cmd:"" help:"Check the data directory of a stopped controller."`
}

// logDir is the argument of all log commands.
type logDir struct {
	Dir    string `arg:"" type:"path" help:"Data directory of the controller, or a copy of it."`
	Output string `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format; json prints one object per line."`
}

// logFilter contains the flags that select entries.
type logFilter struct {
	Job    string `placeholder:"ID" help:"List only Raft commands about this job."`
	Device string `placeholder:"ID" help:"List only Raft commands about this device."`
	Host   string `placeholder:"HOST" help:"List only Raft commands about this host, its devices and their jobs."`
	Kind   string `placeholder:"KIND" help:"Filter by command kind, such as job.kill or job, or by operation: enqueue, schedule, allocate, sweep, auto-recover."`
	Since  string `placeholder:"INDEX|TIME" help:"Start at this log index, time or duration ago, e.g. 03:00 or 2h."`
	Until  string `placeholder:"INDEX|TIME" help:"Stop before this log index, time or duration ago."`
}

type logDumpCmd struct {
	logDir
	logFilter
}

// Help is shown by rcd log dump --help.
func (logDumpCmd) Help() string {
	return `Reads the Raft log without changing it. Environment variables and secrets are omitted.
For a running controller, use: rc raft log

Examples:
  rcd log dump /var/lib/rcd
  rcd log dump /var/lib/rcd --job j-41 -o json`
}

func (c *logDumpCmd) Run(s *session) error {
	if wire.KindNeedsEffects(c.Kind) {
		return fmt.Errorf("the kind %q is an effect, and the log contains only commands; use: rcd log replay", c.Kind)
	}
	return c.list(s, c.logFilter, func(d *inspect.Directory, print func(inspect.Entry, *eventlog.Log, *audit.Decisions) error) error {
		events, decisions := api.NewEventLog(), new(audit.Decisions)
		return offline.Entries(d, func(entry inspect.Entry) error { return print(entry, events, decisions) })
	})
}

type logReplayCmd struct {
	logDir
	logFilter
}

// Help is shown by rcd log replay --help.
func (logReplayCmd) Help() string {
	return `Replays the Raft log in memory from the oldest usable snapshot, and prints the changes
that each command made. Changes cannot be shown for entries older than that snapshot.
The newest entries may be uncommitted.

Examples:
  rcd log replay /var/lib/rcd
  rcd log replay /var/lib/rcd --device box:gpu0 --since 2h`
}

func (c *logReplayCmd) Run(s *session) error {
	return c.list(s, c.logFilter, func(d *inspect.Directory, print func(inspect.Entry, *eventlog.Log, *audit.Decisions) error) error {
		r, err := offline.NewReplica(d)
		if err != nil {
			return err
		}
		from := r.Machine.Index()
		err = r.Play(d, func(entry inspect.Entry, _ []command.Event) error { return print(entry, r.Events, r.Decisions) })
		fmt.Fprintf(s.stderr, "rcd: replayed index %d to %d; the digest of the lease table is %s\n", from, r.Machine.Index(), r.Machine.Digest())
		return err
	})
}

// list prints the selected entries that read passes to its callback.
func (c *logDir) list(s *session, flags logFilter, read func(*inspect.Directory, func(inspect.Entry, *eventlog.Log, *audit.Decisions) error) error) error {
	filter := api.LogFilter{Device: flags.Device, Host: flags.Host}
	sinceIndex, sinceText := indexOrTime(flags.Since, 0)
	untilIndex, untilText := indexOrTime(flags.Until, math.MaxUint64)
	since, until, err := typed.Period(sinceText, untilText, time.Now())
	filter.After = since
	if err = errors.Join(err, filter.ParseJob(flags.Job), filter.ParseKind(flags.Kind)); err != nil {
		return err
	}
	d, err := inspect.Open(c.Dir)
	if err != nil {
		return c.explain(err)
	}
	defer d.Close()
	cols := columns(s.stdout)
	return read(d, func(entry inspect.Entry, events *eventlog.Log, decisions *audit.Decisions) error {
		late := !until.IsZero() && !entry.Appended.Before(until)
		if entry.Index < sinceIndex || entry.Index >= untilIndex || late {
			return s.ctx.Err()
		}
		for _, line := range api.LogLines(entry, events, decisions, filter) {
			if err := c.print(s.stdout, line, cols); err != nil {
				return err
			}
		}
		return s.ctx.Err()
	})
}

// indexOrTime interprets the value of --since or --until as either a Raft log index or a time. For
// an index, timeText is "". Otherwise, it returns none and the unchanged value.
func indexOrTime(value string, none uint64) (index uint64, timeText string) {
	if index, err := strconv.ParseUint(value, 10, 64); err == nil {
		return index, ""
	}
	return none, value
}

// explain adds the next step to an error of inspect.Open.
func (c *logDir) explain(err error) error {
	switch {
	case errors.Is(err, inspect.ErrInUse):
		return fmt.Errorf("%w; stop the controller, or use: rc raft log", err)
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%s is not the data directory of a controller (%w); use the value of rcd serve --data", c.Dir, err)
	}
	return fmt.Errorf("%w; for all problems, see: rcd log verify %s", err, c.Dir)
}

// print prints a command, and below it what it changed.
func (c *logDir) print(w io.Writer, line wire.RaftEntry, cols int) error {
	if c.Output == "json" {
		return json.NewEncoder(w).Encode(line)
	}
	at, _, _ := strings.Cut(line.Time, ".")
	if line.Repeat {
		line.Summary = "repeat " + line.Summary
	}
	rows := [][2]string{{line.Kind, line.Summary}}
	if line.Decision != "" && line.Decision != wire.DecisionAccepted {
		rows = append(rows, [2]string{"decision", line.Decision})
	}
	for _, text := range line.Effects {
		rows = append(rows, [2]string{"effect", text})
	}
	for _, row := range rows {
		text := []rune(fmt.Sprintf("%-7d %-19s  %-14s  %s", line.Index, at, row[0], row[1]))
		if len(text) > cols {
			text = append(text[:cols-1], '…')
		}
		if _, err := fmt.Fprintln(w, strings.TrimRight(string(text), " ")); err != nil {
			return err
		}
	}
	return nil
}

// columns returns the width of a terminal. Other output is not limited.
func columns(w io.Writer) int {
	if file, ok := w.(*os.File); ok {
		if size, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ); err == nil && size.Col > 1 {
			return int(size.Col)
		}
	}
	return math.MaxInt
}

type logVerifyCmd struct{ logDir }

// Help is shown by rcd log verify --help.
func (logVerifyCmd) Help() string {
	return `Checks that every file is readable and that no Raft log entry is missing. Then replays
the log and compares the state digests with the snapshots and with the checkpoints that
the controllers agreed on. Nothing is changed. The exit code is 1 if a check fails.

Examples:
  rcd log verify /var/lib/rcd
  rcd log verify /var/lib/rcd -o json`
}

func (c *logVerifyCmd) Run(s *session) error {
	checks, err := offline.Verify(c.Dir)
	if err != nil {
		return c.explain(err)
	}
	wrong := 0
	for _, check := range checks {
		if !check.OK {
			wrong++
		}
		if c.Output == "json" {
			err = json.NewEncoder(s.stdout).Encode(check)
		} else {
			err = printCheck(s.stdout, check)
		}
		if err != nil {
			return err
		}
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %d checks failed", wrong, len(checks))
	}
	return nil
}

func printCheck(w io.Writer, check offline.Check) error {
	result := "ok     "
	if !check.OK {
		result = "FAILED "
	}
	text := fmt.Sprintf("%s%s\n       %s\n", result, check.File, check.Detail)
	if check.Next != "" {
		text += "       Next: " + check.Next + "\n"
	}
	_, err := io.WriteString(w, text)
	return err
}
