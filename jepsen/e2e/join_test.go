package e2e

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"rcd/jepsen/addr"
)

var update = flag.Bool("update", false, "write the golden files instead of comparing")

// joining is a set of hosts on which people type the commands of docs/operate. It records what
// they see.
type joining struct {
	t    *testing.T
	dir  string
	text strings.Builder
}

// host returns the environment of a host. Each has its own home directory.
func (j *joining) host(name string) []string {
	return []string{"PATH=" + os.Getenv("PATH"), "HOME=" + filepath.Join(j.dir, name), "USER=root", "RC_CONTROLLER=" + j.socket(name)}
}

// socket returns the address of the controller on a host, or "". The tests cannot use the default
// data directory.
func (j *joining) socket(host string) string {
	path := filepath.Join(j.dir, host, "rcd", "api.sock")
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return "unix:" + path
}

var (
	joinCode = regexp.MustCompile(`rcj1_[A-Za-z0-9_-]+`)
	pinText  = regexp.MustCompile(`[0-9a-f]{64}`)

	loopback    = regexp.MustCompile(`127(\.\d+){3}:\d+`)
	clusterID   = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	waitingLine = regexp.MustCompile(`(?m)^rcd?: no controller responds .*\n`) // only on a slow machine
)

// types runs a command and returns the join code in its output, or "".
func (j *joining) types(host, command string, flags ...string) string {
	j.t.Helper()
	out, err := j.run(host, command, flags...)
	if err != nil {
		j.t.Fatalf("%s: %v\n%s", command, err, &j.text)
	}
	return joinCode.FindString(out)
}

// code creates a join code, which is not recorded.
func (j *joining) code(host string, flags ...string) string {
	j.t.Helper()
	cmd := exec.Command(bin.RC, append([]string{"token", "create"}, flags...)...)
	cmd.Env = j.host(host)
	out, err := cmd.CombinedOutput()
	if err != nil {
		j.t.Fatalf("%v\n%s", err, out)
	}
	return joinCode.FindString(string(out))
}

// refused runs a command that must fail.
func (j *joining) refused(host, command string, flags ...string) {
	j.t.Helper()
	if _, err := j.run(host, command, flags...); err == nil {
		j.t.Errorf("%s succeeded\n%s", command, &j.text)
	}
}

func (j *joining) run(host, command string, flags ...string) (string, error) {
	argv := append(strings.Fields(command), flags...)
	cmd := exec.Command(map[string]string{"rc": bin.RC, "rcd": bin.RCD}[argv[0]], argv[1:]...)
	cmd.Env = j.host(host)
	out, err := cmd.CombinedOutput()
	j.record(host, command, string(out))
	return string(out), err
}

func (j *joining) record(host, command, out string) {
	text := joinCode.ReplaceAllString(fmt.Sprintf("%s$ %s\n%s\n", host, command, out), "rcj1_…")
	text = clusterID.ReplaceAllString(waitingLine.ReplaceAllString(text, ""), "…")
	text = pinText.ReplaceAllString(strings.ReplaceAll(text, j.dir, "…"), "…")
	text = strings.ReplaceAll(text, " --data …/"+host+"/rcd", "")
	j.text.WriteString(loopback.ReplaceAllString(text, "…"))
}

// starts runs a daemon in the background and returns its log.
func (j *joining) starts(host, command string, flags ...string) (log func() string) {
	j.t.Helper()
	argv := append(strings.Fields(command), flags...)
	argv[0] = bin.RCD
	p := &Proc{ID: host, argv: argv, env: append(j.host(host), "RCD_LOG_LEVEL=error"), logPath: filepath.Join(j.dir, host+".log")}
	p.Start(j.t)
	j.t.Cleanup(func() { p.End(syscall.SIGTERM) })
	return func() string {
		text, _ := os.ReadFile(p.logPath)
		return string(text)
	}
}

// agentConfig writes the configuration of the host box and returns its path.
func (j *joining) agentConfig() string {
	path := filepath.Join(j.dir, "agent.yaml")
	yaml := fmt.Sprintf("data_dir: %q\nrun_as: %d\ndevices: [{name: gpu0, kind: simulated}]\n", filepath.Join(j.dir, "box", "rcd"), os.Getuid())
	if err := os.WriteFile(path, []byte(yaml), 0o600); err != nil {
		j.t.Fatal(err)
	}
	return path
}

