package e2e

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

func TestAVolumeInASharedHomeIsNotASpareCopy(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("rc run -d box:gpu0 true; rc run -d far:gpu0 true") // creates the accounts
	share := t.TempDir()
	if err := os.Chmod(share, 0o777); err != nil {
		t.Fatal(err)
	}
	c.Share(share)
	for _, host := range c.Hosts {
		c.onHost(host, "chown rc-ann "+share+"; mount --bind "+share+" ~rc-ann")
	}
	const removeOld = "rc volume remove $(rc volume list --all -o name | grep ^box) --delete --yes"
	u.must("rc volume add data --on box; rc volume move far --yes")
	u.says(0, "rc volume list --all", `SHARED WITH\nbox .*/data +far\nfar .*/data +box\n`)
	everywhere := u.says(125, removeOld, `same directory as on far(?s:.*)(rc volume remove box,far:\S+ --delete)`)
	u.wants("rc run ls data", "mine.csv")
	id := u.must(`id=$(rc run --detach --volume data= --volume in=box:$(rc volume list --all -o name | sed -n 's/^box://p'):ro sh -c 'echo started; sleep 600')
		until rc logs $id | grep -q started; do sleep 0.1; done; echo $id`)
	u.says(2, "echo more >>data/mine.csv; rc volume sync data", "change the files of "+id)
	u.must("rc kill " + id + "; rc wait " + id + " || true")
	u.wants(everywhere+" --yes >&2; rc volume list --all -o name", "")

	// A project path refers to the whole volume, not to one host's copy.
	u.must("rc volume remove data; rc volume add data --on far")
	u.says(2, "rc volume remove data --delete", "same directory as on box, no other copy found")
	u.wants("rc volume remove data --delete --yes 2>&1 | sed -n '/also has/p'; rc volume list --all -o name", "")

	// While far is down, rc cannot list its volumes to learn whether it shares box's directory.
	location := u.must("rc volume add data --on box,far --ro >&2; rc run -d far:gpu0 true; rc volume list --all -o name | grep ^box")
	c.Hosts[1].End(syscall.SIGTERM)
	u.says(125, "rc volume remove "+location+" --delete --yes", "may be the same directory as on far")
	c.exits(t, 125, "volume", "remove", location, "--delete", "--yes") // an administrator has only the job history
	u.wants("rc run ls data", "mine.csv")
	c.Hosts[1].Start(t)
	c.WaitHosts()
}

func TestAColleaguesJobProtectsTheVolumeThatItMounts(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	ann, bob := c.inProject("ann"), c.inProject("bob")
	ann.must("rc volume add data --on box")
	dir := c.onHost(c.Hosts[0], "cd ~rc-ann; chmod -R a+rX .; echo $PWD/rc-volumes/ann/*/data")
	id := bob.must("rm -r data; rc volume add data --on box --ro --dir " + dir + " >&2; rc run --detach sh -c 'echo started; sleep 600'")
	bob.must("until rc logs " + id + " | grep -q started; do sleep 0.1; done")

	for _, command := range []string{"clear data", "move far", "remove data --delete"} {
		ann.says(125, "rc volume "+command+" --yes", `in use by bob's `+id+`(?s:.*)Wait: rc wait `+id+`\s+Ask bob`)
	}
	ann.says(2, "rc volume clear data/mine.csv", "in use by bob's "+id)
	ann.says(2, "echo more >>data/mine.csv; rc volume sync data", "change the files of bob's "+id)
	bob.must("rc kill " + id)
	ann.says(0, "rc wait "+id+"; rc volume clear data --yes", "deleted everything")
}

func TestClearTakesSeveralPathsAndNamesOnlyCopies(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("rc volume add data; rc volume add out --outputs")
	u.must(`rc run sh -c 'cd out; mkdir a b,c d; echo 1 >a/log; echo 1 >b,c/log; truncate -s 11M a/best.pt; truncate -s 12M d/best.pt'`)
	u.says(2, "rc volume clear out/b,c data", `^rc: this would permanently delete "b,c" in box:\S+ and everything in box:`)
	u.says(2, "rc volume clear out/a", `"out/a/best.pt" \(11.5 MB\) was never downloaded`)
	u.says(2, "rc volume clear out", `2 files \(24.1 MB\) were never downloaded.*largest is "out/d/best.pt"`)
	u.says(2, "rc fetch last out/d 2>/dev/null >&2; rc volume clear out/d", `^rc: this would`)
	u.says(2, "rc run touch -d 2020-01-01 out/d/best.pt; rc volume clear out/d", `"out/d/best.pt" .* never downloaded`)

	u.says(3, "rc volume clear out/a elsewhere --yes", "not in a volume")
	u.says(3, "rc volume clear out/a/log out/typo out/a out/b,c data/mine.csv --yes", `deleted "a", "b,c" in .* and "mine.csv" in .*\n.*cannot find "typo"`)
	u.wants("rc run --ignore-changes find data out -type f", "out/d/best.pt")
	if audit := c.MustRC("audit"); !strings.Contains(audit, "delete files in a volume on host box") {
		t.Errorf("the audit log lacks the deletion:\n%s", audit)
	}
}

func TestTheFilesInAPrivateAccountBelongToItsUser(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	c.inProject("bob").must(`rc run sh -c 'mkdir -p ~/rc-volumes/ann/p/x ~/rc-volumes/%ff/p/n'`)
	if listing := c.MustRC("volume", "list", "--all"); !regexp.MustCompile(`\nbox +bob +live .*rc-volumes/ann/p/x\s*$`).MatchString(listing) {
		t.Errorf("want one volume, owned by bob:\n%s", listing)
	}
}
