package proc

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
)

// newCgroup returns a cgroup for a job and removes it at the end of the test, or skips the test.
func newCgroup(t *testing.T) string {
	t.Helper()
	path, err := MakeCgroup("j-7", rand.Text(), t.TempDir())
	if errors.Is(err, ErrNoCgroup) {
		t.Skipf("cannot create a cgroup on this machine: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		killCgroup(path)
		await.True(t, "the removal of the cgroup", func() bool { return !errors.Is(RemoveCgroup(path), ErrPopulated) })
		if err := RemoveCgroup(path); err != nil {
			t.Error(err)
		}
	})
	return path
}

// waitTimeout is long, because a busy machine must not fail a test.
const waitTimeout = time.Minute

// startIn runs a program in a cgroup, in its own session. The test waits for its end in the
// cleanup.
func startIn(t *testing.T, cgroup string, env []string, argv ...string) ID {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(env, "PATH="+os.Getenv("PATH"))
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	if cgroup != "" {
		dir, err := os.Open(cgroup)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = dir.Close() }()
		cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(dir.Fd())
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	id, err := Identify(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	waited := make(chan struct{})
	go func() { defer close(waited); _ = cmd.Wait() }()
	t.Cleanup(func() { _ = Signal(id, unix.SIGKILL); <-waited })
	return id
}

func ids(list []Process) (out []ID) {
	for _, p := range list {
		out = append(out, p.ID)
	}
	return out
}

func TestJobCgroupNames(t *testing.T) {
	mark := rand.Text()
	for name, want := range map[string]bool{
		cgroupName("j-48213", mark): true,
		"rc-local.service":          false, "rc-" + mark: false, "rc-j-7-" + strings.ToLower(mark): false, "rc-j-7-" + mark + "x": false, "user.slice": false,
	} {
		if isJobCgroup(name) != want {
			t.Errorf("%q: %v, want %v", name, !want, want)
		}
	}
	if err := RemoveCgroup("/sys/fs/cgroup/user.slice"); err == nil {
		t.Error("removed a cgroup that belongs to no job")
	}
}

// As with systemd: the agent and the jobs have a unit each.
func TestCgroupsOfJobsAreInTheirUnit(t *testing.T) {
	slice := newCgroup(t)
	agent, jobs := filepath.Join(slice, "rcd-agent.service"), filepath.Join(slice, jobsUnit)
	create := func() string {
		t.Helper()
		made := filepath.Join(t.TempDir(), "made")
		startIn(t, agent, []string{partName + "=makecgroup " + made}, "/proc/self/exe")
		await.True(t, "the new cgroup", func() bool { _, err := os.Stat(made); return err == nil })
		path, err := os.ReadFile(made)
		if err != nil {
			t.Fatal(err)
		}
		return string(path)
	}
	if err := os.Mkdir(agent, 0o755); err != nil {
		t.Fatal(err)
	}
	if path := create(); filepath.Dir(path) != agent {
		t.Errorf("%s, want it in %s", path, agent)
	}
	if err := os.Mkdir(jobs, 0o755); err != nil {
		t.Fatal(err)
	}
	path := create()
	if filepath.Dir(path) != jobs {
		t.Errorf("%s, want it in %s", path, jobs)
	}
	startIn(t, path, nil, "sleep", "60")
}

func TestDetachedProcessIsFoundByCgroup(t *testing.T) {
	cgroup := newCgroup(t)
	dir := t.TempDir()
	// The parent ends, so only the cgroup connects the process with the job.
	startIn(t, cgroup, nil, "sh", "-c", `cd "$0"; env -i setsid sh -c 'trap "" TERM; echo $$ > pid.new; mv pid.new pid; while :; do sleep 1; done' & wait; exit`, dir)
	await.True(t, "the PID file", func() bool { _, err := os.Stat(filepath.Join(dir, "pid")); return err == nil })
	raw, _ := os.ReadFile(filepath.Join(dir, "pid"))
	var pid int
	if _, err := fmt.Sscan(string(raw), &pid); err != nil {
		t.Fatal(err)
	}
	escapee, err := Identify(pid)
	if err != nil {
		t.Fatal(err)
	}
	found, err := Find(Target{Cgroup: cgroup})
	if err != nil || !slices.Contains(ids(found), escapee) {
		t.Fatalf("found %+v, %v; want %v among them", found, err, escapee)
	}
	if err := RemoveCgroup(cgroup); !errors.Is(err, ErrPopulated) {
		t.Errorf("removed while populated: %v", err)
	}
	left, err := KillTree(context.Background(), Target{Cgroup: cgroup}, 100*time.Millisecond)
	if err != nil || len(left) > 0 || Alive(escapee) {
		t.Fatalf("left %+v, %v; escapee alive: %v", left, err, Alive(escapee))
	}
	if err := RemoveCgroup(cgroup); err != nil {
		t.Error(err)
	}
	if err := RemoveCgroup(cgroup); err != nil {
		t.Errorf("again: %v", err)
	}
	if found, err := Find(Target{Cgroup: cgroup}); err != nil || len(found) > 0 {
		t.Errorf("a removed cgroup: %+v, %v", found, err)
	}
}

func TestNestedCgroupsBelongToJob(t *testing.T) {
	cgroup := newCgroup(t)
	into := filepath.Join(cgroup, "a", "b")
	if err := os.MkdirAll(into, 0o755); err != nil {
		t.Fatal(err)
	}
	id := startIn(t, "", nil, "sleep", "60")
	if err := os.WriteFile(filepath.Join(into, "cgroup.procs"), fmt.Append(nil, id.PID), 0); err != nil {
		t.Fatal(err)
	}
	found, err := Find(Target{Cgroup: cgroup})
	if err != nil || !slices.Equal(ids(found), []ID{id}) {
		t.Fatalf("found %+v, %v; want %v", found, err, id)
	}
	left, err := KillTree(context.Background(), Target{Cgroup: cgroup}, 0)
	if err != nil || len(left) > 0 || Alive(id) {
		t.Fatalf("left %+v, %v", left, err)
	}
	if err := RemoveCgroup(cgroup); err != nil {
		t.Error(err)
	}
}

func TestInvisibleCgroupMembersAreReported(t *testing.T) {
	cgroup := newCgroup(t)
	id := startIn(t, cgroup, nil, "sleep", "60")
	s := scan{target: Target{Cgroup: cgroup}, byPID: map[int]int{}, in: map[int]bool{}} // as if it was forked after the list was read
	if invisible, err := s.byCgroup(); err != nil || !invisible {
		t.Errorf("unseen: %v, %v; want true", invisible, err)
	}
	s.list, s.byPID[id.PID] = []Process{{ID: ID{id.PID, id.Start - 1}}}, 0 // the list has an older process with the same PID
	if invisible, err := s.byCgroup(); err != nil || !invisible || len(s.in) > 0 {
		t.Errorf("unseen: %v, %v; taken in: %v", invisible, err, s.in)
	}
	if p := invisibleIn(cgroup); Alive(p.ID) || !errors.Is(Signal(p.ID, unix.SIGKILL), ErrGone) {
		t.Error("the placeholder is a real process")
	}
	if _, err := Find(Target{Cgroup: filepath.Join(t.TempDir(), "gone", cgroupName("j", rand.Text()))}); err == nil {
		t.Error("an invisible hierarchy was treated as an empty cgroup")
	}
}

func TestCgroupOfCallerIsNotKilled(t *testing.T) {
	cgroup, done := newCgroup(t), filepath.Join(t.TempDir(), "done")
	child := startIn(t, cgroup, []string{partName + "=killcgroup " + cgroup + " " + done}, "/proc/self/exe")
	await.True(t, "the end of the child", func() bool { _, err := os.Stat(done); return err == nil || !Alive(child) })
	if !Alive(child) {
		t.Error("the caller killed itself")
	}
}

func TestSurvivorsAreFoundByCgroup(t *testing.T) {
	cgroup, other := newCgroup(t), newCgroup(t)
	mine, foreign := startIn(t, cgroup, nil, "sleep", "60"), startIn(t, other, nil, "sleep", "60")
	empty := newCgroup(t)
	check, err := Survivors([]Target{{Cgroup: cgroup}}, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if found := ids(check.Found); slices.Contains(found, mine) || !slices.Contains(found, foreign) {
		t.Errorf("found %+v; want %v and not %v", check.Found, foreign, mine)
	}
	for _, p := range check.Found {
		if strings.Contains(p.Command, empty) || strings.Contains(p.Command, cgroup) {
			t.Errorf("found by mistake: %+v", p)
		}
	}
	list, err := JobCgroups()
	if err != nil {
		t.Fatal(err)
	}
	populated := map[string]bool{}
	for _, c := range list {
		if c.Owner == "" && (c.Path == cgroup || c.Path == other || c.Path == empty) { // others may be created at the same time
			t.Errorf("%s has no owner", c.Path)
		}
		populated[c.Path] = c.Populated
	}
	for path, want := range map[string]bool{cgroup: true, other: true, empty: false} {
		if got, ok := populated[path]; !ok || got != want {
			t.Errorf("%s: listed %v, populated %v", path, ok, got)
		}
	}
}

// A user with a delegated part of the hierarchy can create a cgroup with any name, and nest cgroups
// so deeply that their path cannot be opened.
func TestCgroupsOfOtherUsersAreIgnored(t *testing.T) {
	cgroup := newCgroup(t)
	id := startIn(t, cgroup, nil, "sleep", "60")
	named := func() bool {
		t.Helper()
		check, err := Survivors(nil, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		return slices.Contains(ids(check.Found), id)
	}
	if !named() {
		t.Error("a process in the cgroup of a job was not found")
	}
	if err := os.Chown(cgroup, 65534, 65534); err != nil {
		t.Skip("cannot give a cgroup to another user: ", err)
	}
	long := strings.Repeat("x", 200)
	at, err := unix.Open(filepath.Dir(cgroup), unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	var parents []int
	defer func() {
		for _, parent := range slices.Backward(parents) {
			if err := unix.Unlinkat(parent, long, unix.AT_REMOVEDIR); err != nil {
				t.Error(err)
			}
			_ = unix.Close(parent)
		}
	}()
	for range unix.PathMax/len(long) + 1 {
		if err := unix.Mkdirat(at, long, 0o755); err != nil {
			t.Fatal(err)
		}
		parents = append(parents, at)
		if at, err = unix.Openat(at, long, unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err != nil {
			t.Fatal(err)
		}
	}
	_ = unix.Close(at)
	if named() {
		t.Error("a process in a cgroup of another user was reported as a survivor")
	}
}

// Containers may share a cgroup hierarchy but no PID namespace. A process there blocks the devices
// of this installation only if it is in the cgroup of one of its jobs.
func TestInvisibleProcessesCountForTheirInstallation(t *testing.T) {
	cgroup := newCgroup(t)
	startIn(t, cgroup, nil, "sleep", "60")
	blind := scan{byPID: map[int]int{}} // as seen from another PID namespace
	jobs := filepath.Dir(ownerOf(cgroup))
	for place, want := range map[string]bool{jobs: true, t.TempDir(): false} {
		members, err := blind.cgroupsBeyond(nil, place, func(string) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(members.invisible, func(p Process) bool { return strings.Contains(p.Command, cgroup) }); got != want {
			t.Errorf("for jobs in %s: found %v, want %v", place, got, want)
		}
	}
}

func TestMarkedFindsAllProcessesOfTheJobsWithAnEntry(t *testing.T) {
	cgroup := newCgroup(t)
	entry := "RC_LEASE_TOKEN=" + rand.Text()
	marked := startIn(t, cgroup, []string{entry}, "sleep", "1000")
	sameCgroup := startIn(t, cgroup, nil, "sleep", "1000")
	parent := startIn(t, "", []string{entry}, "sh", "-c", "env -i sleep 1000 & wait")
	other := startIn(t, "", []string{entry + "x"}, "sleep", "1000")
	await.True(t, "the start of the child", func() bool { // the child has started
		pids, err := Marked(entry)
		return err == nil && len(pids) == 4 && pids[marked.PID] && pids[sameCgroup.PID] && pids[parent.PID] && !pids[other.PID]
	})
	if left, err := KillTree(context.Background(), Target{Marks: []string{entry}}, time.Second); err != nil || len(left) > 0 {
		t.Errorf("left %+v, %v", left, err)
	}
}
