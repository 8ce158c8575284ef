package shim

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/model"
)

func TestEveryLineOfAJobThatExitsAtOnceIsThere(t *testing.T) {
	for _, n := range []int{1, 2, 1000, 100_000} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			h := start(t, acting(t, fmt.Sprintf("lines %d", n)))
			wantEnd(t, await(t, h), model.EndExited, 0, "")
			var want strings.Builder
			for i := 1; i <= n; i++ {
				fmt.Fprintln(&want, i)
			}
			all, _, _ := output(t, h)
			if all != want.String() {
				t.Fatalf("%d bytes of output, want %d", len(all), want.Len())
			}
			r, _ := h.Result()
			sum := sha256.Sum256([]byte(all))
			if r.OutputLength != uint64(len(all)) || !bytes.Equal(r.OutputDigest, sum[:]) {
				t.Errorf("length %d, digest %s", r.OutputLength, r.OutputDigest)
			}
			if ran := ranFor(r); ran < 0 || ran > time.Minute {
				t.Errorf("started %v ago", ran)
			}
		})
	}
}

func TestStreamsStayApartAndStdinIsEmpty(t *testing.T) {
	// The order of two streams is only defined if one is read before the other is written. With a single
	// FIFO, the second read could end when the first writer closes it.
	next := []string{fifo(t), fifo(t)}
	h := start(t, job(t, fmt.Sprintf("cat; echo out; read x <%s; echo err >&2; read x <%s; echo out again", next[0], next[1])))
	for i, stored := range []int64{4, 8} {
		awaitOutput(t, h, stored)
		if err := os.WriteFile(next[i], []byte("\n"), 0); err != nil {
			t.Fatal(err)
		}
	}
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	all, stdout, stderr := output(t, h)
	if all != "out\nerr\nout again\n" || stdout != "out\nout again\n" || stderr != "err\n" {
		t.Errorf("all %q, stdout %q, stderr %q", all, stdout, stderr)
	}
	h = start(t, acting(t, "alternate 2000"))
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	_, stdout, stderr = output(t, h)
	if strings.Count(stdout, "\n") != 1000 || strings.Count(stderr, "\n") != 1000 || !strings.HasPrefix(stderr, "1\n3\n5\n") {
		t.Errorf("%d and %d lines", strings.Count(stdout, "\n"), strings.Count(stderr, "\n"))
	}
}

func TestExitCodeIsTheJobsOwn(t *testing.T) {
	for line, want := range map[string]int{"exit 7": 7, "exit 255": 255, "exit 137": 137} {
		r := await(t, start(t, job(t, line)))
		if wantEnd(t, r, model.EndExited, want, ""); r.Signal != 0 {
			t.Errorf("%s: signal %d", line, r.Signal)
		}
	}
}

func TestProcessesThatAJobLeavesInTheBackgroundAreReported(t *testing.T) {
	const executed = "until grep -aq ^sleep /proc/$!/cmdline; do :; done" // before, it is another shell
	for line, want := range map[string]string{
		"sleep 301 >/dev/null 2>&1 & " + executed + "; exit 0":         "1 background process (sleep 301)",
		"sleep 301 & " + executed + "; setsid sleep 302 & " + executed: "2 background processes (sleep 301, sleep 302)",
		"seq 100000 | head -n 1 >/dev/null; sleep 0.1":                 "",
	} {
		if r := await(t, start(t, job(t, line))); r.Background != want || *r.ExitCode != 0 {
			t.Errorf("%s: %q, %+v", line, r.Background, r)
		}
	}
}

func TestASignalIsToldApartFromItsExitCode(t *testing.T) {
	for line, want := range map[string]uint8{"kill -9 $$": 9, "kill -TERM $$": 15, "kill -SEGV $$": 11} {
		r := await(t, start(t, job(t, line)))
		if wantEnd(t, r, model.EndSignaled, 128+int(want), ""); r.Signal != want {
			t.Errorf("%s: signal %d", line, r.Signal)
		}
	}
}

