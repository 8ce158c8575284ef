package e2e

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/wire"
)

// countTransfers returns how many transfer jobs the cluster has had.
func (c *Cluster) countTransfers() int {
	c.t.Helper()
	var page wire.JobList
	c.Eventually("the list of jobs", func() error { return c.read(c.Leader(), "/v1/jobs?limit=200", &page) })
	return len(slices.DeleteFunc(page.Jobs, func(j wire.Job) bool { return j.Kind != "copy" }))
}

func (c *Cluster) wantTransfers(want int) {
	c.t.Helper()
	if got := c.countTransfers(); got != want {
		c.t.Errorf("the cluster has had %d transfer jobs, want %d", got, want)
	}
}

// writeData is a command that writes a file of size random bytes, and its checksum.
func writeData(size string) string {
	return "mkdir -p out; head -c " + size + " /dev/urandom > out/data; sha256sum < out/data > out/sum"
}

// wantData checks that n members of an array have the intact files of writeData.
func (d *desk) wantData(array string, n int) {
	d.t.Helper()
	dirs, err := filepath.Glob(filepath.Join(d.dir, array, "j-*/out"))
	if err != nil || len(dirs) != n {
		d.t.Fatalf("%s has the results %q, want %d members; error: %v", array, dirs, n, err)
	}
	for _, dir := range dirs {
		data, _ := os.ReadFile(dir + "/data")
		if sum, err := os.ReadFile(dir + "/sum"); err != nil || !strings.HasPrefix(string(sum), fmt.Sprintf("%x", sha256.Sum256(data))) {
			d.t.Errorf("%s/data does not match its checksum %q; error: %v", dir, sum, err)
		}
	}
}

func TestASweepIsListedAndFetchedWithoutTransferJobs(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	c.AddHost("far", 2)
	script := writeData("{size}") + "; chmod 751 out/data; touch -d @1500000000.25 out/data; ln -s data out/link"
	for i, flags := range [][]string{nil, {"--results", "out"}} {
		d := c.desk(t)
		array := d.rc(0, "", slices.Concat([]string{"run", "--sync", ".", "--detach", "--each", "size=0,1,70K,1500K,3M"}, flags, []string{"--", "sh", "-c", script})...)
		d.rc(0, "", "wait", array)
		if got, err := c.listed(array); err != nil || strings.Count(got, "out/") != 15 {
			t.Errorf("sweep %d lists %q, want 15 files; error: %v", i, got, err)
		}
		d.rc(0, "fetched 15 files", "fetch", array)
		d.wantData(array, 5)
		links, _ := filepath.Glob(filepath.Join(d.dir, array, "j-*/out/link"))
		for _, link := range links {
			if info, err := os.Stat(link); err != nil || info.Mode() != 0o751 || !info.ModTime().Equal(time.UnixMilli(1500000000250)) {
				t.Errorf("%s leads to %+v, want the job's mode and time; error: %v", link, info, err)
			}
		}
		d.rc(0, "already here", "fetch", array)
	}
	c.wantTransfers(0)

	d := c.desk(t)
	d.rc(0, "fetched 6 files", "run", "--sync", ".", "--fetch", "--each", "size=1,5M,2", "--", "sh", "-c", writeData("{size}"))
	d.wantData("a-*", 3)
	c.wantTransfers(1)
}

func TestAFetchBringsTheLastAttemptOfEachMember(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 1)
	d := c.desk(t)
	d.rc(0, "", "run", "--sync", ".", "--detach", "--each", "n=1,2", "--", "sh", "-c", "echo $RC_ATTEMPT > last; echo written; [ $RC_ATTEMPT = {n} ] || exec sleep 1000")
	c.waitPrinted("written", "logs", "j-2")
	c.MustRC("requeue", "j-2")
	d.rc(0, "fetched 2 files", "wait", "--fetch", "a-1")
	wantTree(t, d.dir, "a-1/.rc-fetched a-1/j-1/last=1 a-1/j-2/last=2 a-1/members.csv")
	c.wantTransfers(0)
}

func TestTheVolumeOfASweepTakesOneTransferJob(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("mkdir -p out; rc volume add out --on box --outputs")
	u.must("rc run --no-fetch --each n=1,2,3 sh -c '[ {n} = 2 ] || echo {n} > out/score; echo {n} > plot'")
	before := c.countTransfers()
	u.wants("rc files last out/score -o json | grep -o out/score", "out/score\nout/score")
	c.wantTransfers(before + 1)
	u.wants("rc fetch last >&2; cat out/a-*/j-*/score a-*/j-*/plot", "1\n3\n1\n2\n3")
	c.wantTransfers(before + 2)
}

func TestAnAbsentHostCostsOnlyItsOwnMembers(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, OwnMachines: true})
	far := c.AddHost("far", 2)
	c.loseHostsQuickly()
	d, signals := c.desk(t), c.SharedDir()
	// All four run at once, so each host has two.
	script := fmt.Sprintf("touch %s/{n}; until [ $(ls %[1]s | wc -l) = 4 ]; do sleep .1; done; %s", signals, writeData("100K"))
	array := d.rc(0, "", "run", "--sync", ".", "--detach", "--gpus", "1", "--each", "n=1,2,3,4", "--", "sh", "-c", script)
	d.rc(0, "", "wait", array)
	far.End(syscall.SIGKILL)
	c.Eventually("the end of the contact", func() error {
		if out := c.MustRC("devices", "-o", "json"); !strings.Contains(out, `"unknown"`) && !strings.Contains(out, `"unhealthy"`) {
			return errors.New(out)
		}
		return nil
	})
	d.rc(125, "host far is unreachable", "fetch", array)
	d.wantData(array, 2)
	far.Start(t)
	c.WaitReady(4)
	d.rc(0, "fetched 4 files", "fetch", array)
	d.wantData(array, 4)
	c.wantTransfers(0)
}

func TestAFetchInPagesSurvivesTheLossOfTheLeader(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 4, Proxied: true})
	d := c.desk(t)
	const members = 12 // two fill a page, so there are more pages than rc requests at once
	array := d.rc(0, "", "run", "--sync", ".", "--detach", "--each", fmt.Sprint("n=1..", members), "--", "sh", "-c", writeData("1500K")+" # {n}")
	d.rc(0, "", "wait", array)
	staged := func() int {
		files, _ := os.ReadDir(filepath.Join(d.dir, array, "."+array+".rc-part/paged"))
		return len(files)
	}
	leader := c.Leader()
	for _, n := range c.Nodes {
		// Nothing reaches rc after the first page, until the leader is gone.
		n.HTTP.Shape(func(to Direction) Condition { return Condition{Drop: to.Return && staged() > 0} })
	}
	wait := d.startFetch(array)
	c.Eventually("the first page", func() error {
		if staged() == 0 {
			return os.ErrNotExist
		}
		return nil
	})
	leader.End(syscall.SIGKILL)
	if n := staged(); n == 0 || n == 2*members {
		t.Fatalf("%d files had arrived, want only some", n)
	}
	for _, n := range c.Nodes {
		n.HTTP.Heal()
	}
	wait()
	d.wantData(array, members)
}
