package e2e

import (
	"os/exec"
	"testing"

	"rcd/jepsen/image"
)

func TestAJobHasItsSubmittersUmaskOnlyInTheirOwnAccount(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := startPerUserWith(t, Options{Controllers: 1, Devices: 3},
		"useradd --no-log-init --create-home ann; useradd --no-log-init --create-home team; useradd --no-log-init --create-home --gid users bob")
	c.reconfigure(c.Agent, "gpu1, kind: simulated, labels: {", "gpu1, kind: simulated, run_as: submitter, labels: {account: own, ")
	c.reconfigure(c.Agent, "gpu2, kind: simulated, labels: {", "gpu2, kind: simulated, run_as: team, labels: {account: team, ")
	c.awaitAccounts("per-user,shared,submitter")
	ann := c.colleague("ann")
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		t.Fatal(err)
	}
	// ssh finds its configuration by /etc/passwd.
	wrapSSH := `mkdir bin; printf '#!/bin/sh\nexec ` + ssh + ` -F /dev/null "$@"' >bin/ssh; chmod +x bin/ssh`
	ann.must(wrapSSH)
	agents := c.onHost(c.Agent, "umask")

	// The second rc ssh finds the SSH server that the first one has started.
	const inHold = `; PATH=$PWD/bin:$PATH; hold=$(rc hold $device --ttl 1h --reason test --detach); rc wait $hold --for scheduled >&2
		echo $(for mask in 077 002; do umask $mask; rc exec -n $hold -- sh -c umask; rc ssh $hold -- umask; done); rc release $hold >&2`
	const alone = `; echo $(for mask in 077 002; do umask $mask; rc run -n -d $device -- sh -c umask; done)`
	for device, want := range map[string]struct{ with077, with002 string }{
		"box:gpu0": {"0027", "0027"},
		"box:gpu1": {"0077", "0002"},
		"box:gpu2": {agents, agents},
	} {
		ann.wants("device="+device+alone, want.with077+" "+want.with002)
		ann.wants("device="+device+inHold, want.with077+" "+want.with077+" "+want.with002+" "+want.with002)
	}

	// Bob's group is private only on his laptop, and on the host it has all users.
	bob := c.colleague("bob")
	bob.must(wrapSSH)
	bob.wants("device=box:gpu1"+alone, "0077 0022")
	bob.wants("device=box:gpu1"+inHold, "0077 0077 0022 0022")
	bob.wants("cd /; umask 002; rc srun --gpus 1 --constraint account=own sh -c umask </dev/null", "0022")
	ann.wants("umask 000; rc run -n -d box:gpu1 -- sh -c umask", "0002")

	const write = `sh -c 'touch new; stat -c %a new'`
	ann.wants("mkdir project; cd project; touch code; umask 077; rc run -n -d box:gpu1 --sync . --mirror -- "+write, "600")
	ann.wants("umask 077; rc run -n -d box:gpu1 --each n=1 -- sh -c 'umask >~/member' >&2; rc run -n -d box:gpu1 -- sh -c 'cat ~/member'", "0077")
	ann.wants("umask 077; rc run -n -d box:gpu1 -- sh -c umask; umask 007; rc again last", "0077\n0007")

	for account, want := range map[string]string{"own": "0077", "team": agents} {
		ann.wants("cd /; umask 077; rc srun --gpus 1 --constraint account="+account+" sh -c umask </dev/null", want)
	}
}

func TestAContainerHasItsSubmittersUmaskInTheirOwnAccount(t *testing.T) {
	name, _ := image.Make(t)
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	c.waitEngines("box")
	account := c.MustRC("run", "-n", "--", "sh", "-c", `printf %s "$USER"`)
	owner := colleague{c, t.TempDir(), append(c.Env(ClientToken), "RC_SUBMITTER="+account+"@laptop")}
	other := colleague{c, t.TempDir(), append(c.Env(ClientToken), "RC_SUBMITTER=somebody-else@laptop")}
	run := "umask 077; " + bin.RC + " run -n --image " + name
	const show = ` -- try file /proc/self/status | sed -n 's/^Umask:\s*//p'`
	owner.wants(run+show, "0077")
	other.wants(run+show, "0022")
	owner.wants(run+" -- missing || echo $?", "127")
}
