package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// addStep matches the rest of a suggested command, up to the next suggestion.
const addStep = `: (rc \S+(?: \S+)*)`

func TestVolumeAddContinuesFromUnfetchedResults(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	detached := func(u colleague, args string) string {
		return u.must("id=$(rc run --detach -d far:gpu0 " + args + "); rc wait $id >&2; echo $id")
	}
	ann := c.inProject("ann")
	ann.must("rc run sh step; echo mine >out/notes")
	first := detached(ann, "sh -c 'sh step; echo best >out/best'")
	second := detached(ann, "--from "+first+":out sh step")
	ann.says(125, "rc volume add out --on box", "are on far(?s:.*?)Create it there: rc volume add out --on far")
	outside := detached(ann, "--ignore-changes touch score")
	ann.says(0, "rc volume add out", "uploaded 5 B")
	ann.says(0, "rc run true", "will not see the results of "+outside+", which") // the volume has the others
	ann.wants("rc run sh -c 'echo out/*; sh step'", "out/at-3 out/best out/notes out/step\n4")
	ann.wants("cat out/step; rc cp "+second+":out/step -", "1\n3")
	ann.says(0, "echo 0 >out/step; echo new >out/new; rc volume add out", `(?s)rc volume sync out.*warning: jobs will not see.*lacks older results`)
	ann.must(strings.Replace(ann.says(125, "rc volume add out --on box --outputs", "Move it"+addStep), " &&", " --yes &&", 1))
	ann.wants("rm -r out; rc run sh -c 'echo $RC_DEVICE; sh step'; cat out/step", "box:gpu0\n5\n5")

	bob := c.inProject("bob")
	bob.must("rc run sh step")
	id := detached(bob, "sh step")
	bob.must(bob.says(125, "echo 70 >out/step; rc volume add out", "local copy have conflicting(?s:.*?)Use "+id+addStep))
	bob.wants("rc run sh step; cat out/step", "3\n70")

	eve := c.inProject("eve")
	eve.must("rm .rc.yaml")
	resumed := eve.must("id=$(rc again --detach --resume " + detached(eve, "--sync . sh step") + "); rc wait $id >&2; echo $id")
	detached(eve, "--sync . sh step")
	eve.must(eve.says(125, "rc volume add out", "conflicting(?s:.*?)Use "+resumed+addStep))
	eve.wants("rc run true; rc run --sync . sh -c 'echo out/*; sh step'; rc run --mirror sh step", "out/at-2 out/step\n3\n4")
}

func TestVolumeAddIncludesAPostponedCheckpoint(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	if !c.Separate() {
		t.Skip("the host needs its own home: run the tests as root")
	}
	u := c.inProject("ann")
	u.env = append(c.Env(ClientToken), u.env...) // a shared token, which has no name
	// The large file postpones all of out/, but is outside the volume, which keeps the test fast.
	u.says(0, "rc run sh -c 'mkdir out/run; cd out/run; sh ../../step'", "fetched")
	u.says(0, "rc run --no-results sh -c 'truncate -s 1100M out/large; cd out/run; sh ../../step'", "left 1 large file")
	u.says(0, "rc volume add out/run", "uploaded 0 B")
	u.says(2, "rc run --volume out/run= true", `resume from it\n +Fetch it: .*\n +Use the existing volume "out/run"[^:]*files like "out/large"`)
	u.wants("rm -r out; rc run sh -c 'cd out/run; echo out/*; sh ../../step'", "out/at-2 out/step\n3")
}

