package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/addr"
)

// setsTitle is a variable with which the server of respondWithPID calls eraseEnvironment.
const setsTitle = "SETS_TITLE"

// eraseEnvironment overwrites the memory that /proc/PID/environ shows, as setproctitle does.
func eraseEnvironment() error {
	stat, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return err
	}
	var start, end int64
	fields := strings.Fields(string(stat[strings.LastIndex(string(stat), ")")+1:]))
	if _, err := fmt.Sscan(fields[50-3]+" "+fields[51-3], &start, &end); err != nil { // see proc(5)
		return err
	}
	memory, err := os.OpenFile("/proc/self/mem", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = memory.WriteAt(make([]byte, end-start), start)
	return errors.Join(err, memory.Close())
}

// sessionUID is the user of startWithAccount.
const sessionUID = 61234

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// startAs starts a cluster whose jobs run as an account, after a script has changed the mounts of its host.
func startAs(t *testing.T, account string, devices int, script string) *Cluster {
	t.Helper()
	if !canSeparate() {
		t.Skip("only root can run jobs as other users: run the tests as root")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: devices})
	c.Agent.End(syscall.SIGTERM)
	config := filepath.Join(c.Dir, "agent.yaml")
	text, err := os.ReadFile(config)
	if err = errors.Join(err, os.Chmod(filepath.Dir(bin.RCD), 0o755)); err != nil {
		t.Fatal(err)
	}
	writeText(t, config, strings.Replace(string(text), "run_as: 0", "run_as: "+account, 1))
	if out, err := c.Agent.output(exec.Command("sh", "-c", script)); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	c.Agent.Start(t)
	return c
}

// startWithAccount starts a cluster with two devices, and configures ssh. Its jobs run as an account that
// exists only on its host, with a new home that the test shares.
func startWithAccount(t *testing.T, shell string, programs ...string) (s sshClient, home string) {
	t.Helper()
	needSSH(t)
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%v: install it to run this test", err)
		}
	}
	home = t.TempDir()
	// Without root, sshd needs terminals that belong to the group tty, as on each host that systemd has started.
	const terminals = "mount -t devpts -o newinstance,gid=tty,mode=620,ptmxmode=666 devpts /dev/pts"
	account := fmt.Sprintf(`printf 'root:x:0:0::/root:/bin/sh\nrc-test:*:%d:%[1]d::%s:%s\n' >/tmp/passwd && mount --bind /tmp/passwd /etc/passwd`, sessionUID, home, shell)
	c := startAs(t, "rc-test", 2, account+" && "+terminals)
	if err := os.Chown(home, sessionUID, sessionUID); err != nil {
		t.Fatal(err)
	}
	c.Share(home)
	c.MustRC("ssh", "--config")
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	return sshClient{c, ctx}, home
}

// hold reserves a device, and waits for it.
func (c sshClient) hold(device string) string {
	c.t.Helper()
	id := c.submit("hold", device, "--ttl", "1h", "--reason", "test", "--detach")
	c.MustRC("wait", id, "--for", "scheduled", "--timeout", "1m")
	return id
}

// typed runs a program of OpenSSH with an input, and returns its stdout.
func (c sshClient) typed(input, program string, args ...string) string {
	c.t.Helper()
	var stderr strings.Builder
	cmd := c.command(program, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%s %q: %v\n%s%s", program, args, err, out, &stderr)
	}
	return string(out)
}

// line waits until a file has a complete line, and returns it.
func (c *Cluster) line(path string) (line string) {
	c.t.Helper()
	c.Eventually("a line in "+path, func() error {
		text, err := os.ReadFile(path)
		var complete bool
		if line, _, complete = strings.Cut(string(text), "\n"); err == nil && !complete {
			err = errors.New("it is not complete")
		}
		return err
	})
	return line
}

