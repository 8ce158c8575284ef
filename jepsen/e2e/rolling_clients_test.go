package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// users are clients that use the cluster until they are stopped. Any error fails the test.
type users struct {
	c      *Cluster
	t      *testing.T
	dir    string // exists for the client, and on the first host
	stop   chan struct{}
	once   sync.Once // closes stop
	active sync.WaitGroup

	mu     sync.Mutex // guards the next fields
	rounds map[string]int
	// pauses contains the longest time that a client has waited for a response or the next output, beyond
	// what it takes without a restart.
	pauses map[string]time.Duration
	marks  []string // of submitted jobs
}

// task is what a user repeats. mark is unique.
type task func(ctx context.Context, u *users, mark string) error

// tasks are the uses of a cluster, with the number of clients.
var tasks = map[string]struct {
	clients int
	do      task
}{
	"submit":   {4, paced(submitTask)},
	"follow":   {4, followTask},
	"hold":     {3, holdTask},
	"copy":     {3, paced(copyTask)},
	"terminal": {3, terminalTask},
	"read":     {3, paced(readTask)},
}

// paced adds a random pause before a task that would otherwise keep a processor busy, except with
// -e2e.long.
func paced(do task) task {
	var calls atomic.Uint64
	return func(ctx context.Context, u *users, mark string) error {
		if !*long {
			time.Sleep(time.Duration(rand.New(rand.NewPCG(calls.Add(1), 1)).Int64N(int64(2 * time.Second))))
		}
		return do(ctx, u, mark)
	}
}

func startUsers(t *testing.T, c *Cluster) *users {
	u := &users{c: c, t: t, dir: c.Agent.TempDir(t), stop: make(chan struct{}), rounds: map[string]int{}, pauses: map[string]time.Duration{}}
	t.Cleanup(u.end)
	for name, task := range tasks {
		for i := range task.clients {
			u.active.Go(func() {
				for round := 0; !u.stopped(); round++ {
					ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
					mark := fmt.Sprintf("%s-%d-%d", name, i, round)
					if err := task.do(ctx, u, mark); err != nil {
						t.Errorf("%s at %s: %v", mark, time.Now().Format("15:04:05.000"), err)
					}
					cancel()
					u.mu.Lock()
					u.rounds[name]++
					u.mu.Unlock()
				}
			})
		}
	}
	return u
}

func (u *users) stopped() bool {
	select {
	case <-u.stop:
		return true
	default:
		return false
	}
}

// end stops the users and waits for what they do.
func (u *users) end() {
	u.once.Do(func() { close(u.stop) })
	u.active.Wait()
}

// work waits until each kind of user has completed one more round.
func (u *users) work() {
	u.t.Helper()
	count := func() map[string]int {
		u.mu.Lock()
		defer u.mu.Unlock()
		return maps.Clone(u.rounds)
	}
	before := count()
	polling.True(u.t, "work of all users", func() bool {
		now := count()
		for name := range tasks {
			if now[name] == before[name] {
				return false
			}
		}
		return true
	})
}

// waited records how long a client had to wait.
func (u *users) waited(kind string, d time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.pauses[kind] = max(u.pauses[kind], d)
}

// longest returns the longest pause since the last call, by the kind of user.
func (u *users) longest() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	var list []string
	for _, kind := range slices.Sorted(maps.Keys(u.pauses)) {
		list = append(list, fmt.Sprintf("%s %.1f s", kind, u.pauses[kind].Seconds()))
	}
	clear(u.pauses)
	return strings.Join(list, ", ")
}

// rc runs rc and returns its output.
func (u *users) rc(ctx context.Context, args ...string) (string, error) {
	cmd, stdout, stderr := u.c.RC(ctx, args...)
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("rc %s: %w\n%s", strings.Join(args, " "), err, stderr)
	}
	return stdout.String(), nil
}

// submitted remembers a job that must exist exactly once.
func (u *users) submitted(mark string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.marks = append(u.marks, mark)
}