func TestPostponedCheckpointsOfParallelJobs(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	if !c.Separate() {
		t.Skip("the host needs its own home: run the tests as root")
	}
	u := c.inProject("ann")
	u.env = append(c.Env(ClientToken), u.env...)
	// The hold keeps both jobs queued until both are submitted.
	u.must(`hold=$(rc hold --ttl 1h --detach --reason test)
		for size in 1100M 1200M; do
			rc run --no-results truncate -s $size out/model 2>../$size.log &
			until grep -qs 'j-[0-9]' ../$size.log; do sleep 0.1; done
		done
		rc release $hold; wait`)
	if refusal := u.says(2, "rc run true", `(?s)(.*rc volume add.*)`); strings.Contains(refusal, "--from") {
		t.Errorf("--from is suggested for a job with --no-results: %s", refusal)
	}
	u.says(125, "rc volume add out", `j-3 and j-2 have conflicting versions of "out/model"`)
}

func TestVolumeAddAndClearGuardTheUsersFiles(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "mkdir -m 700 /tmp/private; mkdir -m 755 /tmp/public", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.says(125, "rc volume add step", "not a directory")
	u.says(2, "mkdir src; touch src/a; git add src; rc volume add src", "git tracks")
	u.says(125, "rc volume add data --on box,far", "--ro")
	u.says(125, "rc volume add x --dir /tmp/private", "run_as: submitter")
	u.must(u.says(125, "rc volume add public --dir /tmp/public --shared", "To only read it"+addStep) + "; grep public=/tmp/public:ro .rc.yaml")
	u.says(125, "rc volume clear public --yes", "did not create")
	u.must("mv data ../real; ln -s ../real data; rc volume add data --on box,far --ro; rc volume add data --on far")
	u.must("cd src; " + u.says(125, "cd src; rc volume add ../new", "For example"+addStep))
	u.says(0, "rc volume list", `data +ro +box +ready +1 +5 B\ndata +ro +far +ready +1 +5 B\nnew +rw +box +ready +0`)

	id := u.must("rc run cp data/mine.csv new/; rc run --detach sleep 600")
	u.says(125, "rc volume clear new --yes", "rc kill "+id)
	u.says(2, "rc kill "+id+"; rc wait "+id+"; rc volume clear new", "--yes")
	const addNew = "; rc volume add new --on box --shared"
	u.says(0, "git worktree add -q ../tree; cd ../tree"+addNew, "created the volume")
	u.says(0, "git clone -q . ../laptop/project; cd ../laptop/project"+addNew, "already exists")
	u.says(0, "mkdir -p ../other/project; cd ../other/project"+addNew, "created the volume")
	u.wants("rc run ls new; rc volume clear new --yes >&2; rc run ls new", "mine.csv")

	listing := func(entry string) string { return `echo 'defaults: {volume: "` + entry + `"}' >.rc.yaml; ` }
	u.says(125, listing("out=box:.:outputs")+"rc volume add out", "did not create")
	u.says(125, "rc volume clear out --yes", "did not create")
	u.says(125, listing("out=box:.ssh")+"rc volume add out", "only its own")
	u.says(125, listing("out=box:rc-volumes/bob/p/out")+"rc volume add out", "only its own")
	u.says(2, listing("../real=box:rc-volumes/{user}/p/x")+"rc volume add ../real", "outside the project")
	u.says(0, "rc volume list -o json", `"state": "missing"`)
}

