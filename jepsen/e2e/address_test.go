package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// machine is a network namespace with a home directory.
type machine struct {
	t    *testing.T
	home string
	pid  string // of a process that keeps the namespace
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	keeper := exec.Command("cat")
	keeper.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	in, err := keeper.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := keeper.Start(); err != nil {
		t.Skipf("a network namespace needs root: %v", err)
	}
	t.Cleanup(func() { _ = errors.Join(in.Close(), keeper.Wait()) })
	m := &machine{t: t, home: t.TempDir(), pid: strconv.Itoa(keeper.Process.Pid)}
	m.must("ip link set lo up")
	return m
}

// process returns a shell command that runs on the machine. $ADMIN selects the socket of its controller.
func (m *machine) process(script string) *Proc {
	return &Proc{
		argv: []string{"nsenter", "--target", m.pid, "--net", "sh", "-ec", script},
		env: []string{"PATH=" + os.Getenv("PATH") + ":/usr/sbin", "HOME=" + m.home, "RC=" + bin.RC, "RCD=" + bin.RCD, "RCD_CONFIG=" + os.DevNull,
			"ADMIN=env RC_CONTROLLER=unix:" + m.home + "/c/api.sock " + bin.RC},
		logPath: filepath.Join(m.home, "log"),
	}
}

func (m *machine) run(script string) (string, error) {
	p := m.process(script)
	cmd := exec.Command(p.argv[0], p.argv[1:]...)
	cmd.Env = p.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (m *machine) must(script string) string {
	m.t.Helper()
	out, err := m.run(script)
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// shows waits until the output of a script has a text, however its lines are wrapped, and returns the output.
func (m *machine) shows(script, text string) (out string) {
	m.t.Helper()
	polling.NoError(m.t, text, func() error {
		out, _ = m.run(script)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			log, _ := os.ReadFile(filepath.Join(m.home, "log"))
			return fmt.Errorf("%s:\n%s\n%s", script, out, log)
		}
		return nil
	})
	m.t.Logf("$ %s\n%s", script, out)
	return out
}

func (m *machine) daemon(command string) *Proc {
	p := m.process("exec " + command)
	p.Start(m.t)
	m.t.Cleanup(func() { p.End(syscall.SIGTERM) })
	return p
}

// agent starts the agent of a host. Unless the machine ID is "", the agent reads it from a file in its home.
func (m *machine) agent(code, machineID string) *Proc {
	m.must(fmt.Sprintf(`printf 'data_dir: %%s/a\nrun_as: 0\ndevices: [{name: gpu0, kind: simulated}]\n' ~ >~/agent.yaml; $RCD join %s --data ~/a`, code))
	if machineID == "" {
		return m.daemon("$RCD agent --config ~/agent.yaml")
	}
	m.must("echo " + machineID + " >~/machine-id")
	return m.daemon(`unshare --mount sh -ec 'mount --bind ~/machine-id /etc/machine-id; exec $RCD agent --config ~/agent.yaml'`)
}

func TestOneControllerOutlastsTheAddressOfItsMachine(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"ip", "nsenter", "unshare"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	if id, _ := os.ReadFile("/etc/machine-id"); len(id) < 32 {
		t.Skip("this machine has no ID")
	}
	box, far := newMachine(t), newMachine(t)
	box.must("ip link add eth0 type veth peer name eth0 netns " + far.pid + "; ip link set eth0 up")
	far.must("ip link set eth0 up; ip address add 10.9.0.100/24 dev eth0")
	address := func(ip string) {
		box.must("ip -4 address flush dev eth0; ip address add " + ip + "/24 dev eth0; ip route replace default dev eth0")
	}
	code := func(role, name string) string {
		return joinCode.FindString(box.shows("$ADMIN token create --role "+role+" --name "+name, "rcj1_"))
	}
	const logins = "cat ~/.config/rc/logins.yaml | grep -v token"
	address("10.9.0.1")
	controller := box.daemon("$RCD serve --id c1 --data ~/c")
	agent := box.agent(code("agent", "box"), "")
	farAgent := far.agent(code("agent", "far"), "far-1")
	box.must("$RC login " + code("client", "ann"))
	far.must("$RC login " + code("client", "bob"))
	box.shows("$RC status", "2 of 2 free")
	reboot := func(network func()) {
		agent.End(syscall.SIGTERM)
		controller.End(syscall.SIGTERM)
		network()
		controller.Start(t)
		agent.Start(t)
	}

	t.Log("a boot without a network")
	reboot(func() { box.must("ip -4 address flush dev eth0") })
	box.shows("$RC run -d box:gpu0 -- echo it works", "it works")

	t.Log("a network without a default route, so that the controller has only loopback to announce")
	box.must("ip address add 10.9.0.1/24 dev eth0")
	far.shows("$RC run -d far:gpu0 -- echo it works", "it works")
	if stored := far.must(logins + "; cat ~/a/cluster.cbor"); strings.Contains(stored, "127.0.0.1") {
		t.Errorf("another machine has stored loopback: %q", stored)
	}
	box.must("ip route replace default dev eth0")
	box.shows("$RC status", "address 10.9.0.1:7400")

	t.Log("a boot with another address")
	reboot(func() { address("10.9.0.2") })
	box.shows("$RC run -d box:gpu0 -- echo it works", "it works")
	box.shows("$RC status", "address 10.9.0.2:7400")
	box.shows("$RC status", `has "controllers: [10.9.0.2:7400]"`)
	if out, err := far.run("$RC login 127.0.0.1:7400 --name none"); err == nil {
		t.Errorf("a login that does not exist was changed: %s", out)
	}
	far.shows("$RC login 10.9.0.2:7400", "now uses 10.9.0.2:7400")
	farAgent.End(syscall.SIGTERM)
	far.must("echo 'controllers: [10.9.0.2:7400]' >>~/agent.yaml")
	farAgent.Start(t)
	far.shows("$RC status", "2 of 2 free")

	t.Log("another machine has the name of a host")
	farAgent.End(syscall.SIGTERM)
	far.must("echo far-2 >~/machine-id")
	farAgent.Start(t)
	box.shows("$RC status", "a different machine now uses this host name")
	farAgent.End(syscall.SIGTERM)

	t.Log("another address while all processes run")
	address("10.9.0.3")
	box.shows("$RC status", "address 10.9.0.3:7400")
	box.shows("$RC run -d box:gpu0 -- echo it works", "it works")
	if stored := box.must(logins); !strings.Contains(stored, "10.9.0.3:7400") || strings.Contains(stored, "127.0.0.1") {
		t.Errorf("the login is %s", stored)
	}

	t.Log("the agent beside the controller is stopped, and then its token is revoked")
	agent.End(syscall.SIGTERM)
	if out := box.shows("$RC status", "It also runs this controller"); strings.Contains(strings.Join(strings.Fields(out), " "), "--host box") {
		t.Errorf("the status advises to retire the controller's machine:\n%s", out)
	}
	box.must("$ADMIN token revoke box")
	agent.Start(t)
	box.shows("$RC status", "its token is revoked")
	box.must("$RCD join " + code("agent", "box") + " --data ~/a")
	agent.End(syscall.SIGTERM)
	agent.Start(t)
	box.shows("$RC run -d box:gpu0 -- echo it works", "it works")
}