// submitTask submits a job and reads its result later.
func submitTask(ctx context.Context, u *users, mark string) error {
	u.submitted(mark)
	begun := time.Now()
	id, err := u.rc(ctx, "run", "--gpus", "1", "--detach", "--", "sh", "-c", "echo "+mark)
	if err != nil {
		return err
	}
	u.waited("submit", time.Since(begun))
	id = strings.TrimSpace(id)
	if _, err := u.rc(ctx, "wait", id); err != nil {
		return err
	}
	if out, err := u.rc(ctx, "logs", id); err != nil || out != mark+"\n" {
		return fmt.Errorf("output of %s: %q, %w", id, out, err)
	}
	return nil
}

// followTask reads the output of a job that prints a line every 50 ms.
func followTask(ctx context.Context, u *users, mark string) error {
	const lines, interval = 100, 50 * time.Millisecond
	u.submitted(mark)
	cmd, _, stderr := u.c.RC(ctx, "run", "--gpus", "1", "--", "sh", "-c",
		fmt.Sprintf("i=0; while [ $i -lt %d ]; do i=$((i+1)); echo %s $i; sleep 0.05; done; exit 7", lines, mark))
	cmd.Stdout = nil
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	n, last := 0, time.Time{}
	for in := bufio.NewScanner(out); in.Scan(); last = time.Now() {
		if n++; in.Text() != fmt.Sprint(mark, " ", n) {
			err = fmt.Errorf("line %d is %q", n, in.Text())
		}
		if !last.IsZero() {
			u.waited("output", time.Since(last)-interval)
		}
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); err != nil || n != lines || code != 7 {
		return fmt.Errorf("%d lines, exit code %d, %w\n%s", n, code, err, stderr)
	}
	return nil
}

// holdTask reserves a device, runs two commands in the hold, and releases it.
func holdTask(ctx context.Context, u *users, mark string) error {
	id, err := u.rc(ctx, "hold", "--gpus", "1", "--ttl", "10m", "--reason", mark, "--detach")
	if err != nil {
		return err
	}
	id = strings.TrimSpace(id)
	for n := range 2 {
		cmd, stdout, stderr := u.c.RC(ctx, "exec", id, "--", "sh", "-c", fmt.Sprintf("cat; sleep 0.5; exit %d", n))
		cmd.Stdin = strings.NewReader(mark)
		_ = cmd.Run()
		if code := cmd.ProcessState.ExitCode(); stdout.String() != mark || code != n {
			return fmt.Errorf("rc exec in %s: %q, exit code %d\n%s", id, stdout, code, stderr)
		}
	}
	_, err = u.rc(ctx, "release", id)
	return err
}

// copyTask copies a file to a host and back.
func copyTask(ctx context.Context, u *users, mark string) error {
	data := bytes.Repeat([]byte(mark+"\n"), 300_000)
	from, there, back := filepath.Join(u.dir, mark), filepath.Join(u.dir, mark+".host"), filepath.Join(u.dir, mark+".back")
	if err := os.WriteFile(from, data, 0o600); err != nil {
		return err
	}
	defer func() { _, _, _ = os.Remove(from), os.Remove(u.c.Agent.Path(there)), os.Remove(back) }()
	if _, err := u.rc(ctx, "cp", "-q", from, "box:gpu0:"+there); err != nil {
		return err
	}
	if _, err := u.rc(ctx, "cp", "-q", "box:gpu0:"+there, back); err != nil {
		return err
	}
	if got, err := os.ReadFile(back); err != nil || !bytes.Equal(got, data) {
		return fmt.Errorf("%d bytes came back instead of %d, %w", len(got), len(data), err)
	}
	return nil
}

