package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

// startPerUser starts a cluster whose hosts have one device each and run_as: per-user, after a script on each.
func startPerUser(t *testing.T, script string, more ...string) *Cluster {
	t.Helper()
	return startPerUserWith(t, Options{Controllers: 1, Devices: 1, Slots: 1}, script, more...)
}

func startPerUserWith(t *testing.T, options Options, script string, more ...string) *Cluster {
	t.Helper()
	if _, err := os.Stat("/usr/sbin/useradd"); err != nil || !canSeparate() {
		t.Skip("only root can create accounts, with useradd: run the tests as root")
	}
	c := Start(t, bin, options)
	for i, name := range more {
		c.AddHost(name, i+2)
	}
	c.UsePrivateAccounts(script)
	return c
}

func (c *Cluster) onHost(host *Proc, script string) string {
	c.t.Helper()
	return c.OnHost(host, script)
}

// awaitAccounts waits until each host reports these kinds of accounts.
func (c *Cluster) awaitAccounts(want string) {
	c.t.Helper()
	c.Eventually("the accounts "+want, func() error {
		var hosts []wire.Host
		err := json.Unmarshal([]byte(c.MustRC("hosts", "-o", "json")), &hosts)
		for _, h := range hosts {
			if strings.Join(h.Accounts, ",") != want {
				return fmt.Errorf("%+v", h)
			}
		}
		return err
	})
}

// outputMatches checks that the output of rc has a match of a pattern.
func (c *Cluster) outputMatches(pattern string, args ...string) {
	c.t.Helper()
	if out := c.MustRC(args...); !regexp.MustCompile(pattern).MatchString(out) {
		c.t.Errorf("rc %q has no %q in\n%s", args, pattern, out)
	}
}

// colleague is a user with a machine of their own.
type colleague struct {
	c    *Cluster
	home string
	env  []string
}

// joinCodeOf returns a new join code for a user.
func (c *Cluster) joinCodeOf(name string) string {
	return joinCode.FindString(c.MustRC("token", "create", "--role", "client", "--name", name))
}

// colleague logs a user in, as docs/get-started.md does.
func (c *Cluster) colleague(name string) colleague {
	c.t.Helper()
	home := c.t.TempDir()
	u := colleague{c, home, []string{"HOME=" + home, "GIT_CONFIG_NOSYSTEM=1", "PATH=" + filepath.Dir(bin.RC) + ":" + os.Getenv("PATH")}}
	u.must(c.bin.RC + " login " + c.joinCodeOf(name))
	return u
}