// The kernel often kills only a child, and the main process then exits with a code of its own.
func TestAJobThatFailsAfterTheKernelKilledAProcessWasOutOfMemory(t *testing.T) {
	defer func(was func(string) (proc.Memory, bool)) { memoryOf = was }(memoryOf)
	kills := uint64(0)
	memoryOf = func(string) (proc.Memory, bool) {
		return proc.Memory{OOMKills: kills, Peak: 4<<30 - 4096, Limit: 4 << 30}, true
	}
	for _, c := range []struct {
		kills  uint64
		signal uint8
		want   model.EndKind
	}{{0, 0, model.EndExited}, {0, 9, model.EndSignaled}, {1, 0, model.EndOutOfMemory}, {2, 9, model.EndOutOfMemory}} {
		kills = c.kills
		r := Result{Outcome: model.Outcome{End: model.EndExited, Signal: c.signal}}
		r.explainFailure("")
		if r.End != c.want || (r.Reason == "") != (kills == 0) {
			t.Errorf("%+v: %s, %q", c, r.End, r.Reason)
		}
	}
}

func TestEnvironmentIsExactlyWhatWasGiven(t *testing.T) {
	t.Setenv("RC_TEST_LEAK", "1")
	cfg := job(t, "env; pwd")
	cfg.Spec.Env = map[string]string{"A": "b c", "EMPTY": "", proc.JobIDName: "j-3"} // submitted by job 3
	cfg.Spec.Command = []string{"env"}
	cfg.Spec.Cwd = t.TempDir()
	h := start(t, cfg)
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	all, _, _ := output(t, h)
	want := []string{"A=b c", "EMPTY=", "RC_JOB_ID=j-7", proc.JobMarkName + "=" + h.order.Mark}
	got := strings.Split(strings.TrimSpace(all), "\n")
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("environment %q, want %q", got, want)
	}
}

func TestSignalsAndPipesOfAJobAreAsUsual(t *testing.T) {
	// Jobs would inherit ignored signals and non-blocking pipes, which break some programs.
	leak, err := unix.Open(os.DevNull, unix.O_RDONLY, 0) // not close-on-exec
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(leak) }()
	h := start(t, job(t, "grep -E '^Sig(Blk|Ign)' /proc/self/status; grep flags /proc/self/fdinfo/1 /proc/self/fdinfo/2; cat /proc/self/oom_score_adj; ls /proc/self/fd | wc -l"))
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	all, _, _ := output(t, h)
	lines := strings.Split(strings.TrimSpace(all), "\n")
	if len(lines) != 6 {
		t.Fatalf("output %q", all)
	}
	for _, line := range lines[:2] {
		if f := strings.Fields(line); strings.Trim(f[1], "0") != "" {
			t.Errorf("%s", line)
		}
	}
	for _, line := range lines[2:4] {
		f := strings.Fields(line)
		var flags uint64
		if _, err := fmt.Sscanf(f[len(f)-1], "%o", &flags); err != nil || flags&unix.O_NONBLOCK != 0 {
			t.Errorf("%s: %v", line, err)
		}
	}
	if lines[4] != "0" {
		t.Errorf("oom score %s, want 0", lines[4])
	}
	if lines[5] != "4" { // stdin, stdout, stderr, and the directory that ls reads
		t.Errorf("%s descriptors open", lines[5])
	}
}

func TestStartFailureIsAResult(t *testing.T) {
	t.Parallel()
	missing := filepath.Join(t.TempDir(), "missing")
	plain := filepath.Join(t.TempDir(), "plain")
	if err := os.WriteFile(plain, []byte("text"), 0o644); err != nil {
		t.Fatal(err)
	}
	cases := []struct {
		name    string
		command []string
		cwd     string
		want    string
	}{
		{"no such program", []string{"no-such-program-here"}, "/", "start: no-such-program-here: command not found in PATH"},
		{"no such path", []string{missing}, "/", "start: run " + missing + ": no such file or directory"},
		{"not executable", []string{plain}, "/", "start: run " + plain + ": permission denied"},
		{"no such directory", []string{"true"}, missing, "start: working directory: "},
		{"directory is a file", []string{"true"}, plain, "start: working directory: "},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			cfg := config(t, c.command)
			cfg.Spec.Cwd = c.cwd
			h := start(t, cfg)
			if h.Status().Phase != Ended {
				t.Fatalf("phase %s when Start returns", h.Status().Phase)
			}
			r := await(t, h)
			if !strings.HasPrefix(r.Reason, c.want) {
				t.Errorf("reason %q, want it to begin with %q", r.Reason, c.want)
			}
			wantEnd(t, r, model.EndStartFailed, -1, r.Reason)
			if all, _, _ := output(t, h); all != "" {
				t.Errorf("output %q", all)
			}
			// Later handles get the same result.
			again, err := Start(cfg)
			if err != nil {
				t.Fatal(err)
			}
			wantEnd(t, await(t, again), model.EndStartFailed, -1, r.Reason)
			again.Close()
		})
	}
}

