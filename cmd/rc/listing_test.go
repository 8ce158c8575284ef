package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/wire"
)

func TestASuspectDeviceShowsWhy(t *testing.T) {
	var list, about bytes.Buffer
	device := wire.Device{ID: "box:gpu0", State: "ready"}
	if err := describe.DeviceListing.Print(&list, table.FormatWide, []wire.DeviceView{{Device: device, Suspect: "3 jobs failed"}}, nil); err != nil {
		t.Fatal(err)
	}
	if err := describe.PrintDevice(&about, &wire.Describe{DeviceView: wire.DeviceView{Device: device, Suspect: "3 jobs failed"}}, time.Now(), false); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(list.String(), "free (may be faulty, or the programs may be: 3 jobs failed)") || !strings.Contains(about.String(), "may be faulty: 3 jobs failed") {
		t.Errorf("%s\n%s", &list, &about)
	}
}

// Tables mark truncated text. Other formats contain all of it.
func TestLongReasonIsTruncatedInTables(t *testing.T) {
	long := "not ended: 4711 (python \x1b[31m), " + strings.Repeat("4712 (python), ", 20)
	job := wire.Job{ID: "j-1", DeviceID: "box:gpu0", State: "killed", KillReason: long, Submitter: "ann", Command: []string{"train"}}
	device := wire.DeviceView{Device: wire.Device{ID: "box:gpu0", State: "unhealthy"}, QuarantineCategory: "fault", QuarantineReason: long,
		Holder: "ann", Reason: long, HeartbeatAgeSeconds: 300, Command: []string{"train"}}
	for name, print := range map[string]func(w *bytes.Buffer, output string) error{
		"jobs": func(w *bytes.Buffer, output string) error {
			return describe.JobListing(time.Now()).Print(w, output, []wire.Job{job}, nil)
		},
		"devices": func(w *bytes.Buffer, output string) error {
			return describe.DeviceListing.Print(w, output, []wire.DeviceView{device}, nil)
		},
	} {
		for _, output := range []string{table.FormatTable, table.FormatWide, table.FormatJSON} {
			var out bytes.Buffer
			if err := print(&out, output); err != nil {
				t.Fatal(err)
			}
			widest := 0
			for line := range strings.Lines(out.String()) {
				widest = max(widest, utf8.RuneCountInString(line))
			}
			all := strings.Contains(out.String(), "4712 (python), 4712 (python), 4712")
			if short := output == table.FormatTable; short && (all || widest > 160 || !strings.Contains(out.String(), "…") || !strings.Contains(out.String(), "train")) || !short && !all {
				t.Errorf("%s -o %s is %d wide:\n%s", name, output, widest, out.String())
			}
			if name == "devices" && output != table.FormatJSON && !strings.Contains(out.String(), "no contact 5m") {
				t.Errorf("the silence is cut off with the reason:\n%s", out.String())
			}
		}
	}
}

// Each read uses the index of the last response.
func TestWatchPrintsOnlyChanges(t *testing.T) {
	for output, want := range map[string]string{
		table.FormatTable: "a\n\nb\n\na\n",
		table.FormatWide:  "a\n\nb\n\na\n",
		table.FormatJSONL: "a\nb\na\n",
		table.FormatName:  "a\nb\na\n",
	} {
		t.Run(output, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			ctx, cancel := context.WithCancelCause(t.Context())
			a := &app{stdout: &stdout, stderr: &stderr, ctx: ctx, env: func(string) string { return "" }}
			texts := []string{"a", "a", "b", "a"}
			var asked []uint64
			err := watching{Watch: true}.show(a, output, func(since client.Since) (func(io.Writer) error, uint64, error) {
				asked = append(asked, since.Index)
				if len(asked) > len(texts) {
					cancel(job.ErrInterrupted)
					return nil, 0, ctx.Err()
				}
				text := texts[len(asked)-1]
				return func(w io.Writer) error { _, err := fmt.Fprintln(w, text); return err }, uint64(10 * len(asked)), nil
			})
			var code failure.Exit
			if !errors.As(err, &code) || code != failure.ExitInterrupted || !strings.Contains(stderr.String(), "stopped watching") {
				t.Errorf("error %v, stderr %q", err, stderr.String())
			}
			if stdout.String() != want || fmt.Sprint(asked) != "[0 10 20 30 40]" {
				t.Errorf("printed %q from %v, want %q", stdout.String(), asked, want)
			}
		})
	}
}

