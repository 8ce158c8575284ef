package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// terminalRC is an rc process with its own terminal.
type terminalRC struct {
	*Keyboard
	cmd    *exec.Cmd
	out    *countingFile
	stderr interface{ String() string }
	// settings are those of the terminal before rc was started.
	settings string
	done     chan error
}

func (c *Cluster) startTerminal(ctx context.Context, t *testing.T, args ...string) *terminalRC {
	t.Helper()
	s := &terminalRC{Keyboard: NewKeyboard(t, 80, 24), out: newFile(t, "screen"), done: make(chan error, 1)}
	cmd, _, stderr := c.RC(ctx, args...)
	s.cmd, s.stderr, cmd.Stdout = cmd, stderr, s.out.File
	s.Join(cmd)
	s.settings = s.Settings(t)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { s.done <- cmd.Wait() }()
	return s
}

// startScreen is startTerminal with a terminal that also shows the output, and reports the position
// of its cursor when a program asks for it. It returns the initial settings of the terminal.
func (c *Cluster) startScreen(ctx context.Context, t *testing.T, args ...string) (s *terminalRC, settings string) {
	t.Helper()
	s = &terminalRC{Keyboard: NewKeyboard(t, 120, 40), out: newFile(t, "screen"), done: make(chan error, 1)}
	cmd, _, stderr := c.RC(ctx, args...)
	cmd.Env = append(cmd.Env, "TERM=vt220")
	s.cmd, s.stderr, cmd.Stdout = cmd, stderr, s.far
	s.Join(cmd)
	settings = s.Settings(t)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { s.done <- cmd.Wait() }()
	go func() {
		var shown []byte
		p := make([]byte, 4<<10)
		for {
			n, err := s.Read(p)
			if err != nil {
				return
			}
			asked := bytes.Count(shown, cursorQuestion)
			shown = append(shown, p[:n]...)
			_, _ = s.out.Write(p[:n])
			for range bytes.Count(shown, cursorQuestion) - asked {
				fmt.Fprint(s, "\x1b[1;1R")
			}
		}
	}()
	return s, settings
}

var cursorQuestion = []byte("\x1b[6n")