func TestSpecIsRefusedBeforeAnythingHappens(t *testing.T) {
	cases := []struct {
		name string
		edit func(*Spec)
		want error
	}{
		{"token", func(s *Spec) { s.Env["RC_TOKEN"] = "x" }, ErrForbiddenEnv},
		{"tokens", func(s *Spec) { s.Env["RC_TOKENS"] = "x" }, ErrForbiddenEnv},
		{"cluster key", func(s *Spec) { s.Env["RCD_CLUSTER_KEY"] = "x" }, ErrForbiddenEnv},
		{"no name", func(s *Spec) { s.Env[""] = "x" }, ErrSpec},
		{"own mark", func(s *Spec) { s.Env[proc.JobMarkName] = "x" }, ErrSpec},
		{"name with a value", func(s *Spec) { s.Env["A=b"] = "x" }, ErrSpec},
		{"NUL in env", func(s *Spec) { s.Env["A"] = "a\x00b" }, ErrSpec},
		{"no job number", func(s *Spec) { s.Job = 0 }, ErrSpec},
		{"no command", func(s *Spec) { s.Command = nil }, ErrSpec},
		{"NUL", func(s *Spec) { s.Command = []string{"a\x00b"} }, ErrSpec},
		{"relative cwd", func(s *Spec) { s.Cwd = "tmp" }, ErrSpec},
		{"unknown stdio", func(s *Spec) { s.Stdio = 99 }, ErrSpec},
		{"hold with a terminal", func(s *Spec) { s.Kind, s.Stdio = model.KindHold, model.StdioTTY }, ErrSpec},
		{"unknown kind", func(s *Spec) { s.Kind = 99 }, ErrSpec},
		{"negative", func(s *Spec) { s.MaxRuntimeS = -1 }, ErrSpec},
		{"tiny bound", func(s *Spec) { s.OutputBound = 1 }, ErrSpec},
	}
	for _, c := range cases {
		cfg := job(t, "true")
		c.edit(&cfg.Spec)
		if _, err := Start(cfg); !errors.Is(err, c.want) {
			t.Errorf("%s: error %v, want %v", c.name, err, c.want)
		}
		if _, err := os.Stat(cfg.Dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: left a directory", c.name)
		}
	}
}

func TestWatchdogs(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name, line   string
		runtime      int64
		idle         int64
		code         int
		reason       string
		least, most  time.Duration
		wantedOutput string
	}{
		{"runtime", "exec sleep 60", 1, 0, 143, "max_runtime exceeded (1s)", time.Second, time.Minute, ""},
		{"idle", "echo x; exec sleep 60", 0, 5, 143, "idle: no output for 5s", 5 * time.Second, time.Minute, "x\n"},
		{"output keeps it from idle", "for i in 1 2 3 4 5 6 7 8; do echo $i >&2; sleep 0.7; done; exit 4", 0, 5, 4, "", 5 * time.Second, time.Minute, "1\n2\n3\n4\n5\n6\n7\n8\n"},
		{"in time", "exit 0", 60, 60, 0, "", 0, 30 * time.Second, ""},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			cfg := job(t, c.line)
			cfg.Spec.MaxRuntimeS, cfg.Spec.IdleTimeoutS = c.runtime, c.idle
			h := start(t, cfg)
			r := await(t, h)
			end := model.EndTimedOut
			switch {
			case c.reason == "":
				end = model.EndExited
			case c.idle > 0:
				end = model.EndIdle
			}
			wantEnd(t, r, end, c.code, c.reason)
			if ran := ranFor(r); ran < c.least || ran > c.most {
				t.Errorf("ran %v, want %v to %v", ran, c.least, c.most)
			}
			if all, _, _ := output(t, h); all != c.wantedOutput {
				t.Errorf("output %q", all)
			}
		})
	}
}

