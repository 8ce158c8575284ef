package e2e

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

// exits runs `rc args…`, requires an exit code, and returns stdout and stderr.
func (c *Cluster) exits(t *testing.T, code int, args ...string) (stdout, stderr string) {
	t.Helper()
	f := c.follower(t.Context(), t, args...)
	if got := f.exit(t); got != code {
		t.Fatalf("rc %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), got, code, f.text(t), f.stderr)
	}
	return f.text(t), f.stderr.String()
}

// wantLines requires that a text has exactly one line for each pattern, which matches from its start.
func wantLines(t *testing.T, text string, patterns ...string) {
	t.Helper()
	lines := slices.Collect(strings.Lines(text))
	if !slices.EqualFunc(lines, patterns, func(line, pattern string) bool { return regexp.MustCompile("^" + pattern).MatchString(line) }) {
		t.Errorf("want lines %q, got:\n%s", patterns, text)
	}
}

// waitArray waits until an array has these numbers of running and of ended members.
func (c *Cluster) waitArray(id string, running, ended int) {
	c.t.Helper()
	c.Eventually("progress of "+id, func() error {
		var a wire.Array
		if err := c.read(c.Leader(), "/v1/arrays/"+id, &a); err != nil {
			return err
		}
		if a.Running != running || a.Size-a.Queued-a.Running != ended {
			return fmt.Errorf("%+v", a)
		}
		return nil
	})
}

func touch(t *testing.T, name string) {
	t.Helper()
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// waitForFile returns a line for sh that waits until a file exists.
func waitForFile(name string) string { return "until [ -e " + name + " ]; do sleep 0.05; done" }

func TestTheIDOfAnArrayWorksInEachCommand(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	files, results := t.TempDir(), t.TempDir()
	touch(t, filepath.Join(files, "train.py"))

	// The values reach the job as they are, and the last one has no result.
	run := []string{"run", "--each", "code=0,3", "--each", "text=$(id) a,-1", "--env", "T=<{text}>", "--sync", files, "--request-id", "once", "--",
		"sh", "-c", `echo first; echo "$RC_ARRAY_INDEX $1 $T $RC_EACH_CODE"; [ $RC_ARRAY_INDEX = 3 ] || echo $RC_JOB_ID >result; exit {code}`, "sh", "{text}"}
	out, _ := c.exits(t, 1, run...)
	wantLines(t, out, `JOB +code +text +STATE`, `j-1 +0 +\$\(id\) a +succeeded +\d+s +0 \$\(id\) a <\$\(id\) a> 0\n`, `j-2 +0 +-1 +succeeded`,
		`j-3 +3 +\$\(id\) a +failed \(3\)`, `j-4 +3 +-1 +failed \(3\) +\d+s +3 -1 <-1> 3\n`)
	if out, stderr := c.exits(t, 1, slices.Insert(run, 1, "-o", "json")...); !strings.Contains(out, `"job_id": "j-4"`) || !strings.HasPrefix(stderr, `{"array_id":"a-1","state":"failed"`) {
		t.Errorf("the same request ID: %s%s", out, stderr)
	}
	wantLines(t, c.MustRC("describe", "a-1", "-o", "csv"), "job_id,index,code,text,result", "j-1,0,", "j-2,1,0,-1,succeeded,0,", "j-3,", "j-4,3,3,-1,failed,3,")
	wantLines(t, c.MustRC("logs", "--tail", "1", "a-1"), `j-1 code=0 text='\$\(id\) a': 0 `, "j-2 code=0 text=-1: 1 ", "j-3 ", "j-4 ")
	wantLines(t, c.MustRC("jobs"), "JOB", `a-1 .*failed \(2 of 4\)`)
	wantLines(t, c.MustRC("jobs", "a-1", "--state", "failed"), "JOB", "j-4", "j-3")
	if why := c.MustRC("why", "a-1"); !strings.Contains(why, "a-1") || !strings.Contains(why, "j-3") {
		t.Errorf("rc why: %s", why)
	}
	if _, stderr := c.exits(t, 125, "cp", "a-1:result", results); !strings.Contains(stderr, "j-4: ") {
		t.Errorf("rc cp does not name the job without a result: %s", stderr)
	}
	for _, id := range []string{"j-1", "j-2", "j-3"} {
		if text, err := os.ReadFile(filepath.Join(results, id, "result")); string(text) != id+"\n" {
			t.Errorf("result of %s: %q, %v", id, text, err)
		}
	}
	linked := t.TempDir()
	if err := os.Symlink(t.TempDir(), filepath.Join(linked, "j-2")); err != nil {
		t.Fatal(err)
	}
	c.exits(t, 2, "cp", "a-1:result", linked)
	c.MustRC("cp", "a-1:@sync", filepath.Join(results, "files"))
	if _, err := os.Stat(filepath.Join(results, "files", "train.py")); err != nil {
		t.Error(err)
	}

	// The first job ends, the second one runs until it is killed, and the others wait for it.
	gate := filepath.Join(c.SharedDir(), "gate")
	id := strings.TrimSpace(c.MustRC("run", "--each", "i=1-300", "--at-once", "1", "--detach", "--", "sh", "-c", "echo is {i}; "+waitForFile(gate+"{i}")))
	logs := c.follower(t.Context(), t, "logs", "-f", id)
	printed := func(text string) {
		c.Eventually(text, func() error {
			if !strings.Contains(logs.text(t), text) {
				return fmt.Errorf("%q", logs.text(t))
			}
			return nil
		})
	}
	printed("is 1")
	touch(t, gate+"1")
	printed("is 2")
	wantLines(t, c.MustRC("ps"), "JOB", id+` +box:gpu\d +running \(1/300\)`)
	wantLines(t, c.MustRC("jobs"), "JOB", id, "a-1")
	if names := strings.Fields(c.MustRC("ps", "-o", "name")); len(names) != 299 {
		t.Errorf("rc ps -o name lists %d jobs", len(names))
	}
	wantLines(t, c.MustRC("__complete", "kill", "a-"), id+"\t")
	child := strings.TrimSpace(c.MustRC("run", "--each", "i=1-2", "--env", "I={i}", "--after", id, "--detach", "--", "true"))
	wantLines(t, c.MustRC("ps"), "JOB", id, child+` .*queued \(2 jobs\) +after `+id)
	c.MustRC("kill", child)
	c.exits(t, 1, "run", "--each", "i=1-2", "--env", "I={i}", "--after", "a-1", "--detach", "--", "true")
	c.exits(t, 3, "jobs", "a-2")
	c.exits(t, 124, "wait", id, "--timeout", "1ms")
	c.exits(t, 3, "wait", id, "a-999999")
	c.exits(t, 2, "extend", id, "1h")
	if _, stderr := c.exits(t, 0, "kill", "--mine"); strings.Count(stderr, "\n") != 1 {
		t.Errorf("rc kill --mine: %s", stderr)
	}
	c.exits(t, 1, "wait", id, "--for", "scheduled")
	c.exits(t, 1, "wait", id)
	c.exits(t, 0, "wait", "a-1", "--for", "scheduled")
	if code := logs.exit(t); code != 0 {
		t.Errorf("rc logs -f: exit code %d, %s", code, logs.stderr)
	}
	wantLines(t, logs.text(t), `j-\d+ i=1: is 1\n`, `j-\d+ i=2: is 2\n`)

	out, _ = c.exits(t, 1, "run", "--each", "i=1-3", "--env", "I={i}", "--at-once", "1", "--max-fails", "1", "--", "false")
	wantLines(t, out, "JOB", `j-\d+ +1 +failed`, `j-\d+ +2 +cancelled`, `j-\d+ +3 +cancelled`)
	c.exits(t, 0, "run", "--each", "i=1", "--", "true")
}

func TestCtrlCCancelsAQueuedArrayAndAsksBeforeItStopsARunningOne(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	// start runs an array of three jobs on a terminal, until its bar shows a text.
	start := func(bar string) (s *terminalRC, shows func(string)) {
		s = &terminalRC{Keyboard: NewKeyboard(t, 80, 24), out: newFile(t, "screen"), done: make(chan error, 1)}
		s.cmd, _, _ = c.RC(t.Context(), "run", "--each", "i=1-3", "--env", "I={i}", "--", "sleep", "600")
		s.cmd.Stdout, s.cmd.Stderr = s.far, s.far
		s.Join(s.cmd)
		if err := s.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		go func() { s.done <- s.cmd.Wait() }()
		go func() { _, _ = io.Copy(s.out, s) }() // until the end of the test closes the terminal
		shows = func(text string) {
			c.Eventually(text, func() error {
				if screen, err := os.ReadFile(s.out.Name()); !strings.Contains(string(screen), text) {
					return fmt.Errorf("%q, %v", screen, err)
				}
				return nil
			})
		}
		shows(bar)
		return s, shows
	}
	press := func(s *terminalRC, key string) {
		if _, err := io.WriteString(s, key); err != nil {
			t.Fatal(err)
		}
	}
	const ctrlC, ctrlBackslash = "\x03", "\x1c"

	running, shows := start("] 0/3 ended, 1 running")
	press(running, ctrlC)
	shows("Ctrl-C again")
	press(running, ctrlBackslash)
	shows("rc kill a-1")
	t.Log("rc has exited:", <-running.done)

	queued, shows := start("] 0/3 ended")
	press(queued, ctrlC)
	shows("3 cancelled")
	t.Log("rc has exited:", <-queued.done)
	c.waitArray("a-1", 1, 0)
	c.exits(t, 124, "run", "--each", "i=1-2", "--env", "I={i}", "--timeout", "1s", "--", "true")
	c.MustRC("kill", "a-1")

	stopped, shows := start("1 running")
	press(stopped, ctrlC)
	shows("Ctrl-C again")
	press(stopped, ctrlC)
	shows("LAST LINE")
	shows("3 cancelled")
	if err := <-stopped.done; err == nil {
		t.Error("rc has succeeded")
	}
}

func TestTheRowsOfATableRunAndRunAgain(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	table := filepath.Join(t.TempDir(), "runs.csv")
	save := func(text string) {
		if err := os.WriteFile(table, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save("\ufeffcode;lr;flag\r\n0;0,001;--amp\r\n3;0,5;\r\n")
	out, _ := c.exits(t, 1, "run", "--each", "@"+table, "--each", "s=7", "--", "sh", "-c", `echo "$# $* $RC_EACH_LR"; exit {code}`, "sh", "{flag}", "{s}")
	wantLines(t, out, `JOB +code +lr +flag +s `, `j-1 .* succeeded .* 2 --amp 7 0.001\n`, `j-2 .* failed .* 1 7 0.5\n`)
	out, _ = c.exits(t, 1, "again", "a-1", "--failed")
	wantLines(t, out, `JOB`, `j-3 .* 1 7 0.5\n`)
	save("flag,lr,code\n,0.25,0\n")
	out, _ = c.exits(t, 0, "again", "a-1", "--each", "@"+table)
	wantLines(t, out, `JOB`, `j-4 .* 1 7 0.25\n`)
	save("flag,lr,code,Tag\n,1,0,new\n")
	c.wantRefusal("write {lr} without $", "again", "a-1", "--", "sh", "-c", "echo ${lr}")
	out, _ = c.exits(t, 0, "again", "a-1", "--each", "@"+table, "--", "echo", "tag={tag}")
	wantLines(t, out, `JOB`, `j-5 .* tag=new\n`)
}
