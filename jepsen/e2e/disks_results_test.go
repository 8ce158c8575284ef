package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/internal/disk/room"
)

// startSmall returns a cluster with the host "small", whose disk has that many MiB.
func startSmall(t *testing.T, size int64) (*Cluster, *Proc) {
	t.Helper()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, Disks: map[string]int64{"small": size}})
	return c, c.AddHost("small", 4)
}

// onSmall returns the arguments of rc that run a script with the files of p on a device of the host "small".
func (p *project) onSmall(device, script string, flags ...string) []string {
	return append(append([]string{"run", "-n", "--detach", "--sync", p.dir, "-d", "small:" + device}, flags...), "--", "sh", "-c", script)
}

// ageDirectories restarts an agent as if it were upgraded from a build that has only the times of directories.
func (c *Cluster) ageDirectories(host *Proc, age time.Duration, jobs ...string) {
	c.t.Helper()
	host.End(syscall.SIGTERM)
	then := time.Now().Add(-age)
	for _, job := range jobs {
		acks, _ := filepath.Glob(filepath.Join(host.DataDir, "jobs", strings.TrimPrefix(job, "j-")+"-*", "acked"))
		for _, path := range append(acks, filepath.Join(host.DataDir, "files", job)) {
			if err := os.Chtimes(path, time.Time{}, then); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	if err := os.Remove(filepath.Join(host.DataDir, "ages.json")); err != nil {
		c.t.Fatal(err)
	}
	host.Start(c.t)
}

// wantResult fetches a file of a job.
func (c *Cluster) wantResult(path, want string, flags ...string) {
	c.t.Helper()
	to := filepath.Join(c.t.TempDir(), "fetched")
	c.MustRC(append([]string{"cp", path, to}, flags...)...)
	if got, err := os.ReadFile(to); err != nil || string(got) != want {
		c.t.Errorf("%s has %q, want %q: %v", path, got, want, err)
	}
}

// statusHas waits until rc status has a text, or no longer has it.
func (c *Cluster) statusHas(text string, want bool) {
	c.t.Helper()
	c.Eventually(fmt.Sprintf("%q in rc status: %v", text, want), func() error {
		out, _, _ := c.exitOf("", "status")
		if strings.Contains(strings.Join(strings.Fields(out), " "), text) != want {
			return fmt.Errorf("the status is:\n%s", out)
		}
		c.t.Log(out)
		return nil
	})
}

func TestASweepOnASmallDiskCostsNoResults(t *testing.T) {
	t.Parallel()
	c, small := startSmall(t, 200)
	p := newProject(t, 10<<20)
	model := c.submit(newProject(t, 1000).onSmall("gpu1", "echo weights > model", "--as", "bob")...)
	c.MustRC("wait", model)
	array := c.submit(p.onSmall("gpu0", "echo {seed} > out", "--each", "seed=1-25")...)
	c.MustRC("wait", array)

	c.Eventually("a free tenth of the disk", func() error {
		disk, err := room.Stat(small.DataDir)
		if err == nil && disk.Free.Bytes < disk.Size.Bytes/10 {
			err = fmt.Errorf("%+v", disk)
		}
		return err
	})
	c.wantResult(model+":model", "weights\n", "--as", "bob")
	first := strings.Replace(array, "a-", "j-", 1)
	if retained, _ := filepath.Glob(small.DataDir + "*/*/j-*/out"); len(retained) != 25 {
		t.Errorf("%d of 25 results are left", len(retained))
	}
	c.wantRefusal("deleted all but the results", "cp", first+":data", t.TempDir())
	c.wantResult(first+":out", "1\n") // last, because the host may delete what has been fetched

	// A running job gets the room of the copies that are left, although it writes much more than is free.
	const write = `for i in $(seq 12); do
		until [ $(df -m --output=avail . | tail -1) -ge 15 ]; do sleep 0.1; done
		head -c 5M /dev/zero >> big || exit 1
	done`
	c.MustRC("wait", c.submit(newProject(t, 1000).onSmall("gpu1", write, "--as", "bob")...))
	c.statusHas("small's disk", false)
	c.WaitReady(4)
}

func TestAFullHostWarnsAndKeepsEverybodysResults(t *testing.T) {
	t.Parallel()
	c, small := startSmall(t, 200)
	p := newProject(t, 1000)
	model := c.submit(p.onSmall("gpu0", "echo weights > model; head -c 20M /dev/zero > more", "--as", "bob")...)
	large := c.submit(p.onSmall("gpu0", "echo 1 > step; head -c 50M /dev/zero > out")...)
	c.MustRC("wait", model, large)
	leave(t, small, 15)
	c.statusHas("small's disk is nearly full", true)
	leave(t, small, 5)
	c.statusHas("small's disk is full", true)
	c.waitFiles(small, "j-*/data", 0)
	c.wantResult(model+":model", "weights\n", "--as", "bob")
	c.wantResult(large+":step", "1\n")

	c.MustRC("files", large, "--delete")
	c.statusHas("small's disk", false)
	c.wantRefusal("its owner ran rc files --delete", "cp", large+":out", t.TempDir())
	c.MustRC("cp", large+":/tmp/other5", t.TempDir())
}

func TestAModelBesideThePathsOfResultsStaysOnANearlyFullDisk(t *testing.T) {
	t.Parallel()
	c, small := startSmall(t, 200)
	job := c.submit(newProject(t, 1000).onSmall("gpu0", "mkdir out; echo loss > out/log; echo weights > model", "--results", "out")...)
	c.MustRC("wait", job)
	c.waitStored(true, job)
	leave(t, small, 8)
	c.waitFiles(small, job+"/data", 0)
	c.wantResult(job+":model", "weights\n")
}

// waitFiles waits until the directories of the jobs on a host have that many files with a pattern, and returns them.
func (c *Cluster) waitFiles(host *Proc, pattern string, want int) (found []string) {
	c.t.Helper()
	c.Eventually(fmt.Sprint(want, " of ", pattern), func() error {
		if found, _ = filepath.Glob(host.DataDir + "*/*/" + pattern); len(found) != want {
			return fmt.Errorf("found %q", found)
		}
		return nil
	})
	return found
}

func TestKilledJobsWithRetriesDoNotBlockTheDisk(t *testing.T) {
	t.Parallel()
	c, _ := startSmall(t, 100)
	p := newProject(t, 10<<20)
	for range 17 {
		job := c.submit(p.onSmall("gpu0", "exec sleep 600", "--retries", "1")...)
		c.waitJob(job, "running")
		c.MustRC("kill", job)
	}
	c.wantRun(newProject(t, 40<<20), true, "-d", "small:gpu0")
}

// leave fills the disk of a host until that many percent are free.
func leave(t *testing.T, host *Proc, percent int64) {
	t.Helper()
	disk, err := room.Stat(host.DataDir)
	if err == nil {
		err = os.WriteFile(host.Path(fmt.Sprint("/tmp/other", percent)), make([]byte, disk.Free.Bytes-disk.Size.Bytes*percent/100), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnAFullHostOnlyFilesOutsideOfResultsExpire(t *testing.T) {
	t.Parallel()
	c, small := startSmall(t, 200)
	p := newProject(t, 1000)
	const train = "mkdir out; echo loss > out/log; echo 60 > step; head -c 20M /dev/zero > ckpt; "
	failed := c.submit(p.onSmall("gpu0", train+"exit 1", "--results", "out")...)
	stopped := c.submit(p.onSmall("gpu0", train+"trap 'exit 0' TERM; touch ready; sleep 600 & wait", "--results", "out")...)
	files := func(pattern string, want int) []string { return c.waitFiles(small, pattern, want) }
	files(stopped+"/ready", 1)
	c.MustRC("kill", stopped)
	done := c.submit(p.onSmall("gpu0", train+"mv ckpt step out", "--results", "out")...)
	c.MustRC("wait", done)
	c.waitStored(true, done)

	leave(t, small, 6)
	files("j-*/data", 0)
	files(done+"/out/ckpt", 1) // although the controllers store a copy
	c.wantResult(failed+":step", "60\n")
	c.wantResult(stopped+":step", "60\n")

	c.ageDirectories(small, 31*24*time.Hour, failed, stopped, done)
	files("j-*/ckpt", 0)
	files("j-*/out/log", 3)
	files(done+"/out/ckpt", 1)
}

func TestATrainingThatDiesOfAFullDiskKeepsItsCheckpointsUntilTheyAreDeleted(t *testing.T) {
	t.Parallel()
	c, small := startSmall(t, 100)
	p := newProject(t, 1000)
	job := c.submit(p.onSmall("gpu0", "mkdir out; echo loss > out/log; echo 60 > step; cat /dev/zero > ckpt", "--results", "out")...)
	advice := "rc files " + job + " --delete"
	c.says(t, 1, nil, "wait", job)
	c.statusHas(job+" uses ", true)
	c.statusHas("--delete", false)
	c.wantResult(job+":step", "60\n")

	c.says(t, 2, []string{"whole directory"}, "files", job, "ckpt", "--delete")
	c.says(t, 3, []string{advice}, "files", "last", "--delete")
	c.waitFiles(small, job+"/ckpt", 1)
	c.says(t, 0, []string{"deleted the files", "on the controllers were not deleted"}, strings.Fields(advice)[1:]...)
	c.waitFiles(small, job, 0)
	c.says(t, 0, []string{"no host stores"}, "files", job, "--delete")
	c.wantResult(job+":out/log", "loss\n")
	c.says(t, 0, []string{"ran rc files --delete"}, "files", job)
	c.statusHas("small's disk", false)
}

func TestAJobWaitsForTheRoomOfOldResults(t *testing.T) {
	t.Parallel()
	c, small := startSmall(t, 100)
	model := c.submit(newProject(t, 1000).onSmall("gpu0", "echo 1 > step; head -c 60M /dev/zero > model")...)
	c.MustRC("wait", model)
	c.ageDirectories(small, 400*24*time.Hour, model)
	waiting := c.submit(newProject(t, 40<<20).onSmall("gpu1", "true", "--as", "bob")...)
	c.waitPrinted("unfetched results", "why", waiting)
	c.wantResult(model+":step", "1\n")
	c.MustRC("files", model, "--delete")
	c.MustRC("wait", waiting)
}
