package e2e

import (
	"path"
	"strings"
	"testing"
)

func TestVolumeAddDoesNotUploadCredentials(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must(`mkdir -p ../.ssh ../.cache/huggingface; echo fake | tee ../.ssh/work ../.cache/huggingface/token ../.cache/huggingface/model`)
	u.says(0, "rc volume add ../.cache/huggingface", `excluded credentials: "token"`)

	// rc cp would upload the token, so rc must not suggest it for the whole directory.
	again := u.says(0, "touch ../.cache/huggingface/new; rc volume add ../.cache/huggingface", `(?s)(.*rc volume sync.*)`)
	if strings.Contains(again, "huggingface/ ") {
		t.Errorf("rc suggests copying the whole directory: %s", again)
	}
	u.says(0, "ln -s ../../.ssh data/keys; rc volume add data", `"keys"; that link leads to credentials`)

	u.must("ln -s ../.ssh dataset; echo '!work' >.rcignore; git add dataset .rcignore")
	u.says(2, "rc volume add dataset", `which git tracks, and upload ".*/\.ssh"; add --yes`)
	u.says(0, "rc volume add dataset --yes", `excluded credentials: "work"`)
	if got := c.onHost(c.Hosts[0], `find ~rc-ann/rc-volumes -type f ! -path '*/.*.rc/manifest' -printf '%f\n' | sort | xargs`); got != "mine.csv model" {
		t.Errorf("the volumes contain %q, want only mine.csv and model", got)
	}
}

func TestVolumeClearDeletesOnlyTheProjectsOwnFiles(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	u, box := c.inProject("ann"), c.Hosts[0]
	u.must("echo weights >out/best.pt; rc volume add out")
	theirs := c.onHost(box, "echo ~rc-ann/rc-volumes/ann/project-*/out")
	relative := "rc-volumes/{user}/" + path.Base(path.Dir(theirs)) + "/out"
	refused := func(script, pattern string) {
		t.Helper()
		u.says(125, script+" --yes", pattern)
		c.onHost(box, "test -e "+theirs+"/best.pt")
	}

	u.must("mkdir -p ../second/out/run; touch ../second/out/run/a ../second/out/log")
	u.home = path.Dir(u.home) + "/second"
	refused("rc volume add base --dir "+theirs+" --ro; rc volume clear base", "in this project")
	refused("rc volume add base --dir '"+relative+"'; rc volume clear base/best.pt", "in this project")
	refused(`echo 'defaults: {volume: "out=box:`+relative+`"}' >.rc.yaml; rc volume add out; rc volume clear out`, "in this project")

	u.must("rm .rc.yaml; rc volume add out")
	mine := c.onHost(box, "echo ~rc-ann/rc-volumes/ann/second-*/out")
	for _, dir := range [][2]string{{mine, theirs}, {path.Dir(mine), path.Dir(theirs)}} {
		c.onHost(box, "mv "+dir[0]+" "+dir[0]+".real; ln -s "+dir[1]+" "+dir[0])
		refused("rc volume clear out", "may lead to another volume")
		c.onHost(box, "rm "+dir[0]+"; mv "+dir[0]+".real "+dir[0]+"; mount --bind "+dir[1]+" "+dir[0])
		refused("rc volume clear out", "is a mount point")
		c.onHost(box, "umount "+dir[0])
	}
	c.onHost(box, "mkdir '"+mine+"/run/a b'; mount --bind "+theirs+" '"+mine+"/run/a b'")
	for _, name := range []string{"out", "out/run", "'out/run/a b'", "'out/run/a b/best.pt'"} {
		refused("rc volume clear "+name, "is a mount point")
	}
	u.must("rc volume clear out/log --yes")
	c.onHost(box, "test -e "+mine+"/run/a; umount '"+mine+"/run/a b'")
	u.must("rc volume clear out --yes")
	c.onHost(box, "test ! -e "+mine+"/run; test -e "+theirs+"/best.pt")

	// A clone with another name owns the volumes that it creates from the inherited entries.
	u.must(`echo 'defaults: {volume: "out=box:rc-volumes/{user}/upstream/out"}' >.rc.yaml; rc volume add out; rc volume clear out --yes`)
}
