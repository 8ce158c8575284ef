package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/client"
	"rcd/model"
)

func TestEachKindOfJobGetsTheMirroredHome(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	home := filepath.Dir(u.home)
	const look = ` sh -c 'echo $HOME $(cat ../data/x ~/data/x) $(ls ~/project/step)'`
	seen := home + " row row " + home + "/project/step"

	download := u.says(0, "rc run --hosts 2 sh -c 'mkdir ../data; echo row >../data/x'", `/data was created outside the project, so it stays on box.*: (rc cp .*)`)
	u.says(0, "mkdir ../data; echo mine >../data/x; "+download, `kept your \S*/data/x`)
	u.wants("cat ../data/x; rm -r ../data", "mine")
	u.wants(download+" >&2; cat ../data/x; rm -r ../data", "row")
	u.wants("rc run"+look+" 2>../log; grep outside ../log || rc again last --mirror", seen+"\n"+seen)
	u.wants("rc run --setup true"+look, seen)
	u.must("rc run --each n=1 test -e ~/data/x")
	u.wants("rc run --env HOME=/tmp --volume ../set=data:ro sh -c 'echo $HOME; cat ../set/x'", "/tmp\nrow")
	u.wants("rc run --no-mirror-home printenv HOME; rc again last --mirror-home", "/tmp/homes/rc-ann\n"+home)
	hold := u.says(1, "rc run --keep 5m false", `rc ssh (\S+)`)
	u.wants("rc exec "+hold+" --"+look+"; rc ssh "+hold+" -- printenv HOME; rc release "+hold+" >&2", seen+"\n"+home)
	u.must("rc service set model -d box:gpu0 --detach -- sh -c 'touch ../served; sleep {port}'")
	c.Eventually("the service writes to its home", func() error {
		_, err := os.Stat(c.Hosts[0].Path("/tmp/homes/rc-ann/served"))
		return err
	})
	u.must("rc service rm model")

	const addVolume = `Keep data on the host: (.*)`
	u.must("mkdir ~/local; echo mine >~/local/x")
	u.wants(u.says(1, "rc run cat ~/local/x", addVolume)+" >&2; rc run cat ../local/x; git checkout -q .rc.yaml", "mine")

	// The host has a home of that name, which the account can enter but not write to.
	c.onHost(c.Hosts[0], "rm -rf "+filepath.Dir(home)+"; install -d "+home)
	u.says(1, "rc run -d box:gpu0 --no-mirror-home mkdir ../new", "use --mirror-home")
	u.must(u.says(1, "rc run -d box:gpu0 mkdir -p ../new/raw", addVolume) + "; rc run mkdir -p ../new/raw")
}

func TestUsersOfASharedAccountGetSeparateHomes(t *testing.T) {
	t.Parallel()
	if !canSeparate() {
		t.Skip("only root can give a host its own file system: run the tests as root")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	ann, bob := c.inProject("ann"), c.inProject("bob")
	const write = ` sh -c 'echo $RC_SUBMITTER >>~/names; cat ../names'`
	ann.wants("rc run"+write, "ann")
	bob.wants("rm .rc.yaml; rc run --mirror-home"+write, "bob")
	hold := ann.says(1, "rc run --keep 5m false", `rc ssh (\S+)`)
	ann.wants("rc exec "+hold+" --"+write+"; rc release "+hold+" >&2", "ann\nann")
	ann.wants("cd "+t.TempDir()+"; rc run --mirror-home cat ~/names", "ann\nann")
	startAgentWith(t, ann.env).must("succeeded", "run", `{"command":"grep ann ../names","sync":%q,"max_runtime":"1h"}`, ann.home)

	ann.must("rc run --no-mirror-home sh -c 'mkdir -p ~/.config/pip; echo site >~/.config/pip/pip.conf'")
	ann.wants("rc run sh -c 'cd ~/.config/pip; cat pip.conf; rm pip.conf; echo own >pip.conf'; rc run cat ~/.config/pip/pip.conf", "site\nown")
	ann.must("rc run install -D /bin/true ~/bin/true; rc run ~/bin/true")
	ann.says(126, "rc run --cwd ~/bin true", "use cd in the job's command")

	ann.must("rc run sh -c 'touch ~/blocked'; mkdir ../blocked")
	ann.says(0, "cd ../blocked; rc run --mirror-home pwd", `(?s)cannot mirror your home directory at .*\n/\S+/blocked\n`)
}

func TestAWindowsProjectRunsWithoutItsDriveAndWithANamedZone(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	id := c.MustRC("run", "--detach", "--sync", t.TempDir(), "--", "sh", "-c", "echo $(pwd -P) $HOME $TZ $(date +%z)")
	first := c.job(strings.TrimSpace(id))
	api, err := client.New(client.Options{Controllers: []string{c.Nodes[0].URL}, Token: AdminToken})
	if err != nil {
		t.Fatal(err)
	}
	for offset, zone := range map[int32]string{3600: "Etc/GMT-1 +0100", -18000: "Etc/GMT+5 -0500", 19800: "Asia/Kolkata +0530", 600: "<+0010>-00:10 +0010"} {
		mirror := &model.Mirror{Path: `C:\Users\ann\p`, Home: `C:\Users\ann`, OffsetS: offset}
		j, err := api.Again(t.Context(), first.ID, client.AgainOptions{Submitter: first.Submitter, Mirror: mirror})
		if err != nil {
			t.Fatal(err)
		}
		c.MustRC("wait", j.ID)
		if got, want := strings.TrimSpace(c.MustRC("logs", j.ID)), "/Users/ann/p /Users/ann "+zone; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
