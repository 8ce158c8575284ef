package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// session is a terminal of 80 columns on which a user types commands. It records what the user sees.
type session struct {
	t    *testing.T
	dir  string   // the working directory
	env  []string // for the next commands
	text strings.Builder
}

// types runs a command line in a shell and returns what it prints.
func (s *session) types(command string) string {
	s.t.Helper()
	terminal := NewKeyboard(s.t, 80, 24)
	ctx, cancel := context.WithTimeout(s.t.Context(), 15*time.Minute) // it may build everything beside other tests
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", command)
	terminal.Join(cmd)
	cmd.Stdout, cmd.Stderr, cmd.Dir, cmd.Env = cmd.Stdin.(*os.File), cmd.Stdin.(*os.File), s.dir, s.env
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	terminal.far.Close() // reading ends with the last process that has the terminal
	var out bytes.Buffer
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(&out, terminal) // EIO at the end
	}()
	err := cmd.Wait()
	<-read
	shown := asShown(out.String())
	s.record(command, shown, err)
	return shown
}

// id returns the first job ID in an output.
func (s *session) id(out string) string {
	s.t.Helper()
	id := regexp.MustCompile(`j-[0-9]+`).FindString(out)
	if id == "" {
		s.t.Fatalf("no job ID in the output\n%s", &s.text)
	}
	return id
}

func (s *session) record(command, shown string, err error) {
	s.text.WriteString("$ " + command + "\n" + shown)
	if err != nil {
		s.text.WriteString("[" + err.Error() + "]\n")
	}
	s.text.WriteString("\n")
}

var (
	lineStart = regexp.MustCompile(`(?m)^.*\r`)                           // text that a progress line has replaced
	controls  = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)              // colours and movements
	spans     = regexp.MustCompile(`\b([0-9.]+ ?(ms|s|m|h|B/s|kB/s))+\b`) // such as 10m20s: depend on the machine
	blanks    = regexp.MustCompile(`[ \t]+`)
	downloads = regexp.MustCompile(`(?m)^go: downloading .*\n`) // only the first build of a machine prints them
)

// asShown returns the output of a terminal as lines of text.
func asShown(out string) string {
	out = strings.ReplaceAll(out, "\r\n", "\n")
	return controls.ReplaceAllString(lineStart.ReplaceAllString(out, ""), "")
}

// comparable removes what differs between two runs: times, and the widths of columns.
func comparableText(text string) string {
	return blanks.ReplaceAllString(spans.ReplaceAllString(text, "T"), " ")
}

// TestTheFirstHour types the commands of the README and docs/get-started.md, and what follows: a
// first job, a queue, a hold, a failure, and the results. The recorded session is testdata/first-hour.txt.
func TestTheFirstHour(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("this machine has no python3")
	}
	home := t.TempDir()
	built := filepath.Join(home, "rc", "bin")
	s := &session{t: t, dir: root, env: append(os.Environ(), "RC_BUILD_DIR="+built)} // with Go's caches
	if out := s.types("./scripts/build"); !strings.Contains(out, "rcd dev") {
		t.Fatalf("the build does not print the next step:\n%s", out)
	}

	s.env = append(os.Environ(), "HOME="+home, "RC_SUBMITTER=ann") // the default has the name of this host
	dev := exec.Command(filepath.Join(built, "rcd"), "dev", "--controllers", "1", "--data", filepath.Join(home, "dev"))
	dev.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	log, err := os.Create(filepath.Join(home, "dev.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	dev.Stdout, dev.Stderr, dev.Env = log, log, s.env
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	printed := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
	t.Cleanup(func() {
		_ = dev.Process.Signal(syscall.SIGINT)
		_ = dev.Wait()
		if t.Failed() {
			t.Log(printed())
		}
	})
	polling.True(t, "cluster", func() bool { return strings.Contains(printed(), "then try") })
	s.record("./bin/rcd dev", printed(), nil)
	for line := range strings.Lines(printed()) { // what the newcomer pastes into the other terminal
		if setting, ok := strings.CutPrefix(strings.TrimSpace(line), "export "); ok && !strings.HasPrefix(setting, "PATH=") {
			s.env = append(s.env, setting)
		}
	}
	s.env = append(s.env, "PATH="+built+":"+os.Getenv("PATH"))

	s.dir = filepath.Join(home, "project")
	if err := os.Mkdir(s.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	s.types(`echo 'print("loss 0.1", file=open("result.txt", "w")); print("trained")' > train.py`)
	program, err := os.OpenFile(filepath.Join(s.dir, "train.py"), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		// This host may have the file from an earlier test, and rc prints how much was sent.
		_, err = program.WriteString("# " + rand.Text() + "\n")
	}
	if err = errors.Join(err, program.Close()); err != nil {
		t.Fatal(err)
	}
	s.types("rc status")
	s.types("rc run --sync . -- python3 train.py")
	s.types("rc cp j-1:result.txt . && cat result.txt")

	hold := s.id(s.types("rc hold --ttl 1h --reason 'a look around' --detach"))
	s.types("rc exec " + hold + " -- printenv RC_DEVICE")
	busy := s.id(s.types("rc run --detach --max-runtime 10m -- sleep 600"))
	s.types("rc run --timeout 2s -- python3 train.py")
	s.types("rc ps")
	s.types("rc release " + hold)
	s.types("rc kill " + busy)

	// Short commands, because the space for them in the table depends on the times in it.
	s.types("rc run -- sh -c 'exit 3'")
	s.types("rc run -- sh -c 'kill -9 $$'")
	s.types("rc jobs")

	// The job may have ended when rc kill reads it.
	written := strings.Replace(s.text.String(), "rc: job "+busy+": killed by ann\n", "rc: stopping job "+busy+"; wait for it: rc wait "+busy+"\n", 1)
	written = strings.Replace(written, "j-1 may have written files", "j-1 wrote 1 file (9 B)", 1) // rc does not wait for a slow host
	text := strings.NewReplacer(built+"/", "bin/", built, "bin", home, "~").Replace(waitingLine.ReplaceAllString(downloads.ReplaceAllString(written, ""), ""))
	text = pinText.ReplaceAllString(clusterID.ReplaceAllString(text, "…"), "…")
	text = regexp.MustCompile(`pid [0-9]+ +|127\.0\.0\.1:[0-9]+`).ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasPrefix(found, "pid") {
			return ""
		}
		return "127.0.0.1:7400"
	})
	for line := range strings.Lines(text) {
		sentence := strings.HasPrefix(line, "rc: ") || strings.HasPrefix(line, "export ") || strings.HasPrefix(line, "$ ")
		if n := len([]rune(strings.TrimSuffix(line, "\n"))); n > 80 && !sentence { // a terminal breaks sentences
			t.Errorf("a line has %d characters: %s", n, line)
		}
	}
	golden := filepath.Join("testdata", "first-hour.txt")
	if *update {
		if err := os.WriteFile(golden, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	got, expected := strings.Split(text, "\n"), strings.Split(string(want), "\n")
	for i := range max(len(got), len(expected)) {
		if i >= len(got) || i >= len(expected) || comparableText(got[i]) != comparableText(expected[i]) {
			t.Fatalf("line %d differs from %s; the session is\n%s", i+1, golden, text)
		}
	}
}
