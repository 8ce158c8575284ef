package e2e

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// answer types keys when the terminal shows a text.
func (d *desk) answer(s *terminalRC, text, keys string) {
	d.t.Helper()
	s.waitFor(d.t, d.Cluster, text)
	if _, err := s.WriteString(keys); err != nil {
		d.t.Fatal(err)
	}
}

// endsRestored waits for the exit code of rc, and compares the modes of its terminal with those of a new one.
func (d *desk) endsRestored(s *terminalRC, code string) {
	d.t.Helper()
	s.waitFor(d.t, d.Cluster, "exit "+code)
	if got, want := s.Settings(d.t), NewKeyboard(d.t, 80, 24).Settings(d.t); got != want {
		d.t.Errorf("the terminal has the modes %s, want %s", got, want)
	}
}

func TestTheKeyboardReachesAJobWhoseOutputIsStored(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	c.MustRC("settings", "private_output", "0") // bob may read the logs until the first key
	d, bob := c.desk(t), c.colleague("bob")
	d.write("run.sh", "/usr/bin/python3 train.py 0; true")
	d.write("train.py", `import getpass, os, time
print("\x1b[?25lattempt", os.environ["RC_ATTEMPT"], "has", os.get_terminal_size().columns, os.environ["LR"])
print(os.environ["KEY"].replace("1234", "\x1b[1m1234\x1b[m"))
print("length", len(getpass.getpass()))
breakpoint()
while os.get_terminal_size().columns != 100: time.sleep(0.02)
input("resized")
`)
	s := d.atPrompt("KEY=sk-1234-hidden rc run --interactive --requeue --max-runtime 1h --grace-signal=TERM@1s --sync . --secret KEY LR=0.5 /bin/bash run.sh")
	s.waitFor(t, c, "attempt 1 has 80 0.5")
	bob.must("rc logs j-1 | grep attempt; ! rc describe j-1 | grep LR=0.5")
	d.answer(s, "Password:", "unseen\r")
	d.answer(s, "(Pdb)", "p 111 * 111\r")
	s.waitFor(t, c, "12321")
	c.Leader().End(syscall.SIGKILL)
	d.answer(s, "length 6", "p 222 * 222\r")
	d.answer(s, "49284", "\x1c")
	d.endsRestored(s, "130")
	s.waitFor(t, c, "\x1b[?25h")

	s = d.atPrompt("rc attach j-1")
	d.answer(s, "49284", "p 333 * 333\r")
	s.waitFor(t, c, "110889")
	c.MustRC("requeue", "j-1")
	c.Eventually("the second prompt", func() error { return wantCount(s.shows(t), "Password:", 2) })
	bob.fails("rc logs j-1", "only its owner")
	s.Resize(t, 100, 24)
	d.answer(s, "attempt 2", "abc\r")
	d.answer(s, "length 3", "c\r")
	d.answer(s, "resized", "\r")
	d.endsRestored(s, "0")
	if log := c.MustRC("logs", "j-1"); !strings.Contains(log, "\n12321\n") || strings.Contains(log, "unseen") || strings.Contains(log, "hidden") {
		t.Errorf("stored %q", log)
	}

	d.write("train.py", interruptible)
	s = d.atPrompt("rc run --interactive --sync . /bin/bash run.sh")
	d.pressAfter(s, "training", "Press Ctrl-C again")
	d.endsRestored(s, "130")
	if shown := s.shows(t); !strings.Contains(shown, "saved") {
		t.Errorf("no save after Ctrl-C:\n%s", shown)
	}
	d.endsRestored(d.atPrompt("rc run --interactive -- test -t 1 </dev/null"), "1")
}

func wantCount(text, part string, want int) error {
	if got := strings.Count(text, part); got != want {
		return fmt.Errorf("%d times %q, want %d, in:\n%s", got, part, want, text)
	}
	return nil
}

func TestASecondRunAddsTwoLines(t *testing.T) {
	t.Parallel()
	d := Start(t, bin, Options{Controllers: 1, Devices: 1}).desk(t)
	d.write(".rc.yaml", "defaults: {sync: ., mirror: true, interactive: true}")
	d.write("run.sh", "rm -f j-*; echo $RATE >$RC_JOB_ID")
	s := d.atPrompt("RATE=0.125 rc run /bin/sh run.sh")
	d.endsRestored(s, "0")
	if err := errors.Join(wantCount(s.shows(t), "--env RATE", 1), wantCount(s.shows(t), "0.125", 0)); err != nil {
		t.Error(err)
	}
	s = d.atPrompt("rc run /bin/sh run.sh")
	d.endsRestored(s, "0")
	if err := wantCount(s.shows(t), "rc: ", 2); err != nil {
		t.Error(err)
	}
}
