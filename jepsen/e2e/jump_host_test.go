package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/docs"
	"rcd/internal/auth/login"
	"rcd/internal/net/pki"
)

// withRC lets a script on a machine call the programs by name.
const withRC = `cd; PATH=$(dirname $RC):$PATH; `

// sshOnlyNetwork returns a server that runs sshd, and a laptop whose packets to 10.0.0.0/24 are dropped.
func sshOnlyNetwork(t *testing.T) (server, laptop *machine) {
	needSSH(t)
	for _, tool := range []string{"ip", "ss", "nsenter", "unshare", "setpriv", "curl", "python3"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	server, laptop = newMachine(t), newMachine(t)
	server.must("ip link add eth0 type veth peer name eth0 netns " + laptop.pid + `
		ip link set eth0 up; ip address add 10.9.0.1/24 dev eth0; ssh-keygen -q -t ed25519 -N '' -f ~/key`)
	laptop.must(`ip link set eth0 up; ip address add 10.9.0.2/24 dev eth0
		ip neighbor add 10.9.0.3 lladdr 02:00:00:00:00:03 dev eth0; ip route add 10.0.0.0/24 via 10.9.0.3
		ssh-keygen -q -t ed25519 -N '' -f ~/key
		echo "10.9.0.1 $(cat ` + server.home + `/key.pub)" >~/known
		printf 'HostName 10.9.0.1\nBatchMode yes\nIdentityFile %s\nUserKnownHostsFile %s\n' ~/key ~/known >~/ssh_config`)
	server.daemon(`unshare --mount sh -ec 'mount -t tmpfs tmpfs /run; mkdir /run/sshd
		exec /usr/sbin/sshd -De -f /dev/null -h ~/key -o StrictModes=no -o AuthorizedKeysFile=` + laptop.home + `/key.pub'`)
	server.shows("ss -ltn", ":22 ")
	return server, laptop
}

// tunnel starts a documented ssh command, and waits until it listens on a port.
func (m *machine) tunnel(command, port string) *Proc {
	p := m.daemon(strings.Replace(command, "ssh ", "ssh -F ~/ssh_config ", 1))
	m.shows("ss -ltn", "127.0.0.1:"+port)
	return p
}

// prints runs a script once, and requires a text in its output.
func (m *machine) prints(script, want string) {
	m.t.Helper()
	if out := m.must(withRC + script); !strings.Contains(out, want) {
		m.t.Fatalf("%s: want %q in:\n%s", script, want, out)
	}
}

// recipeBlocks returns the code blocks of a page, which must have as many as the test runs.
func recipeBlocks(t *testing.T, name string, count int) (scripts []string) {
	for _, block := range docs.Blocks(page(t, name)) {
		scripts = append(scripts, block.Text)
	}
	if len(scripts) != count {
		t.Fatalf("%s has %d code blocks, want %d", name, len(scripts), count)
	}
	return scripts
}

func TestJumpHostRecipe(t *testing.T) {
	t.Parallel()
	blocks := recipeBlocks(t, "docs/jump-host.md", 3)
	openTunnel, logIn, changePorts := blocks[0], blocks[1], blocks[2]
	lab, laptop := sshOnlyNetwork(t)
	key := newKey()
	var controllers []*Proc
	for i, dir := range []string{"c", "c2", "c3"} {
		lab.must(fmt.Sprintf("ip address add 10.0.0.%d/32 dev lo", i+1))
		controllers = append(controllers, lab.daemon(fmt.Sprintf("env RCD_CLUSTER_KEY=%s $RCD serve --data ~/%s --id c%d --listen 10.0.0.%[3]d:7400 "+
			"--bootstrap-expect 3 --join c1=10.0.0.1:7400,c2=10.0.0.2:7400,c3=10.0.0.3:7400", key, dir, i+1)))
	}
	lab.agent(joinCode.FindString(lab.shows("$ADMIN token create --role agent --name box", "rcj1_")), "")
	lab.shows("$ADMIN status", "1 of 1 free")
	code := joinCode.FindString(lab.must("$ADMIN token create --role client --name ann"))
	tunnel := laptop.tunnel(openTunnel, "17403")
	laptop.prints(strings.ReplaceAll(logIn, "rcj1_…", code), "box:gpu0")

	t.Log("only a follower is forwarded")
	lab.shows("$ADMIN raft transfer c1 || true; $ADMIN raft status -o json", `"leader": "c1"`)
	laptop.prints("rc login --via 127.0.0.1:17402", "now uses")
	laptop.prints("mkdir p; cd p; echo mirrored >in; rc run --mirror -- cp in out; cat out", "mirrored")
	laptop.prints("rc logs j-1", "box:gpu0")
	hold := strings.TrimSpace(laptop.must("$RC hold box:gpu0 --ttl 10m --reason test --detach 2>/dev/null"))
	laptop.must("$RC wait --for scheduled " + hold)
	laptop.prints("rc cp p/in "+hold+":"+lab.home+"/copy; cat "+lab.home+"/copy", "mirrored")
	laptop.prints("rc ssh "+hold+" -- printenv RC_DEVICE", "box:gpu0")
	laptop.daemon("$RC exec " + hold + " -- python3 -m http.server --bind 127.0.0.1 --directory " + lab.home + " 8000")
	laptop.daemon("$RC forward " + hold + " 8000")
	laptop.shows("curl -s http://127.0.0.1:8000/copy", "mirrored")
	laptop.daemon("$RC ui --port 8080 >~/ui")
	laptop.shows(`settings=$(grep -o 'RC_CONTROLLER=.*' ~/ui); env $settings $RC whoami`, "ann")
	laptop.must("$RC release " + hold)

	t.Log("the login is used in the office, and then through the tunnel after a failover")
	laptop.prints(changePorts, "now uses")
	tunnel.End(syscall.SIGTERM)
	lab.prints("HOME="+laptop.home+" rc whoami", "ann")
	laptop.tunnel(openTunnel, "17403")
	controllers[0].End(syscall.SIGKILL)
	laptop.prints("rc run -- printenv RC_DEVICE", "box:gpu0")
}

func TestWithoutRootRecipe(t *testing.T) {
	t.Parallel()
	blocks := recipeBlocks(t, "docs/without-root.md", 6)
	serve, configure, agent, invite, openTunnel, logIn := blocks[0], blocks[1], blocks[2], blocks[3], blocks[4], blocks[5]
	box, laptop := sshOnlyNetwork(t)
	// The parents of the test's own directories may be private.
	home := strings.TrimSpace(box.must(`d=$(mktemp -d); cp $RC $RCD $d; chown -R nobody $d; echo $d`))
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	unprivileged := func(script string) string {
		return fmt.Sprintf(`setpriv --reuid nobody --regid $(id -g nobody) --clear-groups env HOME=%s PATH=%[1]s:$PATH sh -ec 'cd; %s'`, home, script)
	}
	box.daemon(unprivileged("exec " + serve))
	box.shows(unprivileged("rc whoami >/dev/null && echo started"), "started")
	box.must(unprivileged(strings.Replace(configure, "devices: auto", "devices: [{name: gpu0, kind: simulated}]", 1)))
	box.daemon(unprivileged("exec " + agent))
	box.shows(unprivileged("rc status"), "1 of 1 free")
	code := joinCode.FindString(box.must(unprivileged(invite)))
	laptop.tunnel(openTunnel, "17400")
	laptop.prints(strings.ReplaceAll(logIn, "rcj1_…", code), "nobody\n")
	laptop.prints("mkdir p; cd p; echo mirrored >in; rc run --mirror -- cp in out; cat out", "mirrored")
}

func TestLoginKeepsOnlyAddressesThatPassThePinCheck(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	refuse := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("another server received %s", r.URL) })
	other, plain := httptest.NewTLSServer(refuse), httptest.NewServer(refuse)
	defer other.Close()
	defer plain.Close()
	forwarded := NewProxy(t, c.Nodes[0].Addr).Addr()
	misdirected := func(text string) string {
		invitation, err := pki.ParseInvitation(text)
		if err != nil {
			t.Fatal(err)
		}
		invitation.Addresses = []string{other.Listener.Addr().String()}
		return invitation.String()
	}
	check := func(d *desk) {
		t.Helper()
		logins, err := login.ReadFile(filepath.Join(d.dir, "logins.yaml"))
		if got, want := logins.Contexts["default"].Addresses(), forwarded+","+c.Nodes[0].Addr; err != nil || got != want {
			t.Errorf("the login has %s, want %s: %v", got, want, err)
		}
	}
	admin, ann, zoe := c.desk(t), c.ownMachine(t), c.ownMachine(t)
	p, link := admin.addIssuer()
	code := misdirected(admin.rc(0, "", "token", "create", "--role", "client", "--name", "ann"))
	ann.signIn(p, "", "add --via", code)
	ann.env = append(ann.env, "RC_CONTROLLER="+plain.URL+","+plain.Listener.Addr().String()+",https://"+forwarded)
	ann.rc(0, "skipping", "login", code, "--via", other.URL)
	check(ann)
	ann.signIn(p, "", "the login is unchanged", "--via", other.URL)
	check(ann)
	ann.rc(0, "", "login", forwarded)
	check(ann)

	zoe.signIn(p, "zoe", "logged in as zoe", misdirected(link), "--via", other.URL+","+forwarded)
	check(zoe)
	zoe.signIn(p, "zoe", "logged in as zoe")
	check(zoe)
}
