package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var transferRounds = flag.Int("bench.transfers", 0, "how often to transfer each directory with rc and rsync; 0 measures nothing")

// TestFileTransfers compares rc run --sync and rc cp with rsync over SSH, on loopback.
func TestFileTransfers(t *testing.T) {
	if *transferRounds == 0 {
		t.Skip("measures only with -bench.transfers N")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("machine: %s", machine(t))
	for _, data := range []struct{ name, script string }{{"1 GB file", writeGigabyte}, {"20000 files", writeSmallFiles(20_000)}} {
		t.Run(data.name, func(t *testing.T) {
			source, results := localTree(t, data.script), &transferResults{samples: map[string][]float64{}}
			for round := range *transferRounds {
				// Each round needs a new cluster, which has none of the files yet.
				t.Run("round", func(t *testing.T) {
					tr := startTransfer(t, bin, source, results)
					tr.measureSync()
					tr.measureCopies(round)
				})
				if t.Failed() {
					return
				}
			}
			t.Logf("\n%s", results.markdown())
		})
	}
}

// transferResults collects the samples of all rounds.
type transferResults struct {
	names   []string // in the order of their first samples
	samples map[string][]float64
}

func (r *transferResults) record(name string, value float64) {
	if !slices.Contains(r.names, name) {
		r.names = append(r.names, name)
	}
	r.samples[name] = append(r.samples[name], value)
}

func (r *transferResults) markdown() string {
	rows := [][]string{{"measurement", "median", "minimum", "maximum"}}
	for _, name := range r.names {
		values := r.samples[name]
		rows = append(rows, []string{name, report.Number(report.Median(values)), report.Number(slices.Min(values)), report.Number(slices.Max(values))})
	}
	return report.Markdown(rows)
}

// transfer is one round of TestFileTransfers. Its commands run in the source directory.
type transfer struct {
	twoHosts
	shell             *loop
	program           string
	controllers, sshd string
	results           *transferResults
}

func startTransfer(t *testing.T, bin e2e.Binaries, source string, results *transferResults) *transfer {
	c := startTwoHosts(t, bin, 3)
	shell := &loop{t: t, project: source, env: append(c.Env(e2e.AdminToken), "RC="+bin.RC, "RC_CA_PIN="+c.Pin())}
	return &transfer{
		twoHosts: c, shell: shell, program: bin.RC, results: results,
		controllers: strings.Join(followersFirst(c.Cluster), ","), sshd: shell.startSSH(c.Cluster),
	}
}

// measureSync submits the directory twice. It must run first, because it reads the servers' peak memory.
func (tr *transfer) measureSync() {
	source := tr.shell.project
	env := append(slices.Clone(tr.shell.env), "RC_CONTROLLER="+tr.controllers)
	// Any output of diff makes printed fail.
	script := printTime + "; diff -r . " + source + " 2>&1"
	var client int64
	for _, state := range []string{"first", "unchanged"} {
		syscall.Sync()
		begun := time.Now()
		id, memory, err := runWithPeakMemory(tr.t.Context(), source, env, tr.program, "run", "--detach", "-d", "box:gpu0", "--sync", ".", "--", "sh", "-c", script)
		if err != nil {
			tr.t.Fatal(err)
		}
		tr.results.record("--sync until submitted, "+state+" (s)", time.Since(begun).Seconds())
		tr.results.record("--sync until the job starts, "+state+" (s)", tr.printed(strings.TrimSpace(id)).Sub(begun).Seconds())
		client = max(client, memory)
	}
	var controller int64
	for _, n := range tr.Nodes {
		controller = max(controller, counter(tr.t, n.Proc, "status", "VmHWM"))
	}
	tr.results.record("--sync, peak memory of the client (MiB)", float64(client>>10))
	tr.results.record("--sync, peak memory of the largest controller (MiB)", float64(controller>>10))
	tr.results.record("--sync, peak memory of the agent (MiB)", float64(counter(tr.t, tr.Agent, "status", "VmHWM")>>10))
}

// measureCopies copies the directory twice with each tool. Each round begins with a different tool.
func (tr *transfer) measureCopies(round int) {
	const rsync = `RSYNC_RSH="` + sshWithAES + `" rsync -a `
	tools := []struct{ name, at, script string }{
		{"rc cp", tr.controllers, `$RC cp -q ./ box:gpu0:$TARGET`},
		{"rsync", tr.sshd, rsync + `./ ${AT%:*}:$TARGET`},
		{"rsync --fsync", tr.sshd, rsync + `--fsync ./ ${AT%:*}:$TARGET`},
	}
	for i := range tools {
		tool, target := tools[(round+i)%len(tools)], filepath.Join(tr.t.TempDir(), "copy")
		for _, state := range []string{"first", "unchanged"} {
			syscall.Sync()
			begun := time.Now()
			tr.shell.run(tool.at, "TARGET="+target+"; "+tool.script)
			tr.results.record(fmt.Sprintf("%s, %s (s)", tool.name, state), time.Since(begun).Seconds())
		}
		tr.shell.run("", "diff -r . "+target+" >&2")
		if err := os.RemoveAll(target); err != nil {
			tr.t.Fatal(err)
		}
	}
}
