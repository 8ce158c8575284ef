package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/disk/filelock"
	"rcd/internal/files/worktree"
	"rcd/wire"
)

// treeOf describes the files and links below a directory, as in "out/score=1 out/latest->score".
func treeOf(t *testing.T, dir string) string {
	t.Helper()
	var all []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			all = append(all, name+"->"+target)
		} else if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil && len(text) > 20 {
			all = append(all, name)
		} else if err == nil {
			all = append(all, name+"="+strings.TrimSpace(string(text)))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, " ")
}

func wantTree(t *testing.T, dir, want string) {
	t.Helper()
	if got := treeOf(t, dir); got != want {
		t.Errorf("the directory has\n%s\nwant\n%s", got, want)
	}
}

// desk is a directory in which a user runs rc.
type desk struct {
	*Cluster
	t   *testing.T
	dir string
	env []string
}

func (c *Cluster) desk(t *testing.T) *desk { return &desk{Cluster: c, t: t, dir: t.TempDir()} }

func (d *desk) write(name, text string) {
	d.t.Helper()
	path := filepath.Join(d.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		d.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		d.t.Fatal(err)
	}
}

// rc requires an exit code, and a text in stderr. It returns stdout, or else stderr.
func (d *desk) rc(code int, message string, args ...string) string {
	d.t.Helper()
	cmd, stdout, stderr := d.RC(d.t.Context(), args...)
	cmd.Dir, cmd.Env = d.dir, append(cmd.Env, d.env...)
	_ = cmd.Run()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(stderr.String(), message) {
		d.t.Fatalf("rc %q: %v, want exit code %d and %q:\n%s%s", args, cmd.ProcessState, code, message, stdout, stderr)
	}
	if stdout.Len() == 0 {
		return stderr.String()
	}
	return strings.TrimSpace(stdout.String())
}

func TestFetchKeepsTheEditsOfTheAfternoon(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	d.write("exp/model.py", "morning")
	d.write("exp/config", "morning")
	d.write("exp/notes", "morning")
	id := d.rc(0, "", "run", "--sync", ".", "--cwd", "exp", "--detach", "--", "sh", "-c",
		"echo job > config; echo job > notes; mkdir -p out ../.git/hooks; echo 1 > out/score; echo x > ../.git/hooks/pre-commit; exit 3")
	d.write("exp/model.py", "afternoon")
	d.write("exp/notes", "afternoon")
	if out := d.rc(3, "kept your exp/notes; the job's version is exp/notes."+id, "wait", "--fetch", id); !strings.Contains(out, "never writes into .git") {
		t.Errorf("rc does not name what it has left out:\n%s", out)
	}
	all := "exp/config=job exp/model.py=afternoon exp/notes=afternoon exp/notes.j-1=job exp/out/score=1"
	wantTree(t, d.dir, all)
	d.rc(0, "already here", "fetch", id, "exp")
	d.rc(3, `no results at "exp/model.py"`, "fetch", id, "exp/model.py")
	d.rc(3, "rc fetch last exp", "fetch", "exp")

	// In a subdirectory, a path is the one at which the file will be.
	if err := os.RemoveAll(filepath.Join(d.dir, "exp/out")); err != nil {
		t.Fatal(err)
	}
	below := &desk{Cluster: c, t: t, dir: filepath.Join(d.dir, "exp")}
	var final struct{ Fetch struct{ Written []string } }
	if err := json.Unmarshal([]byte(below.rc(0, "", "fetch", "last", "out", "-o", "json")), &final); err != nil || !slices.Equal(final.Fetch.Written, []string{"exp/out/score"}) {
		t.Errorf("the final object has %+v, error %v", final, err)
	}
	wantTree(t, d.dir, all)

	// Another machine does not know the directory.
	other := c.desk(t)
	other.env = []string{"XDG_CACHE_HOME=" + t.TempDir()}
	other.rc(0, "j-1/exp/config", "fetch")
	wantTree(t, other.dir, "j-1/.rc-fetched j-1/exp/config=job j-1/exp/notes=job j-1/exp/out/score=1")
	if out := other.rc(0, "", "run", "--sync", ".", "--", "sh", "-c", "echo sent $(ls -A)"); out != "sent" {
		t.Errorf("the next job has %q, want no files", out)
	}
}

// longListing is a command that writes more files than a page of results can list.
var longListing = fmt.Sprintf("mkdir -p many; (cd many; seq -f %%0200g %d | xargs touch)", wire.MaxPageListing/200)

func TestAFetchListsAndDownloadsInOneTransferJob(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	d.write(".rc.yaml", "defaults: {mirror: true}")
	d.rc(0, "from job j-1", "run", "--", "sh", "-c", "echo 1 > plot")
	d.rc(0, "", "run", "--", "true")
	c.wantTransfers(0)
	d.rc(0, "from job j-3", "run", "--", "sh", "-c", "head -c 5M /dev/urandom > model")
	d.rc(0, "from job j-5", "run", "--", "sh", "-c", longListing)
	d.rc(0, "already here", "fetch", "j-5")
	for _, transfer := range []string{"j-4", "j-6", "j-7"} { // j-7 had nothing to download
		c.waitJob(transfer, "succeeded")
	}
	c.wantTransfers(3)
}

