package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// useTmpfs moves the data and the home directory of a host to a tmpfs, which has no reserve for root.
// fill takes all its free bytes and inodes, including those freed since the last call.
func (c *Cluster) useTmpfs(host *Proc) (fill func()) {
	c.t.Helper()
	if !c.Separate() {
		c.t.Skip("the host needs its own disk: run the tests as root")
	}
	dir := c.layout.dir
	host.End(syscall.SIGTERM)
	c.onHost(host, `mkdir /tmp/disk; mount -t tmpfs -o size=128m,nr_inodes=500,mode=755 disk /tmp/disk
		cp -a `+dir+`/. /tmp/disk; mkdir /tmp/disk/filler; mount --bind /tmp/disk `+dir)
	host.Start(c.t)
	c.WaitHosts()
	return func() {
		c.onHost(host, `cd /tmp/disk/filler; cat /dev/zero >>bytes || true; i=0; while true >$$-$i; do i=$((i+1)); done`)
	}
}

func TestUsersCanListDownloadKillAndDeleteOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	fill := c.useTmpfs(c.Agent)
	controller, shared := c.Nodes[0], c.Agent.Path("/tmp/disk/controller")
	controller.End(syscall.SIGTERM)
	if out, err := exec.Command("sh", "-ec", `mv "$0" "$1"; ln -s "$1" "$0"`, controller.DataDir, shared).CombinedOutput(); err != nil {
		t.Fatalf("move the controller to the host's disk: %v: %s", err, out)
	}
	controller.Start(t)
	c.WaitVoters()
	c.WaitHosts()
	u := c.inProject("ann")
	u.must("rc volume add out --outputs; rc volume add data")
	id := u.must(`id=$(rc run --detach sh -c 'head -c 20000000 /dev/urandom | tee out/ck1.pt | cksum >score; touch out/ck2.pt')
		rc wait $id >&2; echo $id`)
	dir := c.onHost(c.Agent, "ls -d "+c.Agent.home+"/rc-volumes/*/*/out")
	sum := c.onHost(c.Agent, "cksum <"+dir+"/ck1.pt")

	tty := c.submitAttached(t, "box:gpu0", "tty", `touch /dev/shm/started; until test -e /dev/shm/full; do sleep 0.1; done
		head -c 9000 /dev/zero; touch /dev/shm/printed; exec sleep 600`)
	exists := func(path string) func() error {
		return func() error {
			_, err := os.Stat(c.Agent.Path(path))
			return err
		}
	}
	c.Eventually("the start of the job with a terminal", exists("/dev/shm/started"))
	fill()

	// wants runs a script while another program takes all the space that earlier ones have freed.
	wants := func(script, want string) {
		t.Helper()
		fill()
		u.wants(script, want)
	}
	for range 3 {
		wants("rc cp box:"+dir+"/ck1.pt - | cksum", sum)
	}
	wants("rc files "+id+" | grep -c score", "1")
	wants("rc fetch "+id+" out/ck1.pt >&2; cksum <out/ck1.pt", sum)
	wants("rc cp "+id+":score -", sum)

	fill()
	c.onHost(c.Agent, "touch /dev/shm/full")
	c.Eventually("output on the full disk", exists("/dev/shm/printed"))
	resp, err := c.openStream(t.Context(), c.Nodes[0], "POST", "/v1/jobs/"+tty+"/kill", strings.NewReader(`{"submitter":"old@box"}`))
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	u.says(0, "rc wait "+tty+"; rc describe "+tty+" -o json", `"state": "killed"`)

	wants("rc files "+id+" --delete >&2", "")
	wants("rc fetch "+id+" out/ck2.pt >&2; ls out", "ck1.pt\nck2.pt")
	wants("rc volume clear out/ck1.pt --yes >&2", "")
	wants("rc volume remove data --delete --yes >&2", "")
	if left := c.onHost(c.Agent, "cd "+dir+"; echo * ../*"); left != "ck2.pt ../out" {
		t.Errorf("the host has %q, want only ck2.pt in out", left)
	}
}

func TestADownloadSurvivesAFullDiskAndAFailover(t *testing.T) {
	t.Parallel()
	const size = 48 << 20
	c := startSlow(t, Options{Controllers: 3, Devices: 1})
	fill := c.useTmpfs(c.Agent)
	remote := c.Agent.home + "/model"
	want := bulk(t, c.Agent.Path(remote), size)

	for i, fault := range []func(){
		fill,
		func() { // this download has started on the full disk
			c.Leader().End(syscall.SIGKILL)
			c.Agent.End(syscall.SIGKILL)
			c.Agent.Start(t)
		},
	} {
		here := t.TempDir()
		p := c.copying(t.Context(), t, here, "box:gpu0:"+remote, here)
		p.stopAt(size / 16)
		fault()
		_ = p.Process.Signal(syscall.SIGCONT)
		p.result()
		if got := sumOf(t, filepath.Join(here, "model")); got != want {
			t.Fatalf("download %d has the checksum %s, want %s", i, got, want)
		}
		fill()
	}
}

func TestAShellAndExecCanFreeAFullDisk(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	fill := c.useTmpfs(c.Agent)
	s := c.startTerminal(t.Context(), t, "run", "--tty", "-d", "box:gpu0", "--", "sh")
	typeLine := func(line, want string) {
		t.Helper()
		if _, err := s.WriteString(line + "\n"); err != nil {
			t.Fatal(err)
		}
		s.waitFor(t, c, want)
	}
	typeLine("echo $((6 * 7))", "42")
	fill()
	typeLine("seq 30000", "29999\r\n30000")
	if out := c.MustRC("exec", "j-1", "--", "ls", "/tmp/disk/filler/bytes"); !strings.Contains(out, "bytes") {
		t.Errorf("rc exec printed %q, want the file", out)
	}
	fill()
	typeLine("rm -r /tmp/disk/filler; echo removed $?", "removed 0")
	typeLine("exit 3", "exit 3")
	if code := s.exit(t); code != 3 || strings.Contains(s.stderr.String(), "missing") {
		t.Errorf("exit code %d, want 3 and no warning: %s", code, s.stderr)
	}
}
