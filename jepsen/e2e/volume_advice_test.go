package e2e

import (
	"strings"
	"syscall"
	"testing"
)

// These tests paste the commands that rc and the guides suggest.

// userGuideSteps returns the code blocks of a section of the users' volume guide.
func userGuideSteps(t *testing.T, title string) []string {
	t.Helper()
	return codeBlocks(t, "docs/run/volumes.md", title)
}

func TestUsersContinueAfterLosingTheHostOfTheirVolumes(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "install -d /tmp/nfs", "box2", "third")
	c.awaitAccounts("per-user")
	const look = "rc run sh -c 'echo $RC_DEVICE; cat data/mine.csv; sh step'"
	const recipe = "Continue on box2" + addStep
	ann, bob, eve := c.inProject("ann"), c.inProject("bob"), c.inProject("eve")
	const setUp = "rc volume add out --on box --outputs; rc volume add data --ro; rc run sh step; "
	ann.must(setUp)
	bob.must(setUp + "rc volume add --shared")
	eve.must(setUp + "rc volume add data --on box,third; rm -r data; rc volume add set --on box --dir /tmp/nfs --ro")
	logs := eve.says(0, "rc volume add logs && rc run touch logs/kept", `is at box:(\S+)`)
	eve.must("rc cp box:" + logs + "/ box2:" + logs)
	ann.says(125, "rc volume add --on box2", "Move the volumes: rc volume move box2")

	c.Hosts[0].End(syscall.SIGTERM)
	c.Eventually("the loss of the host", func() error {
		_, err := ann.try("rc hosts | grep unreachable")
		return err
	})
	ann.must("rc run --detach sh step")
	want := ann.says(125, "rc volume move box2", recipe)
	for _, args := range []string{"--on box2", "out --on box2", "data --on box2", "data --on box,box2 --ro"} {
		if got := ann.says(125, "rc volume add "+args, recipe); got != want {
			t.Errorf("rc volume add %s suggests %q, want %q", args, got, want)
		}
	}
	ann.says(125, "rc volume add cache --on box2", "Continue on box2: .* && rc volume add cache --on box2")
	ann.says(125, "mv data ../data; rc volume move box2 || (code=$?; mv ../data data; exit $code)", `first restore "data"`)
	ann.must(userGuideSteps(t, "Continue after losing a host")[0])
	ann.wants(look, "box2:gpu0\nmine\n2")

	t.Log("shared entries stay shared")
	bob.must(bob.says(125, "rc volume add out --on box2", recipe))
	bob.wants(look+"; grep -c =box2: .rc.yaml", "box2:gpu0\nmine\n2\n2")

	t.Log("surviving copies replace the lost ones")
	eve.must(eve.says(125, "rc volume add --on box2", recipe))
	eve.wants(look+"; rc run ls logs", "box2:gpu0\nmine\n2\nkept")
}

func TestFreshClonesFindASharedVolumeAfterItsMove(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "install -d -m 777 /tmp/nfs", "far")
	c.awaitAccounts("per-user")
	ann := c.inProject("ann")
	token := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "ci", "--ttl", "30d", "--secret"))
	ann.env = append(ann.env, "CI_TOKEN="+token)
	ann.must("echo 'echo $RC_DEVICE; cat data/mine.csv' >test.sh; git add test.sh; rc volume add data --on box --ro; rc volume add out --outputs")
	const inClone = `cd "$(mktemp -d ~/clone.XXXX)"; export XDG_STATE_HOME=$PWD/state; git clone -q ~/project; cd project; `
	const asCI = "export RC_TOKEN=$CI_TOKEN; "
	guide := userGuideSteps(t, "Use a dataset in CI")
	setUp, test := guide[0], guide[1]

	t.Log("the CI user needs its own copy")
	ann.must("rc volume add data --shared; " + commitAll)
	ann.says(125, inClone+asCI+ann.says(126, inClone+asCI+test, "create it with"+addStep), "as ci in a checkout that has them")
	ann.must(setUp)
	ann.wants(inClone+asCI+test, "box:gpu0\nmine")

	t.Log("a multi-node job cannot use volumes on one host")
	const multiNode = "rc run --hosts 2 "
	ann.must(multiNode + ann.says(3, multiNode+"true", "omit them with ([^,]+)") + " true")

	t.Log("a drained host never starts the job that prevents the move")
	c.MustRC("drain", "box")
	id := ann.must("rc run --detach sh test.sh")
	if refusal := ann.says(125, "rc volume move far --yes", "(?s).*"); strings.Contains(refusal, "rc wait") {
		t.Errorf("rc suggests waiting for a job that cannot start: %s", refusal)
	}
	ann.must(ann.says(125, "rc volume move far --yes", "Stop"+addStep))
	moved := ann.says(0, "rc volume move far --yes", `commit the entry "data=far:rc-volumes/\{user\}/\S+:ro". Write it`+addStep)
	ann.wants("rc again "+id, "far:gpu0\nmine")
	c.MustRC("undrain", "box")

	ann.says(126, inClone+test, "has moved")
	ann.must(moved + "; " + commitAll)
	ann.wants(inClone+test, "far:gpu0\nmine")
	ann.must(asCI + "rc volume move far --yes")
	ann.wants(inClone+asCI+test, "far:gpu0\nmine")

	c.shareAt("/tmp/nfs")
	share := ann.says(3, multiNode+"true", "shared file system"+addStep)
	ann.must(strings.NewReplacer("HOST,HOST", "box,far", "DIR", "/tmp/nfs").Replace(share))
	ann.must(multiNode + "sh test.sh")
}

func TestVolumesWorkAfterARestoreAndOnALargerDisk(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	box, ann := c.Hosts[0], c.inProject("ann")
	ann.must("rc volume add data --on box --ro; rc volume add out --outputs; rc run sh step")
	const register = "Register it again, keeping its files" + addStep

	c.onHost(box, asRootOnHost+volumeStep(t, "Save a user's volumes")+"; rm -r ~rc-ann/rc-volumes ~rc-ann/.rc-volumes; "+volumeStep(t, "Restore volumes"))
	ann.must(ann.says(125, "rc volume sync data", register))
	ann.must(ann.says(125, "rc volume clear out/at-1 --yes", register))
	ann.wantsNoWarning("echo edited >data/mine.csv; rc volume sync data && rc run sh step")
	ann.wants("rc run cat data/mine.csv; cat out/step", "edited\n2")

	larger := strings.ReplaceAll(volumeStep(t, "Move volumes to a larger disk"), "/big/", "/tmp/homes/big/")
	c.onHost(box, asRootOnHost+"install -d -o rc-ann /tmp/homes/big/rc-ann; "+larger)
	ann.must(ann.says(125, "rc volume move far data --yes", register))
	ann.must(ann.says(0, "rc run sh step", "is not fetched.* run"+addStep))
	ann.wantsNoWarning("echo again >data/mine.csv; rc volume sync data && rc run sh step")
	ann.wants("rc volume move far --yes >&2; rc run cat data/mine.csv; cat out/step", "again\n4")
}