func (s *terminalRC) shows(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(s.out.Name())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (s *terminalRC) waitFor(t *testing.T, c *Cluster, text string) {
	t.Helper()
	c.Eventually(fmt.Sprintf("%q on the screen", text), func() error {
		if got := s.shows(t); !strings.Contains(got, text) {
			return fmt.Errorf("it shows %d bytes, the last %q", len(got), got[max(0, len(got)-200):])
		}
		return nil
	})
}

// exit waits for rc to end, and returns its exit code.
func (s *terminalRC) exit(t *testing.T) int {
	t.Helper()
	select {
	case <-s.done:
	case <-time.After(time.Minute):
		t.Fatal("rc did not end")
	}
	return s.cmd.ProcessState.ExitCode()
}

func TestTerminalInputSurvivesThreeLeaderKills(t *testing.T) {
	t.Parallel()
	const keys, kills = 10_000, 3
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	defer cancel()
	s := c.startTerminal(ctx, t, "run", "--tty", "-d", "box:gpu0", "--",
		"sh", "-c", fmt.Sprintf("stty size; stty raw -echo; echo ready; dd bs=1 count=%d 2>/dev/null; stty size; exit 6", keys))
	s.waitFor(t, c, "ready")
	before := s.shows(t)
	var typed strings.Builder
	for i := 0; typed.Len() < keys; i++ {
		fmt.Fprintf(&typed, "%04d,", i)
	}
	// The keys are typed one by one during all kills. After each kill, enough keys remain for the
	// next one.
	typing, mended := make(chan error, 1), make(chan struct{}, kills)
	go func() {
		for i := range keys {
			if i > 0 && i%(keys/(kills+1)) == 0 {
				<-mended
			}
			if _, err := s.WriteString(typed.String()[i : i+1]); err != nil {
				typing <- err
				return
			}
			time.Sleep(time.Millisecond) // limits the typing speed
		}
		typing <- nil
	}()
	for n := range kills {
		from := len(before) + n*keys/(kills+1)
		c.Eventually("echoed keys", func() error {
			if now := len(s.shows(t)); now < from+keys/10 {
				return fmt.Errorf("%d bytes", now)
			}
			return nil
		})
		if n == 1 {
			s.Resize(t, 100, 30)
		}
		old := c.Leader()
		old.End(syscall.SIGKILL)
		old.Start(t)
		c.WaitVoters()
		mended <- struct{}{}
	}
	if err := <-typing; err != nil {
		t.Fatal(err)
	}
	if code := s.exit(t); code != 6 {
		t.Errorf("exit code %d, stderr %s", code, s.stderr)
	}
	got := strings.TrimPrefix(s.shows(t), before)
	if want := typed.String() + "30 100\n"; before != "24 80\r\nready\n" || got != want {
		at := 0
		for at < min(len(got), len(want)) && got[at] == want[at] {
			at++
		}
		t.Errorf("%q, then %d bytes of %d that were typed; the first difference is at %d: %.60q", before, len(got), len(want), at, got[at:])
	}
	if output := strings.Count(s.stderr.String(), "\n"); output > 2+2*kills {
		t.Errorf("rc printed %s", s.stderr)
	}
}

func TestTerminalDetachTakeOverAndTimeout(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	first := c.startTerminal(ctx, t, "run", "--tty", "-d", "box:gpu0", "--", "sh", "-c", "stty -echo; echo ready; while read x; do echo got $x; done")
	first.waitFor(t, c, "ready")
	fmt.Fprint(first, "one\r")
	first.waitFor(t, c, "got one")
	id := strings.Fields(strings.Split(c.MustRC("ps"), "\n")[1])[0]
	watcher, _, _ := c.RC(ctx, "attach", id)
	seen := newFile(t, "watcher")
	watcher.Stdout = seen.File
	if err := watcher.Start(); err != nil {
		t.Fatal(err)
	}
	second := c.startTerminal(ctx, t, "attach", "--take-over", id)
	second.waitFor(t, c, "got one")
	c.Eventually("message about the new writer", func() error {
		if output := first.stderr.String(); !strings.Contains(output, "another client now controls the terminal") {
			return fmt.Errorf("%q", output)
		}
		return nil
	})
	fmt.Fprint(first, "lost\r")
	fmt.Fprint(second, "two\r")
	first.waitFor(t, c, "got two")
	fmt.Fprint(first, "~.")
	if code := first.exit(t); code != 130 || first.Settings(t) != first.settings || !strings.Contains(first.stderr.String(), "rc attach "+id) {
		t.Errorf("detached with exit code %d, terminal settings %s, stderr %s", code, first.Settings(t), first.stderr)
	}
	fmt.Fprint(second, "three\r\x04")
	if code := second.exit(t); code != 0 || !strings.HasSuffix(second.shows(t), "got one\r\ngot two\r\ngot three\r\n") {
		t.Errorf("exit code %d, screen %q, stderr %s", code, second.shows(t), second.stderr)
	}
	if err := watcher.Wait(); err != nil {
		t.Error(err)
	}
	if text, _ := os.ReadFile(seen.Name()); string(text) != second.shows(t) {
		t.Errorf("the watcher printed %q", text)
	}

	alone := c.startTerminal(ctx, t, "run", "--tty", "--detach-timeout", "2s", "-d", "box:gpu1", "--", "sh", "-c", "echo ready; sleep 600")
	alone.waitFor(t, c, "ready")
	fmt.Fprint(alone, "~.")
	if code := alone.exit(t); code != 130 || !strings.Contains(alone.stderr.String(), "it will be killed if no client reattaches within 2s") {
		t.Errorf("detached with exit code %d, stderr %s", code, alone.stderr)
	}
	c.Eventually("end of the unattended terminal", func() error {
		if jobs := c.MustRC("jobs", "-n", "1"); !strings.Contains(jobs, "terminal unattended for 2s") {
			return fmt.Errorf("%s", jobs)
		}
		return nil
	})
	cmd, _, stderr := c.RC(ctx, "run", "--tty", "-d", "box:gpu1")
	if err := cmd.Run(); err == nil || cmd.ProcessState.ExitCode() != 2 || !strings.Contains(stderr.String(), "requires a terminal") {
		t.Errorf("without a terminal: %v, %s", err, stderr)
	}
}

func TestReturnToAFreeTerminalTypesNothing(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	const ask = `printf '\033[6n'; head -c 6 >/dev/null; echo answered; `
	first, _ := c.startScreen(ctx, t, "run", "--tty", "-d", "box:gpu0", "--",
		"sh", "-c", "stty -echo -icanon; "+ask+`read x; echo left; read x; echo "got <$x>"; `+ask+`read x; exit 4`)
	first.waitFor(t, c, "answered")
	fmt.Fprint(first, "\r") // the answer has begun a line
	first.waitFor(t, c, "left")
	fmt.Fprint(first, "~.")
	if code := first.exit(t); code != 130 {
		t.Fatalf("exit code %d, stderr %s", code, first.stderr)
	}
	id := strings.Fields(strings.Split(c.MustRC("ps"), "\n")[1])[0]
	second, _ := c.startScreen(ctx, t, "attach", id)
	second.waitFor(t, c, "answered\r\nleft")
	fmt.Fprint(second, "hello\r")
	second.waitFor(t, c, "got <hello>\r\n\x1b[6nanswered") // the new question has its answer

	third, before := c.startScreen(ctx, t, "attach", id)
	third.waitFor(t, c, "got <hello>\r\r\nanswered") // its own terminal adds a \r
	fmt.Fprint(third, "\x03")
	third.exit(t) // by SIGINT
	if third.Settings(t) != before || !strings.Contains(third.stderr.String(), "rc attach --take-over "+id) {
		t.Errorf("terminal settings %s, stderr %s", third.Settings(t), third.stderr)
	}
	fmt.Fprint(second, "\r")
	if code := second.exit(t); code != 0 {
		t.Errorf("exit code %d, stderr %s", code, second.stderr)
	}
}

func TestShellContinuesWithNoticeAtTop(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	s, before := c.startScreen(ctx, t, "run", "--tty", "-d", "box:gpu0")
	fmt.Fprint(s, "echo $TERM-$((6*7)); stty size\r")
	s.waitFor(t, c, "vt220-42")
	s.waitFor(t, c, "40 120")
	c.Nodes[0].End(syscall.SIGKILL)
	fmt.Fprint(s, "echo and-$((7*7))\r") // while the controller is stopped
	c.Nodes[0].Start(t)
	s.waitFor(t, c, "and-49")
	s.waitFor(t, c, "\x1b7\x1b[1;1H\x1b[2K\x1b[7mrc: lost connection to c1; reconnected after ")
	fmt.Fprint(s, "exit 3\r")
	if code := s.exit(t); code != 3 || s.Settings(t) != before {
		t.Errorf("exit code %d, terminal settings %s, want %s, stderr %s", code, s.Settings(t), before, s.stderr)
	}
	if output := s.stderr.String(); !strings.HasPrefix(output, "rc: job j-1 assigned to box:gpu0 (80G)\n") || strings.Contains(output, "lost connection") {
		t.Errorf("stderr %q", output)
	}
}