// startFetch starts rc fetch, and returns a function that waits for it to succeed.
func (d *desk) startFetch(id string) (wait func()) {
	d.t.Helper()
	cmd, _, stderr := d.RC(d.t.Context(), "fetch", id)
	cmd.Dir = d.dir
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	return func() {
		d.t.Helper()
		if err := cmd.Wait(); err != nil {
			d.t.Fatalf("rc fetch %s: %v\n%s", id, err, stderr)
		}
	}
}

// An idle transfer job counts against its host's limit, and prevents the deletion of the job's directory.
func TestAFetchHoldsNoTransferWhileItWaitsForTheProject(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	d.write(".rc.yaml", "defaults: {mirror: true}")
	d.rc(0, "", "run", "--detach", "--", "sh", "-c", longListing)
	d.rc(0, "", "wait", "j-1", "--fetch")
	lock, err := os.OpenFile(filepath.Join(d.dir, worktree.RecordLock), os.O_RDWR, 0)
	if err != nil || !filelock.Try(lock) {
		t.Fatalf("cannot lock the project: %v", err)
	}
	wait := d.startFetch("j-1") // it has nothing to download
	c.waitJob("j-3", "succeeded")
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	wait()
}

// Fetches that each held a transfer on one host while they waited for another could block each other forever.
func TestAFetchHoldsNoTransferWhileItWaitsForAnotherHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 1)
	d, end := c.desk(t), c.SharedDir()+"/end"
	d.rc(0, "", "run", "--sync", ".", "--detach", "--hosts", "2", "--", "sh", "-c", "echo 1 > rank$NODE_RANK; echo written; "+waitForFile(end))
	for _, rank := range []string{"j-1", "j-2"} { // only a transfer can list a running job
		c.waitPrinted("written", "logs", rank)
	}
	if err := c.Hosts[1].Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	wait := d.startFetch("j-1")
	c.Eventually("the end of the transfer that listed the other host", func() error {
		for _, transfer := range []string{"j-3", "j-4"} {
			var view wire.JobView
			if err := c.read(c.Nodes[0], "/v1/jobs/"+transfer, &view); err == nil && view.Job.State == "succeeded" {
				return nil
			}
		}
		return errors.New("neither j-3 nor j-4 has succeeded")
	})
	if err := c.Hosts[1].Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	wait()
	wantTree(t, d.dir, "rank0=1 rank1=1")
	touch(t, end)
}

// A write through a memory map can leave a file's size and time unchanged. touch imitates that.
func TestTheLastFetchFindsChangesThatKeepSizeAndTime(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("mkdir -p out; rc volume add out --on box --outputs")
	u.wants(`id=$(rc run --detach -d box:gpu0 sh -c 'put() { for f in map out/map; do yes $1 | head -c 100000 >new; touch -d @$t new; mv new $f; done; }
			t=$(date +%s); put one; echo started; until test -e out/stop; do sleep .1; done; put two')
		until rc logs $id | grep -q started; do sleep .1; done
		rc fetch $id; head -qn1 map out/map; touch stop; rc cp stop $id:out/; rc wait $id >&2; rc fetch $id; head -qn1 map out/map`, "one\none\ntwo\ntwo")
	u.says(0, "rc fetch -o json", `"written":\[\],"bytes":0,"sent":0`)
}

func TestFetchBringsArraysRanksAndStoredResults(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 1)
	d := c.desk(t)
	d.write(".rc.yaml", "defaults: {sync: ., fetch: true}")
	d.rc(1, "fetched 2 files", "run", "--results", "out", "--each", "n=1,2", "--", "sh", "-c", "echo {n} > out; touch scratch; [ {n} = 1 ]")
	wantTree(t, d.dir, ".rc.yaml a-1/.rc-fetched a-1/j-1/out=1 a-1/j-2/out=2 a-1/members.csv")
	if err := os.RemoveAll(filepath.Join(d.dir, "a-1")); err != nil {
		t.Fatal(err)
	}

	d.rc(0, "fetched 2 files", "run", "--hosts", "2", "--", "sh", "-c", "echo $RC_JOB_ID | wc -l > rank$NODE_RANK; sleep 0.5")
	wantTree(t, d.dir, ".rc.yaml rank0=1 rank1=1")

	id := d.rc(0, "", "run", "--detach", "-d", "far:gpu0", "--results", "count", "--", "sh", "-c", "echo x >> count")
	d.rc(0, "rc fetch "+id, "wait", id)
	c.waitStored(true, id)
	c.PowerOff(c.Hosts[1])
	d.rc(0, "fetched 1 file", "fetch", id)
	d.rc(0, "fetched 1 file", "again", id, "--sync", ".", "-d", "box:gpu0")
	d.rc(0, "", "again", "last", "--sync", ".", "--no-fetch")
	wantTree(t, d.dir, ".rc.yaml count=x\nx rank0=1 rank1=1")

	d.rc(2, "rc wait --fetch", "run", "--fetch", "--detach", "--", "true")
	d.rc(2, "--sync", "run", "--fetch", "--profile", "none", "--", "true")
}

