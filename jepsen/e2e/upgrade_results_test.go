package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestASweepIsFetchedAndDeletedDuringAnUpgrade(t *testing.T) {
	withPrevious(t, func(t *testing.T, old Binaries) {
		c := Start(t, old, Options{Controllers: 1, Devices: 1})
		far := c.AddHost("far", 2)
		c.bin = bin
		upgrade := func(p *Proc) {
			p.End(syscall.SIGTERM)
			p.argv[0] = bin.RCD
			p.Start(t)
			c.WaitReady(2)
		}
		useSweeps := func() {
			c.useSweepOnTwoHosts(t)
			c.useSweepOnTwoHosts(t, "--results", "out")
		}
		useSweeps()
		upgrade(c.Nodes[0].Proc)
		useSweeps()
		upgrade(far)
		useSweeps()
	})
}

// useSweepOnTwoHosts runs a member on each of two devices, and lists, fetches and deletes the results.
func (c *Cluster) useSweepOnTwoHosts(t *testing.T, flags ...string) {
	t.Helper()
	d, signals := c.desk(t), c.SharedDir()
	script := fmt.Sprintf("mktemp -p %s; until [ $(ls %[1]s | wc -l) = 2 ]; do sleep .1; done; %s", signals, writeData("{size}"))
	array := d.rc(0, "", slices.Concat([]string{"run", "--sync", ".", "--detach", "--gpus", "1", "--each", "size=1,100K"}, flags, []string{"--", "sh", "-c", script})...)
	d.rc(0, "", "wait", array)
	if got, err := c.listed(array); err != nil || strings.Count(got, "out/") != 4 {
		t.Errorf("%s lists %q, want 4 files; error: %v", array, got, err)
	}
	d.rc(0, "fetched 4 files", "fetch", array)
	d.wantData(array, 2)
	if left := c.resultDirectories(); len(left) != 2 {
		t.Fatalf("the hosts have %q, want two directories", left)
	}
	if out := d.rc(0, "", "files", array, "--delete"); !strings.Contains(out, "on host box") || !strings.Contains(out, "on host far") {
		t.Errorf("the deletion of %s reports %q, want both hosts", array, out)
	}
	if left := c.resultDirectories(); left != nil {
		t.Errorf("%q remain after the deletion", left)
	}
}

// resultDirectories returns the directories that writeData has created on all hosts.
func (c *Cluster) resultDirectories() (dirs []string) {
	for _, host := range c.Hosts {
		found, _ := filepath.Glob(host.DataDir + "/files/j-*/out") // the pattern is valid
		dirs = append(dirs, found...)
	}
	return dirs
}