func TestEachLeaseHasItsOwnTmuxAndScreen(t *testing.T) {
	t.Parallel()
	s, home := startWithAccount(t, "/bin/sh", "tmux", "screen")
	first, second := s.hold("box:gpu0"), s.hold("box:gpu1")
	writeText(t, filepath.Join(home, "work"), `echo $RC_DEVICE $$ >"$1"; exec sleep 600`)
	var pids []string
	for i, hold := range []string{first, second} {
		s.must("ssh", "rc-"+hold, fmt.Sprintf("tmux new -d -s %s sh work %[1]s && screen -dmS %[1]s sh work screen-%[1]s", hold))
		device, pid, _ := strings.Cut(s.line(filepath.Join(home, hold)), " ")
		pids = append(pids, pid)
		if device != fmt.Sprint("box:gpu", i) {
			t.Fatalf("tmux in hold %s has the device %s", hold, device)
		}
		s.line(filepath.Join(home, "screen-"+hold))
	}
	const list = `tmux ls -F '#S'; screen -ls | sed -n 's/^\t[0-9]*\.\(j-[0-9]*\).*/\1/p'`
	finds := func(hold string) {
		t.Helper()
		for how, got := range map[string]string{"ssh": s.must("ssh", "rc-"+hold, list), "rc exec": s.MustRC("exec", hold, "--", "sh", "-c", list)} {
			if got != hold+"\n"+hold+"\n" {
				t.Errorf("%s in hold %s finds the sessions %q", how, hold, got)
			}
		}
	}
	finds(first)
	dir := strings.TrimSpace(s.must("ssh", "rc-"+first, "echo $TMUX_TMPDIR"))
	if info, err := os.Stat(s.Agent.Path(dir)); err != nil || info.Mode().Perm() != 0o700 || info.Sys().(*syscall.Stat_t).Uid != sessionUID {
		t.Errorf("the directory of the sockets: %+v, %v", info, err)
	}

	// The second hold keeps its sessions after the end of the first one, and with another agent.
	s.MustRC("release", first)
	s.gone(pids[0])
	s.Eventually("removal of "+dir, func() error {
		if _, err := os.Stat(s.Agent.Path(filepath.Dir(dir))); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("it exists (%v)", err)
		}
		return nil
	})
	s.Agent.End(syscall.SIGKILL)
	s.Agent.Start(t)
	finds(second)

	// A job is another lease, too. Its own directory wins.
	if out := s.MustRC("run", "-d", "box:gpu0", "--", "sh", "-c", "tmux new -d -s job sleep 600; tmux ls -F '#S'"); out != "job\n" {
		t.Errorf("a job finds the sessions %q", out)
	}
	if out := s.MustRC("run", "-d", "box:gpu0", "--env", "TMUX_TMPDIR="+home, "--", "printenv", "TMUX_TMPDIR"); out != home+"\n" {
		t.Errorf("a job with its own directory has %q", out)
	}
}

// editorScript does what the program of VS Code on a host does: it uses the server in pid.txt if that runs
// and has a log, and otherwise starts one. It prints the device of the server, and its PID.
const editorScript = `mkdir -p ~/.vscode-server/cli/servers/Stable-1 && cd ~/.vscode-server/cli/servers/Stable-1
if ! { test -e log.txt && kill -0 $(cat pid.txt); }; then
	echo $RC_DEVICE >log.txt
	setsid sleep 600 >>log.txt 2>&1 </dev/null &
	printf $! >pid.txt
fi
echo $(cat log.txt pid.txt)
`

func TestEachLeaseHasItsOwnServerOfVSCode(t *testing.T) {
	t.Parallel()
	s, _ := startWithAccount(t, "/bin/sh")
	first, second := "rc-"+s.hold("box:gpu0"), "rc-"+s.hold("box:gpu1")
	server := s.typed(editorScript, "ssh", "-T", first)
	if other := s.typed(editorScript, "ssh", "-T", second, "sh"); !strings.HasPrefix(server, "box:gpu0 ") || !strings.HasPrefix(other, "box:gpu1 ") {
		t.Errorf("the servers are %q and %q", server, other)
	}
	if again := s.typed(editorScript, "ssh", "-T", first); again != server {
		t.Errorf("the first hold had the server %q, and now has %q", server, again)
	}
}