// try runs a script on the machine of the user, and returns its stdout. An error contains its stderr.
func (u colleague) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.Env, cmd.WaitDelay = u.home, u.env, 5*time.Second
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (u colleague) must(script string) string {
	u.c.t.Helper()
	out, err := u.try(script)
	if err != nil {
		u.c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

func (u colleague) wants(script, want string) {
	u.c.t.Helper()
	if out := u.must(script); out != want {
		u.c.t.Errorf("%s printed %q, want %q", script, out, want)
	}
}

func (u colleague) fails(script, why string) {
	u.c.t.Helper()
	if out, err := u.try(script); err == nil || !strings.Contains(err.Error(), why) {
		u.c.t.Errorf("%s: %v\n%s\nwant an error with %q", script, err, out, why)
	}
}

func TestTwoUsersFindNothingOfEachOther(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	ann, bob := c.colleague("ann"), c.colleague("bob")
	const secret = "only-for-ann"

	ann.must(`mkdir project; echo ` + secret + ` >project/synced; export KEY=` + secret + `
		rc run -n --detach -d box:gpu0 --secret KEY --sync project --results out -- sh -c \
			'mkdir out; cp synced out/result; cp synced ~/private; echo $KEY | tee /tmp/scratch /dev/shm/scratch
			echo "$$ $PWD" >/tmp/ann; exec sleep 600'`)
	pid, dir, _ := strings.Cut(c.line(c.Agent.Path("/tmp/ann")), " ")
	search := `rc run -n -d box:cpu/0 -- sh -c 'cat /proc/` + pid + `/environ ` + dir + `/synced ~rc-ann/private /tmp/scratch /dev/shm/scratch 2>/dev/null | grep -ao only-for-... | wc -l'`
	ann.wants(search, "5")
	bob.wants(search, "0")
	for path, why := range map[string]string{
		"/proc/" + pid + "/environ": "cannot read", "/tmp/scratch": "cannot read",
		dir + "/synced": "permission denied", "/tmp/homes/rc-ann/private": "permission denied",
	} {
		bob.fails("rc cp box:gpu0:"+path+" copied", why)
	}
	bob.must("test ! -s copied")
	bob.fails("rc cp j-1:synced stolen", "belongs to ann")
	bob.fails("rc run -n -d box:cpu/0 -- sh -c 'kill -0 "+pid+"'", "not permitted")
	bob.fails("rc logs j-1", "belongs to ann")
	c.MustRC("group", "set", "logs-ann-bob", "--members", "ann,bob")
	c.Eventually("the output of the job", func() error {
		if out := bob.must("rc logs j-1"); !strings.Contains(out, strings.Repeat("*", len(secret))) {
			return fmt.Errorf("it is %q", out)
		}
		return nil
	})
	if out := bob.must("rc logs j-1; rc describe -o json j-1; rc jobs --all -o json"); strings.Contains(out, secret) || strings.Contains(out, "shared_account") {
		t.Errorf("bob reads\n%s", out)
	}

	ann.wants("rc cp box:gpu0:private . && rc cp j-1:synced . && cat private synced", secret+"\n"+secret)
	ann.must("rc kill j-1")
	ann.wants("rc run -n -d box:gpu0 -- id -u", ann.must("rc run -n -d far:gpu0 -- id -u"))
	ann.wants(`first=$(rc run -n --detach -d box:gpu0 --results out -- sh -c 'mkdir out; echo $USER >out/name')
		rc run -n -d far:gpu0 --from $first -- cat out/name`, "rc-ann")
	ann.wants(`VIRTUAL_ENV=/usr; export VIRTUAL_ENV; cd /usr; rc run -n -- sh -c 'echo $PWD $HOME $SHELL $(stat -c %a:%U:%G .) $(id -Gn) $RC_SHARED_ACCOUNT'`,
		"/tmp/homes/rc-ann /tmp/homes/rc-ann /bin/bash 700:rc-ann:rc-ann rc-ann")
	if got := c.onHost(c.Agent, "grep ^rc-ann: /etc/shadow | cut -d: -f2"); got != "!" {
		t.Errorf("the password is %q", got)
	}
}

func TestTheUsersOfOneListedTokenShareAnAccount(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	account := func(token, name string) string {
		u := colleague{c, t.TempDir(), append(c.Env(token), "RC_SUBMITTER="+name)}
		return u.must(bin.RC + " run -n -- sh -c 'echo $USER $RC_SHARED_ACCOUNT'")
	}
	ann, bob, admin := account(ClientToken, "ann"), account(ClientToken, "bob"), account(AdminToken, "ann")
	if ann != bob || ann == admin || !strings.HasPrefix(ann, "rc-token_") || !strings.HasSuffix(ann, " 1") {
		t.Errorf("the accounts are %q and %q, and with another token %q", ann, bob, admin)
	}
	c.outputMatches(`account +shared`, "describe", "j-1")
	colleague{c, t.TempDir(), c.Env(ClientToken)}.fails(bin.RC+" run -n -- "+bin.RC+" login "+c.joinCodeOf("ann"), "your own login")
}

func TestTheNextJobCompletesAnAccount(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	ann := c.colleague("ann")
	const twoAtOnce = `show='echo $(id -un) $(id -gn) $(stat -c %a:%U:%G .)'
		rc run -n -d box:gpu0 -- sh -c "$show" & rc run -n -d box:cpu/0 -- sh -c "$show"; wait $!`
	const complete = "rc-ann rc-ann 700:rc-ann:rc-ann"
	// useradd writes passwd, shadow, group and gshadow, one after the other. The agent then creates the home directory.
	for _, damage := range []string{
		"true",
		"sed -i /^rc-ann:/d /etc/shadow /etc/group /etc/gshadow; rm -r /tmp/homes/rc-ann",
		"mv /tmp/homes/rc-ann /tmp/homes/.rc-ann-1",
	} {
		c.onHost(c.Agent, damage)
		ann.wants(twoAtOnce, complete+"\n"+complete)
	}
}

func TestAHostRefusesAJobWhoseAccountIsTaken(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	ann := c.colleague("ann")
	id := ann.must("rc run -n -d far:gpu0 -- id -u")
	const add = "useradd --no-log-init 2>/dev/null"
	const remove = "userdel --force" // it also sees the jobs of other tests, which have the same ID
	for _, test := range []struct{ create, remove, why string }{
		{add + " rc-ann", remove + " rc-ann", "an account with this name"},
		{"groupadd -g " + id + " rc-ann; " + add + " -u " + id + " -g " + id + " rc-ann", remove + " rc-ann", "an account with this name"},
		{add + " -N -u " + id + " eve", remove + " eve", `the account "eve"`},
		{"groupadd -g " + id + " staff2", "groupdel staff2", `the group "staff2"`},
		{"groupadd rc-ann", "groupdel rc-ann", "a group with this name"},
		{"mkdir -p /tmp/homes/rc-ann", "rmdir /tmp/homes/rc-ann", "not a directory of the account"},
	} {
		c.onHost(c.Agent, test.create)
		ann.fails("rc run -n -d box:gpu0 -- true", test.why)
		ann.wants("rc run -n -- sh -c 'echo $RC_DEVICE'", "far:gpu0")
		c.onHost(c.Agent, test.remove)
	}
	ann.wants("rc run -n -d box:gpu0 -- id -u", id)
}

func TestAnAccountGetsTheGroupsOfItsDevicesAndServesSSH(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := startPerUser(t, `mkdir /dev/shm/nodes; cd /dev/shm/nodes; groupadd boards; groupadd disks; groupadd more
		mknod -m 660 board c 1 3; chgrp boards board; mknod -m 660 of-root c 1 3; mknod -m 660 disk b 0 0; chgrp disks disk`)
	c.reconfigure(c.Agent, "name: gpu0,", "name: gpu0, files: [/dev/shm/nodes],")
	c.awaitAccounts("per-user")
	ann := c.colleague("ann")
	program, err := exec.LookPath("ssh")
	if err != nil {
		t.Fatal(err)
	}
	ann.wants("rc run -n -- id -Gn; rc run -n --gpus 0 -- id -Gn", "rc-ann boards\nrc-ann")
	c.onHost(c.Agent, "install -d -m 2777 -g boards /tmp/team; install -d -m 777 /tmp/all")
	ann.wants("rc run -n -- sh -c 'touch /tmp/team/data; stat -c %a:%G /tmp/team/data'", "640:boards")
	ann.wants("mkdir -m 755 public; rc cp public box:gpu0:/tmp/all/; rc run -n -- stat -c %a /tmp/all/public", "755")
	c.onHost(c.Agent, "usermod -aG more rc-ann")
	// ssh finds its configuration by /etc/passwd.
	ann.wants(`mkdir bin; printf '#!/bin/sh\nexec `+program+` -F /dev/null "$@"' >bin/ssh; chmod +x bin/ssh; PATH=$PWD/bin:$PATH
		hold=$(rc hold --ttl 1h --reason test --detach 2>/dev/null); rc wait $hold --for scheduled >/dev/null 2>&1
		rc ssh $hold -- 'echo $PWD $(id -Gn) $(umask)' 2>/dev/null`, "/tmp/homes/rc-ann rc-ann boards more 0027")
}

func TestAnExistingAccountPerUserIsSharedAndStoresNoLogin(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "useradd --no-log-init --create-home per-user")
	c.awaitAccounts("shared")
	ann, bob := c.colleague("ann"), c.colleague("bob")
	ann.wants("rc run -n -- sh -c 'id -un; umask'", "per-user\n"+c.onHost(c.Agent, "umask"))
	c.outputMatches(`box .* shared`, "hosts")
	c.outputMatches(`share one account`, "describe", "box:gpu0")
	if log, err := os.ReadFile(c.Agent.logPath); err != nil || !strings.Contains(string(log), "so all jobs share it") {
		t.Errorf("the agent has not warned: %v", err)
	}

	inJob := "rc run -n -- " + bin.RC
	code := c.joinCodeOf("ann")
	ann.fails(inJob+" login "+code, "could read your login")
	ann.must("rc login " + code) // it is not used up

	// An earlier version has stored a login there, without its owner.
	ann.must(`mkdir -p old/rc; grep -v owner: .config/rc/logins.yaml >old/rc/logins.yaml; rc cp old box:gpu0:.config`)
	bob.fails(inJob+" sbatch --wrap true", "unless its submitter is logged in")
	bob.fails(inJob+" --context default jobs", "not a login of bob")
	if out := ann.must(inJob + " sbatch --wrap true"); !strings.Contains(out, "Submitted batch job") {
		t.Errorf("with the login of its submitter, sbatch has printed %q", out)
	}
}

func TestAJobSubmitsJobsWithALoginInItsOwnAccount(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	ann, bob := c.colleague("ann"), c.colleague("bob")
	inJob := "rc run -n --gpus 0 -- " + bin.RC
	ann.must(inJob + " login " + c.joinCodeOf("ann"))
	ann.wants(inJob+" run -n -- id -un", "rc-ann")
	bob.fails(inJob+" sbatch --wrap true", "run rc login in its account")
}