func TestHostsAndPeopleJoinWithCodes(t *testing.T) {
	t.Parallel()
	j := &joining{t: t, dir: t.TempDir()}
	addrs := addr.Free(t, 3)
	data := func(host string) []string { return []string{"--data", filepath.Join(j.dir, host, "rcd")} }
	serve := func(i int, host string) func() string {
		return j.starts(host, "rcd serve", append(data(host), "--id", host, "--listen", addrs[i])...)
	}
	log := serve(0, "c1")
	polling.True(t, "join code", func() bool { return strings.Contains(log(), "api.sock\n") })
	j.record("c1", "rcd serve", log())
	code := joinCode.FindString(log())
	// A host that cannot join keeps the use of the code.
	j.refused("c1", "rcd join "+code, data("c1")...)
	j.refused("c2", "rcd join "+code, "--data", filepath.Join(j.dir, "c1.log"))
	for i, host := range []string{"c2", "c3"} {
		j.types(host, "rcd join "+code, data(host)...)
		serve(i+1, host)
	}
	voters := exec.Command(bin.RC, "raft", "peers", "-o", "json")
	voters.Env = j.host("c1")
	polling.True(t, "three voters", func() bool {
		cmd := *voters
		out, _ := cmd.Output()
		return strings.Count(string(out), `"voter": true`) == 3
	})

	code = j.types("c2", "rc token create --role agent --name box")
	config := j.agentConfig()
	j.types("box", "rcd join "+code, data("box")...)
	j.starts("box", "rcd agent", "--config", config)

	code = j.types("c3", "rc token create --role client --name ann")
	j.types("laptop", "rc login "+code)
	polling.True(t, "ready device", func() bool {
		cmd := exec.Command(bin.RC, "devices")
		cmd.Env = j.host("laptop")
		out, _ := cmd.Output()
		return strings.Contains(string(out), "free")
	})
	j.types("laptop", "rc devices")
	j.types("laptop", "rc run -d box:gpu0 -- echo hello")
	j.types("laptop", "rc whoami")

	path := filepath.Join(j.dir, "laptop", ".config", "rc", "logins.yaml")
	first, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	// After the CA was replaced, everybody can still connect, and learns the new pin.
	j.types("c1", "rc ca rotate")
	j.types("laptop", "rc run -d box:gpu0 -- echo hello")
	ca := exec.Command(bin.RC, "ca", "--pin")
	ca.Env = j.host("c1")
	pin, err := ca.Output()
	if err != nil {
		t.Fatal(err)
	}
	logins, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(logins), strings.TrimSpace(string(pin))) {
		t.Errorf("the login has another pin than %s: %v", pin, err)
	}

	// One command updates a login that has both an old address and the old pin.
	former := strings.Replace(string(first), addrs[0], "127.0.0.1:1", 1)
	polling.True(t, "update of the login", func() bool { // not during an election
		if err := os.WriteFile(path, []byte(former), 0o600); err != nil {
			t.Fatal(err)
		}
		devices := exec.Command(bin.RC, "devices")
		devices.Env = j.host("laptop")
		if out, err := devices.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		now, err := os.ReadFile(path)
		return err == nil && string(now) == string(logins)
	})

	// A controller that joined later accepts people who know only the first pin.
	if out, err := exec.Command(bin.RCD, append([]string{"join", j.code("c1", "--role", "controller", "--name", "c4")}, data("c4")...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	later := addr.Free(t, 1)[0]
	for _, addr := range addrs {
		first = bytes.ReplaceAll(first, []byte(addr), []byte(later))
	}
	if err := os.WriteFile(path, first, 0o600); err != nil {
		t.Fatal(err)
	}
	j.starts("c4", "rcd serve", append(data("c4"), "--id", "c4", "--listen", later)...)
	polling.True(t, "response of c4", func() bool {
		cmd := exec.Command(bin.RC, "devices")
		cmd.Env = j.host("laptop")
		out, err := cmd.CombinedOutput()
		if bytes.Contains(out, []byte("certificate")) {
			t.Fatalf("%s", out)
		}
		return err == nil
	})

	golden := filepath.Join("testdata", "join.txt")
	if *update {
		if err := os.WriteFile(golden, []byte(j.text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil || j.text.String() != string(want) {
		t.Errorf("%v; the transcript is\n%s", err, &j.text)
	}
}
