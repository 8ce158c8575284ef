package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestHostsAndTheClientHaveTheSamePathsAndTheirOwnFiles(t *testing.T) {
	t.Parallel()
	if !canSeparate() {
		t.Skip("only root can mount file systems")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	early := c.SharedDir()
	hosts := map[string]*Proc{"box": c.Agent, "far": c.AddHost("far", 2)}
	late := c.SharedDir()
	on := func(host, script string) string { return c.MustRC("run", "-d", host+":gpu0", "--", "sh", "-c", script) }

	cmd, _, _ := c.RC(t.Context())
	home, data := strings.TrimSpace(on("box", "pwd")), c.Agent.HostDataDir
	name := filepath.Base(filepath.Dir(c.Dir)) + ".file"
	own := []string{home, data, "/tmp", "/var/tmp", "/dev/shm"}
	for host := range hosts {
		for _, dir := range append(own, early, late) {
			on(host, fmt.Sprintf("echo %s >>%s/%s", host, dir, name))
		}
		if found := on(host, fmt.Sprintf("ls -d %s %s %s 2>/dev/null; true", c.Dir, cmd.Dir, t.TempDir())); found != "" {
			t.Errorf("%s has directories of the client:\n%s", host, found)
		}
	}
	for _, dir := range own {
		path := filepath.Join(dir, name)
		for host, p := range hosts {
			if text, err := os.ReadFile(p.Path(path)); string(text) != host+"\n" {
				t.Errorf("%s on %s: %q, %v", path, host, text, err)
			}
		}
		if err := os.Remove(path); err == nil {
			t.Errorf("the client had %s", path)
		}
	}
	for _, dir := range []string{early, late} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); strings.Count(string(text), "\n") != len(hosts) {
			t.Errorf("a shared file has %q, %v; want a line of each host", text, err)
		}
	}

	// The next agent finds the shim and the files of a job. The other host has nothing of it.
	project := newProject(t, 1000)
	job := c.submit("run", "-n", "--detach", "-d", "far:gpu0", "--sync", project.dir, "--", "sh", "-c", "echo begun; "+waitForFile("/tmp/go")+"; sh t.sh")
	c.start("logs", "-f", job).prints("begun")
	if left := len(hosts["far"].Shims()); left != 1 {
		t.Errorf("far has %d shims, want 1", left)
	}
	c.PowerOff(c.Agent)
	hosts["far"].End(syscall.SIGKILL)
	hosts["far"].Start(t)
	touch(t, hosts["far"].Path("/tmp/go"))
	c.wantOutput("begun\n"+project.prints(0), "logs", "-f", job)
	c.waitJob(job, "succeeded")
}

func TestASmallDiskLimitsOnlyItsHost(t *testing.T) {
	t.Parallel()
	const size = 48
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"small": size}})
	small := c.AddHost("small", 2)
	var disk unix.Statfs_t
	if err := unix.Statfs(small.DataDir, &disk); err != nil || int64(disk.Blocks)*disk.Bsize > size<<20 {
		t.Errorf("the data directory has %d blocks of %d bytes, %v", disk.Blocks, disk.Bsize, err)
	}
	tooLarge := fmt.Sprintf("head -c %dM /dev/zero 2>/dev/null >large && echo written; rm large", size)
	c.wantOutput("written\n", "run", "-d", "box:gpu0", "--", "sh", "-c", tooLarge)
	c.wantOutput("", "run", "-d", "small:gpu0", "--", "sh", "-c", tooLarge)

	empty := small.FillDisk(t)
	if err := os.WriteFile(filepath.Join(small.DataDir, "more"), make([]byte, 1<<20), 0o600); err == nil {
		t.Error("the full disk has room")
	}
	c.wantRun(newProject(t, 1<<20), true, "-d", "box:gpu0")
	empty()
	c.WaitReady(2)
	c.wantRun(newProject(t, 1<<20), true, "-d", "small:gpu0")
}