func TestHoldWaitsForKillOrItsTime(t *testing.T) {
	t.Parallel()
	cfg := config(t, nil)
	cfg.Spec.Kind, cfg.Spec.IdleTimeoutS = model.KindHold, 1 // a hold has no idle timeout
	h := start(t, cfg)
	if s := h.Status(); s.Phase != Running || !s.Job.Zero() || s.StartedAt.IsZero() {
		t.Fatalf("status %+v", s)
	}
	time.Sleep(1200 * time.Millisecond)
	if s := h.Status(); s.Phase != Running {
		t.Fatalf("status %+v", s)
	}
	h.Kill(model.Kill{})
	wantEnd(t, await(t, h), model.EndKilled, 143, "cancelled")

	cfg = config(t, nil)
	cfg.Spec.Kind, cfg.Spec.MaxRuntimeS = model.KindHold, 1
	h = start(t, cfg)
	wantEnd(t, await(t, h), model.EndTimedOut, 143, "max_runtime exceeded (1s)")
}

func TestNoZombiesHoweverManyOrphans(t *testing.T) {
	cfg := acting(t, "orphans 60")
	h := start(t, cfg)
	shim := shimOf(h)
	wantEnd(t, await(t, h), model.EndExited, 3, "")
	if err := h.Remove(); err != nil { // waits for the shim
		t.Fatal(err)
	}
	if now, err := proc.Identify(shim.PID); err == nil && now == shim {
		t.Error("the shim is a zombie")
	}
	if _, err := os.Stat(h.dir); !errors.Is(err, os.ErrNotExist) {
		t.Error("the directory still exists")
	}
}

func TestDeepDirectoriesHaveASocketToo(t *testing.T) {
	cfg := job(t, "echo ready; exec sleep 60")
	cfg.Dir = filepath.Join(t.TempDir(), strings.Repeat("deep", 30), strings.Repeat("er", 50), "job")
	h := start(t, cfg)
	awaitOutput(t, h, 6)
	h.Kill(model.Kill{Reason: "enough"})
	wantEnd(t, await(t, h), model.EndKilled, 143, "enough")
}

func TestOutputBoundLeavesAGapAndTheWholeDigest(t *testing.T) {
	cfg := acting(t, "lines 300000")
	cfg.Spec.OutputBound = 1 << 20
	h := start(t, cfg)
	r := await(t, h)
	wantEnd(t, r, model.EndExited, 0, "")
	digest := sha256.New()
	for i := 1; i <= 300_000; i++ {
		fmt.Fprintln(digest, i)
	}
	if !bytes.Equal(r.OutputDigest, digest.Sum(nil)) {
		t.Error("wrong digest")
	}
	reader, err := h.OpenOutput(0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reader.Close() }()
	gaps, at := 0, int64(0)
	for {
		rec, err := reader.Next()
		if err != nil {
			break
		}
		if rec.Offset != at {
			t.Fatalf("record at %d, want %d", rec.Offset, at)
		}
		if rec.Gap != nil {
			gaps++
		}
		at = rec.End()
	}
	if gaps != 1 || at != int64(r.OutputLength) {
		t.Errorf("%d gaps, read to %d of %d", gaps, at, r.OutputLength)
	}
}

func TestTheShimOfAHoldCollectsGarbage(t *testing.T) {
	t.Parallel()
	cfg := config(t, nil)
	cfg.Spec.Kind = model.KindHold
	cfg.shimEnv = append(cfg.shimEnv, "GODEBUG=gctrace=1")
	h := start(t, cfg)
	path, done, err := socketPath(h.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	for range 20_000 { // each connection leaves garbage
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Read(make([]byte, 1)) // until the shim has accepted it
		_ = conn.Close()
		if log, _ := os.ReadFile(filepath.Join(h.dir, logName)); strings.Contains(string(log), "gc 1 @") {
			return
		}
	}
	t.Error("the shim has never collected garbage")
}