// variablesOf parses the output of env -0, without the variables that differ between two commands in a job.
func variablesOf(text string) map[string]string {
	all := map[string]string{}
	for entry := range strings.SplitSeq(text, "\x00") {
		name, value, _ := strings.Cut(entry, "=")
		own := slices.Contains([]string{"", "_", "SHLVL", "MAIL", "RC_JOB_ID", "RC_JOB_MARK", "RC_JOB_TOKEN", "RC_ARRAY_ID", "SSH_CLIENT", "SSH_CONNECTION"}, name)
		if !own && !strings.HasSuffix(name, "MASTER_PORT") {
			all[name] = value
		}
	}
	return all
}

func TestASessionHasTheEnvironmentAndDirectoryOfExec(t *testing.T) {
	t.Parallel()
	s, home := startWithAccount(t, "/bin/bash", "bash", "rsync", "sftp")
	local := t.TempDir()
	writeText(t, filepath.Join(local, "src", "train.py"), "code")
	odd := filepath.Join(home, `it's "100%" $HOME`)
	if err := errors.Join(os.Mkdir(odd, 0o700), os.Chown(odd, sessionUID, sessionUID)); err != nil {
		t.Fatal(err)
	}
	writeText(t, filepath.Join(home, ".bashrc"), `echo >>~/started`)
	values := []string{
		`CONFIG={"rate": 0.1}`, "TEXT=a\nb\r\n", `QUOTES=it's \" \`, "MONEY=$HOME `id` $(id) %h #", "SPACES= a  b ", "EMPTY=", "UNICODE=größe",
		"LARGE=" + strings.Repeat("x", 20_000), "PATH=/venv/bin:" + os.Getenv("PATH"), "dotted.name=1",
	}
	for i := range 1100 { // sshd accepts 1,000
		values = append(values, fmt.Sprintf("V%d=1", i))
	}
	run := []string{"run", "--detach", "-d", "box:gpu0", "--sync", filepath.Join(local, "src")}
	for _, entry := range values {
		run = append(run, "--env", entry)
	}
	synced := s.submit(append(run, "--", "sleep", "600")...)
	elsewhere := s.submit("run", "--detach", "-d", "box:gpu1", "--cwd", odd, "--env", values[0], "--", "sleep", "600")
	for _, job := range []string{elsewhere, synced} {
		s.state(job, "running")
		host := "rc-" + job
		want, got := variablesOf(s.MustRC("exec", job, "--", "bash", "--norc", "-c", "env -0")), variablesOf(s.must("ssh", host, "env -0"))
		if got["CONFIG"] != `{"rate": 0.1}` || !maps.Equal(got, want) {
			maps.DeleteFunc(got, func(name, value string) bool {
				other, both := want[name]
				if both && other == value {
					delete(want, name)
				}
				return both && other == value
			})
			t.Fatalf("only ssh has %.100q, only rc exec has %.100q", got, want)
		}
		dir := strings.TrimSuffix(s.MustRC("exec", job, "--", "pwd"), "\n")
		if out := s.typed("echo \"[$PWD $CONFIG $TERM]\"; exit\n", "ssh", "-tt", "-o", "SetEnv=TERM=vt100", host); !strings.Contains(out, "["+dir+` {"rate": 0.1} vt100]`) {
			t.Errorf("a terminal in %s: %q", dir, out)
		}
		file := filepath.Join(local, "src", "train.py")
		s.must("scp", "-q", file, host+":~/by-scp-"+job)
		s.must("scp", "-q", "-O", file, host+":by-old-scp")
		s.typed("put "+file+" by-sftp-"+job+"\n", "sftp", "-b", "-", host)
		rsync := exec.CommandContext(s.ctx, "rsync", "-e", "ssh -F "+filepath.Join(s.Dir, ".ssh", "config"), file, host+":by-rsync")
		rsync.Env = s.Env(AdminToken)
		if out, err := rsync.CombinedOutput(); err != nil {
			t.Errorf("rsync: %v\n%s", err, out)
		}
		for _, name := range []string{home + "/by-scp-" + job, home + "/by-sftp-" + job, dir + "/by-old-scp", dir + "/by-rsync"} {
			if text, err := os.ReadFile(s.Agent.Path(name)); string(text) != "code" {
				t.Errorf("%s: %q, %v", name, text, err)
			}
		}
	}
	if out := s.typed("echo \"[${PATH%%:*}]\"; exit\n", "ssh", "-tt", "rc-"+synced); !strings.Contains(out, "[/venv/bin]") {
		t.Errorf("a terminal has lost the PATH of the job: %q", out)
	}

	// A command has its exit code, and the files of the shell are read once.
	err := s.command("ssh", "rc-"+synced, "rm ~/started; exit 7").Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 7 {
		t.Errorf("exit 7: %v", err)
	}
	if out := s.must("ssh", "rc-"+synced, "cat ~/started"); out != "\n" {
		t.Errorf(".bashrc has printed %q", out)
	}
}

func TestASessionInAHoldStartsWhereExecDoes(t *testing.T) {
	t.Parallel()
	s, home := startWithAccount(t, "/bin/sh")
	config := filepath.Join(s.Dir, "agent.yaml")
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	writeText(t, config, strings.Replace(string(text), "name: gpu1,", "name: gpu1, run_as: submitter,", 1))
	s.Agent.End(syscall.SIGTERM)
	s.Agent.Start(t)
	project, venv, own := filepath.Join(home, "my project"), filepath.Join(home, "venv"), filepath.Join(s.Dir, "bin")
	writeText(t, filepath.Join(project, "train.py"), "")
	writeText(t, filepath.Join(venv, "bin", "python"), "")
	program, err := exec.LookPath("ssh")
	writeText(t, filepath.Join(own, "ssh"), "#!/bin/sh\nexec "+program+` -F /dev/null "$@"`) // it finds its own by /etc/passwd
	if err = errors.Join(err, os.Chmod(filepath.Join(own, "ssh"), 0o755)); err != nil {
		t.Fatal(err)
	}
	env := append(s.Env(s.submit("token", "create", "--role", "client", "--name", "rc-test", "--secret")), "VIRTUAL_ENV="+venv, "PATH="+own+":"+venv+"/bin")
	rc := func(args ...string) string {
		t.Helper()
		cmd, stdout, stderr := s.RC(s.ctx, args...)
		cmd.Dir, cmd.Env = project, env
		if err := cmd.Run(); err != nil {
			t.Fatalf("rc %q: %v\n%s", args, err, stderr)
		}
		return strings.TrimSpace(stdout.String())
	}
	const show = `echo "$PWD ${PATH%%:*}"; env | grep ^RC_SSH; true`
	for device, want := range map[string]string{"box:gpu0": home + " ", "box:gpu1": project + " " + venv + "/bin"} {
		hold := rc("hold", device, "--ttl", "1h", "--reason", "test", "--detach")
		if byExec, bySSH := rc("exec", hold, "--", "sh", "-c", show), rc("ssh", hold, "--", show); bySSH != byExec || !strings.HasPrefix(bySSH, want) {
			t.Errorf("on %s, rc exec has %q and rc ssh %q, want %q", device, byExec, bySSH, want)
		}
	}
}

func TestAnAccountWithoutAShellCanCopyFiles(t *testing.T) {
	t.Parallel()
	s, home := startWithAccount(t, "/usr/sbin/nologin", "sftp", "/usr/sbin/nologin")
	writeText(t, filepath.Join(home, "a b", "result"), "")
	job := s.submit("run", "--detach", "-d", "box:gpu0", "--cwd", filepath.Join(home, "a b"), "--", "sleep", "600")
	s.state(job, "running")
	if out := s.typed("ls \"a b\"\n", "sftp", "-b", "-", "rc-"+job); !strings.Contains(out, "result") {
		t.Errorf("sftp lists %q", out)
	}
}

func TestForwardKnowsItsProcessesWithoutTheirEnvironment(t *testing.T) {
	t.Parallel()
	var clusters [2]*Cluster
	var jobs, ports [2]string
	for i := range clusters {
		c := Start(t, bin, Options{Controllers: 1, Devices: 1})
		var command []string
		command, ports[i] = server(t)
		if i == 0 { // a daemon, and no process with the environment of the job
			command = []string{"sh", "-c", fmt.Sprintf("(%s=1 setsid %s &); exec env -i sleep 600", setsTitle, strings.Join(command, " "))}
		}
		clusters[i], jobs[i] = c, c.submit(append([]string{"run", "--detach", "-d", "box:gpu0", "--"}, command...)...)
		c.fetches("http://127.0.0.1:"+ports[i], "")
	}
	c := clusters[0]
	lease := func(i int) string { return clusters[i].MustRC("exec", jobs[i], "--", "printenv", "RC_LEASE_TOKEN") }
	if lease(0) != lease(1) {
		t.Fatal("the clusters have different lease numbers")
	}
	c.Agent.End(syscall.SIGKILL) // the next one has not started the job
	c.Agent.Start(t)
	addresses := addr.Local(t, 2)
	local := func(i int) string { _, port, _ := net.SplitHostPort(addresses[i]); return port + ":" + ports[i] }
	forward := c.start("forward", jobs[0], local(0), local(1))
	forward.prints("until Ctrl-C")
	if _, err := fetch("http://" + addresses[1]); err == nil {
		t.Error("rc forward has connected to a job of another cluster")
	}
	pid, err := fetch("http://" + addresses[0])
	if _, notNumber := strconv.Atoi(pid); err != nil || notNumber != nil {
		t.Fatalf("a server with a title: %q, %v", pid, err)
	}
	forward.prints("port " + ports[1] + " belongs to a process outside of the hold or job; there are ports " + ports[0] + "\n")
	c.MustRC("kill", jobs[0])
	forward.exits(0, " has ended: ")
}

func TestOwnHostsOfSSHStayAsTheyAre(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	s := sshClient{c, t.Context()}
	writeText(t, filepath.Join(c.Dir, ".ssh", "config"), strings.ReplaceAll(`Include `+filepath.Join(c.Dir, ".ssh", "more*")+`
Host rc-login.example.org
    User ann
    Port 2222
Host rc-j-server rc-a--b
    User bob
Host rc-box.gpu0 rc-j-*
    ForwardAgent yes
`, "\n", "\r\n"))
	writeText(t, filepath.Join(c.Dir, ".ssh", "more"), "host=rc-box.gpu1 rc-j-7\n  HostName 127.0.0.1\n")
	settings := func(host string) string { return s.typed("", "ssh", "-T", "-G", host) } // it connects to nothing
	before := map[string]string{}
	for _, host := range []string{"rc-login.example.org", "rc-j-server", "rc-a--b", "rc-without.entry.example.org", "rc-box.gpu1", "rc-j-7"} {
		before[host] = settings(host)
	}
	check := func(when string) {
		t.Helper()
		for host, want := range before {
			if got := settings(host); got != want {
				t.Errorf("%s, %s has other settings; of rc: %v", when, host, strings.Contains(got, "--connect"))
			}
		}
		for _, host := range []string{"rc-box.gpu0", "rc-j-99"} {
			if got := settings(host); !strings.Contains(got, "--connect") || !strings.Contains(got, "forwardagent yes") {
				t.Errorf("%s, %s has the settings\n%s", when, host, got)
			}
		}
	}
	c.MustRC("ssh", "--config")
	check("after rc ssh --config")

	// The first use replaces the configuration of an earlier build.
	own, err := filepath.Glob(filepath.Join(c.Dir, ".config", "*", "ssh", "config"))
	if err != nil || len(own) != 1 {
		t.Fatalf("the configuration of rc is %q, %v", own, err)
	}
	writeText(t, own[0], fmt.Sprintf(`Match originalhost rc-j-*,rc-*.*,rc-*--* exec "%s ssh --prepare '%%n'"
Host rc-j-* rc-*.* rc-*--*
    ProxyCommand %[1]s ssh --connect '%%n'
`, bin.RC))
	settings("rc-login.example.org")
	check("after an upgrade")
}