func TestListIsPrintedOnceWithoutWatch(t *testing.T) {
	var stdout bytes.Buffer
	a := &app{stdout: &stdout, ctx: t.Context()}
	err := watching{}.show(a, table.FormatTable, func(client.Since) (func(io.Writer) error, uint64, error) {
		return func(w io.Writer) error { _, err := io.WriteString(w, "a\n"); return err }, 7, nil
	})
	if err != nil || stdout.String() != "a\n" {
		t.Errorf("printed %q, %v", stdout.String(), err)
	}
}

// states are devices in all states, with long names and reasons.
var states = []wire.DeviceView{
	{Device: wire.Device{ID: "box:gpu0", State: "ready"}},
	{Device: wire.Device{ID: "gpu-node-17.cluster.example.org:gpu0", State: "busy"}, Holder: "ann@laptop", JobID: "j-1", ElapsedSeconds: 90000, Command: []string{"python", strings.Repeat("train", 20)}},
	{Device: wire.Device{ID: "far:gpu0", State: "unknown"}, HeartbeatAgeSeconds: 4000, NotDeclared: true, Drain: &wire.Drain{Reason: "new power supply"}},
	{Device: wire.Device{ID: "far:gpu1", State: "unhealthy"}, QuarantineCategory: "fault", QuarantineReason: strings.Repeat("fan stopped ", 20)},
	{Device: wire.Device{ID: "far:gpu2", State: "busy"}, Holder: "bob@desk", JobID: "j-2", Kind: "hold", Reason: "profiling the data loader", Command: []string{"hold"}},
}

// Where the reasons do not fit into the table, they are on a line below the row.
func TestTablesFitTheTerminal(t *testing.T) {
	jobs := []wire.Job{{ID: "j-48213", DeviceID: "gpu-node-17.cluster.example.org:gpu0,gpu-node-17.cluster.example.org:gpu1", State: "lost", KillReason: strings.Repeat("why ", 50), Submitter: "ann@laptop",
		Command: []string{"python", strings.Repeat("train", 20)}}}
	for name, print := range map[string]func(io.Writer) error{
		"jobs":    func(w io.Writer) error { return describe.JobListing(time.Now()).Print(w, table.FormatTable, jobs, nil) },
		"devices": func(w io.Writer) error { return describe.DeviceListing.Print(w, table.FormatTable, states, nil) },
	} {
		for _, cols := range []int{60, 80, 100, 200} {
			var out bytes.Buffer
			if err := print(&table.Page{Writer: &out, Cols: cols}); err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(out.String()) {
				if n := utf8.RuneCountInString(line) - 1; n > cols {
					t.Errorf("%d columns instead of %d: %s", n, cols, line)
				}
			}
			for _, want := range map[string][]string{"jobs": {"\n    lost: why"}, "devices": {"\n    fault: fan stopped", "\n    hold: profiling", "…", ":gpu0 "}}[name] {
				if cols < 200 && !strings.Contains(out.String(), want) {
					t.Errorf("%s at %d columns without %q:\n%s", name, cols, want, out.String())
				}
			}
			if cols == 80 {
				t.Logf("\n%s", out.String())
			}
		}
	}
}

// Only the states and the lines below rows have colours, which do not change the layout.
func TestColoursDoNotChangeTheLayout(t *testing.T) {
	var plain, coloured bytes.Buffer
	if err := errors.Join(describe.DeviceListing.Print(&table.Page{Writer: &plain, Cols: 80}, table.FormatTable, states, nil),
		describe.DeviceListing.Print(&table.Page{Writer: &coloured, Cols: 80, Colours: true}, table.FormatTable, states, nil)); err != nil {
		t.Fatal(err)
	}
	if got := regexp.MustCompile("\x1b\\[[0-9]*m").ReplaceAllString(coloured.String(), ""); got != plain.String() || got == coloured.String() {
		t.Errorf("with colours:\n%q\nwithout:\n%q", coloured.String(), plain.String())
	}
}