func TestVolumeAddSurvivesFaultsAndAFullDisk(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/usr/sbin/useradd"); err != nil || !canSeparate() {
		t.Skip("only root can create accounts and disks")
	}
	const size = 48 << 20
	c := startSlow(t, Options{Controllers: 3, Devices: 1, Disks: map[string]int64{"box": 160}})
	if err := os.Chmod(filepath.Dir(bin.RCD), 0o755); err != nil {
		t.Fatal(err)
	}
	c.onHost(c.Agent, ownAccounts)
	c.reconfigure(c.Agent, "run_as: 0", "run_as: per-user")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.says(125, "truncate -s 150M out/huge; rc volume add out", "must stay free")
	u.must("rm out/huge; rc volume add out")
	parent := c.Agent.Path(c.onHost(c.Agent, "echo /tmp/homes/*/rc-volumes/ann")) + "/*"
	want := bulk(t, u.home+"/data/set", size)

	// during runs a fault in the middle of rc volume add, and returns the command's error.
	during := func(fault func(*os.Process)) error {
		p := &copying{Cmd: exec.CommandContext(t.Context(), bin.RC, "volume", "add", "data"), t: t, into: parent, stderr: &bytes.Buffer{}, done: make(chan error, 1)}
		p.Dir, p.Env, p.Stderr = u.home, u.env, p.stderr
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		go func() { p.done <- p.Wait() }()
		p.stopAt(p.arrived() + size/16)
		fault(p.Process)
		_ = p.Process.Signal(syscall.SIGCONT)
		err := <-p.done
		t.Logf("rc volume add: %v\n%s", err, p.stderr)
		if found, _ := filepath.Glob(parent + "/data"); (len(found) > 0) != (err == nil) {
			t.Fatalf("the command returned %v, but the volumes are %q", err, found)
		}
		return err
	}
	var empty func()
	if during(func(*os.Process) { empty = c.Agent.FillDisk(t) }) == nil {
		t.Fatal("the upload succeeded on a full disk")
	}
	empty()
	if during(func(rc *os.Process) { _ = rc.Signal(syscall.SIGINT) }) == nil {
		t.Fatal("Ctrl-C had no effect")
	}
	u.must("rm data/mine.csv")
	_ = during(func(*os.Process) { // the command usually survives; otherwise, repeating it must work
		c.Leader().End(syscall.SIGKILL)
		c.Agent.End(syscall.SIGKILL)
		c.Agent.Start(t)
	})
	u.wants("rc volume add data >&2; sha256sum data/*; rc run sh -c 'ls -A data; sha256sum data/*'", fmt.Sprintf("%s  data/set\nset\n%[1]s  data/set", want))

	c.Eventually("the agent's ballast", func() error {
		_, err := os.Stat(c.Agent.DataDir + "/ballast/127")
		return err
	})
	c.Agent.FillDisk(t)
	u.says(0, "rc volume list && rc volume clear data --yes && rc volume list", `data +rw +box +ready +0 `)
}

func TestVolumeMovesKeepTheNewestCopy(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.says(125, "rc volume add dta --on box --ro", "does not exist")
	dir := u.says(0, "rc volume add out --on box --outputs --shared", `(?s)no files yet.*is at box:(\S+)`)
	u.must("rc run sh step; rc run chmod 0 out/step")
	move := "rc cp box:" + dir + "/ far:" + dir + " && rc volume add out --on far"
	u.says(125, move, "was not created")
	u.says(125, "rc volume add out --on far", "already exists on box")
	deleteOld := u.says(0, "rc run chmod 644 out/step; "+move, `nothing was copied\nrc: recorded(?s:.*)old copy`+addStep) + " --yes"
	u.wants("rc run sh step", "2")
	u.says(125, "rc volume add out --on box", "previous copy has newer")

	// If .rc.yaml still lists the old host, rc uses this machine's record of the move to find the
	// new one. Another machine has no such record.
	u.wants("sed -i s/=far:/=box:/ .rc.yaml; rc run cat out/step", "2")
	u.says(125, "rm ~/.local/state/rc/volumes/*/*.copies; rc volume clear out --on far --yes", "has newer")
	u.says(0, "rc volume add out --on far", "differs from the previous one")
	u.must(deleteOld)
	u.says(3, deleteOld, "has no copy")
	u.wants("rc run sh step; rc volume clear out --yes >&2; rc run sh step", "3\n1")
	u.wants("rm -r out; rc run true; test ! -e out/step && rc fetch && cat out/step", "1")

	u.must(u.says(2, "ln -s out link; rc run true; rc cp data/mine.csv last:link/new/", "Copy into the volume"+addStep))
	u.wants("rc cp step last:data/ >&2; rc run cat link/new/mine.csv", "mine")
}
