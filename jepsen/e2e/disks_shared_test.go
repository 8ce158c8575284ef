package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// startOnOneDisk starts a controller and an agent that share a small ext4 file system, in the namespace of the host.
func startOnOneDisk(t *testing.T) (c *Cluster, dataDir string) {
	c = Start(t, bin, Options{Controllers: 1, Devices: 2, Disks: map[string]int64{"box": diskSize}})
	n := c.Nodes[0]
	n.End(syscall.SIGTERM)
	dataDir = filepath.Join(filepath.Dir(c.Agent.HostDataDir), "controller")
	if err := os.CopyFS(c.Agent.Path(dataDir), withoutSocket(t, n.DataDir)); err != nil {
		t.Fatal(err)
	}
	n.argv[slices.Index(n.argv, n.DataDir)] = dataDir
	n.mounts, n.DataDir = c.Agent.mounts, c.Agent.Path(dataDir)
	n.Start(t)
	c.WaitReady(2)
	c.UntilRC("run", "-d", "box:gpu1", "--", "true")
	c.Timeout = 25 * time.Second
	return c, dataDir
}

func withoutSocket(t *testing.T, dir string) fs.FS {
	if err := os.Remove(filepath.Join(dir, "api.sock")); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return os.DirFS(dir)
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// refusedSubmit waits until a submit is refused with a text, and returns the error.
func (c *Cluster) refusedSubmit(want string, flags ...string) (message string) {
	c.t.Helper()
	c.Eventually("a refused submit", func() error {
		_, stderr, code := c.exitOf("", slices.Concat([]string{"run", "--detach", "-d", "box:gpu0"}, flags, []string{"--", "true"})...)
		if message = oneLine(stderr); code != 125 || !strings.Contains(message, want) {
			return fmt.Errorf("exit code %d: %s", code, message)
		}
		return nil
	})
	c.t.Log(message)
	return message
}

func TestAJobThatKeepsTheDiskOfTheControllerFullCanBeStopped(t *testing.T) {
	t.Parallel()
	const fill = `while :; do cat /dev/zero >> big; printf x >> big; sleep 0.01; done 2> /dev/null`
	for name, program := range map[string]string{
		"blocks":            fill,
		"blocks and inodes": `head -c 10000000 /dev/zero > big; (i=0; while :; do if true > f$i; then i=$((i+1)); else sleep 0.01; fi; done) 2> /dev/null & ` + `until [ $(stat -f -c %d .) = 0 ]; do sleep 0.1; done; ` + fill,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, dataDir := startOnOneDisk(t)
			n := c.Nodes[0]
			bystander := c.submit("run", "--detach", "-d", "box:gpu1", "--", "sleep", "1000")
			c.state(bystander, "running")
			job := c.submit("run", "-n", "--detach", "--as", "ann", "--sync", dirWith(t, "input", ""), "-d", "box:gpu0", "--", "sh", "-c", program)
			named := "the disk of " + dataDir + " is full; ann's job " + job + " uses "
			c.refusedSubmit(named)

			// Far more than the free pages of the log.
			for i := range 100 {
				c.MustRC("settings", "aging_ms", fmt.Sprint(3_600_001+i))
			}
			for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
				n.End(signal)
				n.Start(t)
				c.refusedSubmit(named)
			}
			c.Agent.End(syscall.SIGKILL)
			c.Agent.Start(t)
			c.MustRC("kill", bystander)
			c.state(bystander, "killed")
			alarm := "the disk of " + dataDir + " is full. ann's job " + job + " uses "
			c.Eventually("the disk and the job in rc status", func() error {
				out, _, _ := c.exitOf("", "status")
				if !strings.Contains(oneLine(out), alarm) || !strings.Contains(out, "the only controller is reachable") {
					return errors.New(out)
				}
				t.Log(out)
				return nil
			})

			if message := c.refusedSubmit(named); strings.Contains(message, "--delete") {
				t.Errorf("another user is told to delete ann's files: %s", message)
			}
			cure := regexp.MustCompile(`^.*Stop it: (rc kill .* (j-\d+)) When it has ended, delete its files: (rc files .* --delete)$`).
				ReplaceAllString(c.refusedSubmit(named, "--as", "ann"), "$1; rc wait $2; $3")
			(&paster{t: t, c: c, dir: t.TempDir()}).types(0, cure)
			c.waitFiles(c.Agent, "j-*/big", 0)
			if out := c.UntilRC("run", "-d", "box:gpu1", "--", "echo", "works"); out != "works\n" {
				t.Errorf("a job printed %q", out)
			}
			c.Eventually("the socket, and the end of the alarm", func() error {
				if out, _, _ := c.exitOf("", "status"); strings.Contains(oneLine(out), job+" uses ") || strings.Contains(oneLine(out), "no new jobs") {
					return errors.New(out)
				}
				_, err := os.Stat(filepath.Join(n.DataDir, "api.sock"))
				return err
			})
			c.checkNoCrash()
		})
	}
}

func TestAJobThatFillsTheDiskOutsideOfItsDirectoryIsNamed(t *testing.T) {
	t.Parallel()
	c, _ := startOnOneDisk(t)
	job := c.submit("run", "--detach", "--as", "ann", "-d", "box:gpu0", "--", "sh", "-c",
		`exec 3> /tmp/big; while :; do cat /dev/zero >&3; printf x >&3; sleep 0.01; done 2> /dev/null`)
	if message := c.refusedSubmit("ann's job "+job+" uses ", "--as", "ann"); strings.Contains(message, "--delete") {
		t.Errorf("the deletion of its results would not help: %s", message)
	}
	c.MustRC("kill", job)
	c.state(job, "killed")
}
