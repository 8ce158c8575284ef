package e2e

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"syscall"
	"testing"

	"rcd/jepsen/image"
)

func TestEachKindOfJobMountsItsVolumes(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u, box := c.inProject("ann"), c.Hosts[0]
	u.must(`rc run --hosts 2 sh -c 'cd; mkdir -p set/sub ckpt; echo row >set/sub/x'`)
	const data, out = " --volume data=set:ro ", " --volume out=box:ckpt:outputs "
	const read = " cat data/sub/x"

	u.wants("rc run --hosts 2"+data+read+" | sort", "0: row\n1: row")
	u.wants("rc run --volume ../sets=set --volume /sets=set --volume $PWD/a/b=set cat ../sets/sub/x /sets/sub/x a/b/sub/x; test ! -e a", "row\nrow\nrow")
	u.wants("rc run --cwd data/sub"+data+"cat x", "row")
	u.wants("rc run --setup 'test ! -e data'"+data+read, "row")
	for _, files := range []string{"--mirror", "--no-mirror --sync ."} {
		hold := u.says(1, "rc run --keep 5m "+files+data+"touch data/new", `(?s)Read-only file system.*rc ssh (\S+)`)
		u.wants("rc exec "+hold+" --"+read+"; rc ssh "+hold+" --"+read, "row\nrow")
		u.wants("rc run --in "+hold+" --mirror --volume other=set cat other/sub/x; rc release "+hold+" >&2", "row")
	}

	u.wants("rc run"+out+"sh step; rc again last --resume", "1\n2")
	u.must("rc run --env N={n} --each n=1,2" + out + "sh step")
	if got, want := c.onHost(box, "cd ~rc-ann/ckpt; echo $(cat step a-*/j-*/step; stat -c %U a-*)"), "2 1 1 rc-ann"; got != want {
		t.Errorf("the volume has %q, want %q", got, want)
	}
	u.must("rc service set model --detach" + data + out + "-- sh -c 'cp data/sub/x out/served; sleep {port}'")
	c.Eventually("the service writes to its volume", func() error {
		_, err := os.Stat(box.Path(c.onHost(box, "echo ~rc-ann/ckpt/served")))
		return err
	})
	u.must("rc service rm model")
}

func TestAJobFailsBeforeItRunsWithoutAVolume(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "install -d -m 700 /tmp/private; install -d -m 777 /tmp/set; echo row >/tmp/set/x")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	fails := func(options, pattern string) string {
		t.Helper()
		return u.says(0, "! rc run "+options+" touch /tmp/ran", pattern)
	}
	fails("--retries 2 --volume data=missing", "rc volume add data")
	u.must("rc volume add data --ro")
	c.onHost(c.Hosts[0], "rm -r ~rc-ann/rc-volumes")
	u.wants(fails("", "create it with: (.*)")+" >&2; rc run cat data/mine.csv", "mine")
	fails("--volume data=/tmp/private", "account rc-ann is denied")
	fails("--volume /usr=/tmp/set", "would hide system files")

	id := u.must("id=$(rc run --detach sh step); rc wait $id >&2; echo $id")
	u.says(0, "! rc again "+id+" --resume --volume out=/tmp/set", "would hide results of "+id)
	drop := fails("--volume out=/tmp/set --from "+id, `drop the volume with (--volume \S+);`)
	u.wants("rc run --volume out=/tmp/set --from "+id+" "+drop+" cat out/step", "1")

	// A file at the project's path makes the job fall back to its own directory.
	c.onHost(c.Hosts[0], "rm -rf "+u.home+"; install -d -o rc-ann $(dirname "+u.home+"); touch "+u.home)
	u.says(0, "rc run --volume data=/tmp/set cat data/x", "(?s)cannot run at.*row")
	fails("--volume ../sets=/tmp/set", "cannot be mounted")
	c.onHost(c.Hosts[0], "test ! -e /tmp/ran; test ! -e ~rc-ann/missing")
}

func TestAHostThatCannotMountRefusesVolumes(t *testing.T) {
	t.Parallel()
	if !canSeparate() {
		t.Skip("only root can drop a capability: run the tests as root")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u, host := c.inProject("ann"), c.Hosts[0]
	host.End(syscall.SIGTERM)
	host.argv = append([]string{"setpriv", "--bounding-set", "-sys_admin"}, host.argv...)
	host.Start(t)
	c.WaitHosts()
	for _, files := range []string{"--mirror", "--no-mirror --sync ."} {
		u.says(0, "! rc run "+files+" --volume data=/tmp true", "cannot mount volume.*rc cp data/ box:/")
	}
	dir := u.says(0, "! rc volume add data", `cannot mount volumes.*rc cp data/ box:(/\S+)`)
	u.wants("rc cp data/ box:"+dir+" >&2; rc run cat "+dir+"/mine.csv", "mine")
}

func TestAContainerMountsItsVolumes(t *testing.T) {
	name, _ := image.Make(t)
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	c.waitEngines("box")
	// The host shares this machine's file system, so the mirrored home is inside the tester's real one.
	account, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	homes, submitter := filepath.Join(account.HomeDir, "rc-homes"), fmt.Sprint("rc-test-", os.Getpid())
	t.Cleanup(func() {
		_ = os.RemoveAll(filepath.Join(homes, submitter))
		_ = os.Remove(homes) // only if it is empty
	})
	u, set, out := c.inProject(submitter), t.TempDir(), t.TempDir()
	u.must("mkdir " + set + "/sub; echo row >" + set + "/sub/x")
	run := "rc run --env PATH=/usr/bin --image " + name + " --volume data=" + set + ":ro --volume out=" + out + ":outputs"
	for _, dir := range []string{"/usr/bin", "/lib", "/lib64"} { // the image has no shell
		if _, err := os.Stat(dir); err == nil {
			run += " --mount " + dir + ":ro"
		}
	}
	// The parent stands for a home directory that contains the project.
	for _, parent := range []string{"", " --mount $(dirname $PWD)"} {
		u.wants(run+parent+" --volume ../sets="+set+":ro sh -c 'cat data/sub/x ../sets/sub/x; touch data/new ../sets/new; ls data'", "row\nrow\nsub")
	}
	u.wants("ls ../sets", "")
	u.says(0, run+" sh -c 'mkdir ../kept; echo row >../kept/x'", "kept was created outside the project")
	u.wants(run+" sh -c 'cat ~/kept/x; rm -r ~/kept; echo $HOME'", "row\n"+u.must("echo $HOME"))
	u.wants(run+" --no-mirror --sync . --cwd data/sub cat x", "row")
	u.wants(run+" --each n=1 sh step >&2; cat "+out+"/a-*/j-*/step", "1")
	hold := u.says(1, run+" --keep 5m false", `rc ssh (\S+)`)
	u.wants("rc exec "+hold+" -- cat data/sub/x; rc release "+hold+" >&2", "row")
	u.says(0, "! "+run+" --volume more="+set+"/missing true", "rc volume add more")
	u.says(0, "! "+run+" --volume /etc="+set+" true", "would hide system files")
}