// terminalTask types lines on a terminal and waits for the echo of each.
func terminalTask(ctx context.Context, u *users, mark string) error {
	const lines = 20
	u.submitted(mark)
	keyboard, err := openKeyboard(80, 24)
	if err != nil {
		return err
	}
	defer keyboard.Close()
	cmd, _, stderr := u.c.RC(ctx, "run", "--gpus", "1", "--tty", "--", "sh", "-c",
		fmt.Sprintf("stty -echo; echo ready; n=0; while [ $n -lt %d ]; do read line; n=$((n+1)); echo got $line; done; exit 5 # %s", lines, mark))
	cmd.Stdout = nil
	screen, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	keyboard.Join(cmd)
	if err := cmd.Start(); err != nil {
		return err
	}
	n, typed := 0, time.Now()
	for in := bufio.NewScanner(screen); in.Scan(); {
		text := strings.TrimSpace(in.Text())
		if want := fmt.Sprintf("got line%d", n); n > 0 && text != want || n == 0 && text != "ready" {
			err = fmt.Errorf("%q instead of %q", text, want)
			break
		}
		if n > 0 {
			u.waited("terminal", time.Since(typed))
		}
		time.Sleep(100 * time.Millisecond) // the speed of a person
		if n++; n <= lines {
			typed = time.Now()
			fmt.Fprintf(keyboard, "line%d\n", n)
		}
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); err != nil || n != lines+1 || code != 5 {
		return fmt.Errorf("%d lines, exit code %d, %w\n%s", n, code, err, stderr)
	}
	return nil
}

// readTask runs the commands that people look at.
func readTask(ctx context.Context, u *users, _ string) error {
	for _, args := range [][]string{{"status"}, {"ps", "-o", "json"}, {"devices", "-o", "json"}, {"hosts"}, {"version"}} {
		begun := time.Now()
		if _, err := u.rc(ctx, args...); err != nil && args[0] != "status" { // it reports the restart
			return err
		}
		u.waited("read", time.Since(begun))
	}
	return nil
}

// checkOnce requires that each submitted job exists exactly once.
func (u *users) checkOnce() {
	u.t.Helper()
	found := map[string]int{}
	for cursor := ""; ; {
		var page struct {
			Jobs []struct{ Command []string }
			Next string `json:"next_cursor"`
		}
		status, body, err := u.c.Get(u.c.Nodes[0], "/v1/jobs?limit=200&cursor="+cursor)
		if err != nil || status != 200 || json.Unmarshal(body, &page) != nil {
			u.t.Fatalf("list of jobs: %d %s %v", status, body, err)
		}
		for _, job := range page.Jobs {
			script := strings.Join(job.Command, " ")
			for _, mark := range u.marks {
				if strings.HasSuffix(script, " "+mark) || strings.Contains(script, " "+mark+" ") {
					found[mark]++
				}
			}
		}
		if cursor = page.Next; cursor == "" {
			break
		}
	}
	for _, mark := range u.marks {
		if found[mark] != 1 {
			u.t.Errorf("%s was submitted %d times", mark, found[mark])
		}
	}
	u.t.Logf("%d jobs, each once", len(u.marks))
}

// TestRollingRestartsCauseNoError: each controller and then each agent is restarted, with SIGTERM and with
// kill -9, while 20 clients submit jobs, follow output, use holds and terminals, copy files and read.
func TestRollingRestartsCauseNoError(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 8})
	agents := []*Proc{c.Agent, c.AddHost("far", 16)}
	u := startUsers(t, c)
	u.work()
	t.Logf("longest pauses without a restart: %s", u.longest())
	for _, how := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		for _, n := range c.Nodes {
			leader := c.Leader() == n
			n.End(how)
			n.Start(t)
			c.ready(n)
			u.work()
			t.Logf("%v of %s (leader: %v): longest pauses: %s", how, n.ID, leader, u.longest())
		}
		for _, agent := range agents {
			agent.End(how)
			agent.Start(t)
			u.work()
			t.Logf("%v of agent %s: longest pauses: %s", how, agent.ID, u.longest())
		}
	}
	u.end()
	u.checkOnce()
}