func TestAutomaticFetchLeavesLargeFilesAndReportsAFailedCopy(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	d.rc(0, "Fetch the rest: rc fetch j-1", "run", "--sync", ".", "--fetch", "--", "sh", "-c", "truncate -s 1025M model.pt; echo 1 > score")
	wantTree(t, d.dir, "score=1")

	// A file has the name of the directory in which rc collects the results.
	for _, code := range []struct{ job, rc int }{{0, 125}, {7, 7}} {
		id := d.rc(0, "", "run", "--sync", ".", "--detach", "--", "sh", "-c", fmt.Sprint("echo 2 > score; exit ", code.job))
		d.write("."+id+".rc-part", "")
		d.rc(code.rc, "Try again: rc fetch "+id, "wait", "--fetch", id)
	}
}

func TestAnInterruptedFetchContinuesAfterOneOfOtherPaths(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	d := c.desk(t)
	d.rc(0, "", "run", "--sync", ".", "--", "sh", "-c", "head -c 2M /dev/zero > model.pt; echo 1 > score; echo 2 > other")
	const part = ".j-1.rc-part/j-1/.model.pt.rc-part"
	d.write(part, strings.Repeat("\x00", 1<<20))
	d.rc(0, "fetched 1 file", "fetch", "j-1", "score")
	wantTree(t, d.dir, ".j-1.rc-part/.gitignore=* "+part+" .j-1.rc-part/lock= score=1")

	// The test is a fetch that holds the lock, and brings a file.
	lock, err := os.Open(filepath.Join(d.dir, ".j-1.rc-part/lock"))
	if err != nil || syscall.Flock(int(lock.Fd()), syscall.LOCK_EX) != nil {
		t.Fatalf("could not take the lock: %v", err)
	}
	aside := filepath.Join(t.TempDir(), "score")
	if err := os.Rename(filepath.Join(d.dir, "score"), aside); err != nil {
		t.Fatal(err)
	}
	waiting := func(args ...string) (*exec.Cmd, func() string) {
		cmd, _, _ := c.RC(t.Context(), args...)
		cmd.Stderr = nil
		pipe, err := cmd.StderrPipe()
		if err != nil || cmd.Start() != nil {
			t.Fatalf("could not start rc: %v", err)
		}
		said := bufio.NewReader(pipe)
		if line, _ := said.ReadString('\n'); !strings.Contains(line, "waiting for another fetch") {
			t.Fatalf("rc has printed %q, want that it waits", line)
		}
		return cmd, func() string {
			rest, _ := io.ReadAll(said)
			return fmt.Sprint(string(rest), cmd.Wait())
		}
	}
	cmd, end := waiting("fetch", "j-1", "model.pt", "score")
	_ = cmd.Process.Signal(syscall.SIGINT)
	if said := end(); !strings.Contains(said, "Continue: rc fetch j-1 model.pt score\n") {
		t.Errorf("want the same paths in the advice: %s", said)
	}
	_, end = waiting("fetch", "j-1", "model.pt", "score")
	if err := errors.Join(os.Rename(aside, filepath.Join(d.dir, "score")), lock.Close()); err != nil {
		t.Fatal(err)
	}
	if said := end(); !strings.Contains(said, "fetched 1 file") {
		t.Errorf("want only the file that is still missing: %s", said)
	}
	wantTree(t, d.dir, "model.pt score=1")
}

func TestWatchContinuesALogThroughTheLossOfTheLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	d, signals := c.desk(t), c.SharedDir()
	const first = 1 << 20
	id := d.rc(0, "", "run", "--sync", ".", "--detach", "--", "sh", "-c", fmt.Sprintf("%s; mkdir runs; head -c %d /dev/urandom > new; mv new runs/events; touch other; %s; echo end >> runs/events",
		waitForFile(signals+"/begin"), first, waitForFile(signals+"/end")))
	cmd, stdout, stderr := c.RC(t.Context(), "fetch", id, "runs", "--watch", "-o", "json")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	touch(t, signals+"/begin")
	var log *os.File
	c.Eventually("the first part of the log", func() (err error) {
		log, err = os.Open(filepath.Join(d.dir, "runs/events"))
		return err
	})
	c.Leader().End(syscall.SIGKILL)
	touch(t, signals+"/end")
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v: %s", err, stderr)
	}
	end := make([]byte, 4)
	if _, err := log.ReadAt(end, first); err != nil || string(end) != "end\n" || log.Close() != nil {
		t.Errorf("the open log ends with %q, %v", end, err)
	}
	var final struct{ Fetch struct{ Sent int64 } }
	if err := json.Unmarshal(stdout.Bytes(), &final); err != nil || final.Fetch.Sent != first+int64(len(end)) {
		t.Errorf("want each byte once: %s, %v", stdout, err)
	}
	wantTree(t, d.dir, "runs/events")
}
