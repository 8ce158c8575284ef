package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/internal/net/pki"
	"rcd/internal/testing/exe"
	"rcd/jepsen/internal/ownmachine"
)

const (
	// host is the name of the machine in the cluster.
	host = "test"
	// stopTime is how long a daemon can take to stop before it is killed.
	stopTime = 30 * time.Second
	// noBytecode keeps Python from writing to its installation.
	noBytecode = "PYTHONDONTWRITEBYTECODE"
)

// user is the name of a token.
type user string

const (
	admin  user = "admin"
	worker user = "worker"
	ann    user = "ann"
	bob    user = "bob"
)

// cluster is three controllers and an agent with one GPU. All its files are in dir.
type cluster struct {
	options
	ctx context.Context // ends when the user interrupts the tests
	gpu gpu
	dir string
	// env is the environment of all programs. Its PATH has no container engine for an agent to contact.
	env []string

	controllers map[string]*exec.Cmd // by ID
	addresses   []string             // of the controllers
	agent       *exec.Cmd            // nil before its first start
	tokens      map[user]string
	parts       int // into which the running agent divides the GPU
	freeMiB     int // what CUDA offers on the idle GPU
}

// newCluster prepares the files of a cluster. The caller must call close.
func newCluster(ctx context.Context, o options, g gpu) (*cluster, error) {
	dir, err := os.MkdirTemp("", "rc-gpu-")
	if err != nil {
		return nil, err
	}
	c := &cluster{options: o, ctx: ctx, gpu: g, dir: dir, controllers: map[string]*exec.Cmd{}, tokens: map[user]string{}}
	c.env = []string{"PATH=" + c.path("bin"), "HOME=" + c.path("client"), "TMPDIR=" + c.path("tmp"), noBytecode + "=1"}
	if libraries := os.Getenv("LD_LIBRARY_PATH"); libraries != "" {
		c.env = append(c.env, "LD_LIBRARY_PATH="+libraries)
	}
	if err := c.install(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return c, nil
}

func (c *cluster) path(names ...string) string { return filepath.Join(c.dir, filepath.Join(names...)) }

// install copies the programs, because the accounts of jobs may be unable to read the originals.
func (c *cluster) install() error {
	syscall.Umask(0o022)
	err := errors.Join(
		os.Chmod(c.dir, 0o755), os.Mkdir(c.path("bin"), 0o755), os.Mkdir(c.path("client"), 0o700),
		os.Mkdir(c.path("tmp"), 0o755), os.Chmod(c.path("tmp"), os.ModeSticky|0o777),
		os.CopyFS(c.path("project"), project), ownmachine.Prepare(c.path("agent")),
		os.Symlink("/bin/sh", c.path("bin", "sh")),
	)
	for _, name := range []string{"rc", "rcd", "work"} {
		err = errors.Join(err, exe.Copy(filepath.Join(c.bin, name), c.path("bin", name)))
	}
	if err == nil && inNamespace() {
		err = replaceAccounts(c.dir)
	}
	return err
}

// command returns a program of the cluster, not started. It does not receive the terminal's Ctrl-C.
func (c *cluster) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	if !filepath.IsAbs(name) {
		name = c.path("bin", name)
	}
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env, cmd.Dir = slices.Clone(c.env), c.path("project", "scripts")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	return cmd
}

func (c *cluster) version() string {
	out, _ := output(c.command(c.ctx, "rcd", "version")) // startCluster reports an rcd that cannot run
	first, _, _ := strings.Cut(out, "\n")
	return first
}

// startDaemon starts a process whose messages go to a log in dir.
func (t *trial) startDaemon(cmd *exec.Cmd, logName string) *exec.Cmd {
	log, err := os.OpenFile(t.path(logName), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	t.must(err)
	cmd.Stderr = log
	t.must(errors.Join(cmd.Start(), log.Close()))
	return cmd
}

// freeAddresses returns loopback addresses on which nothing listens. They are not on 127.0.0.1, where an
// outgoing connection could take a port before its controller starts.
func (t *trial) freeAddresses(n int) (addresses []string) {
	pid := os.Getpid()
	ip := net.IPv4(127, 128|byte(pid>>16), byte(pid>>8), byte(pid))
	for range n {
		l, err := net.Listen("tcp", ip.String()+":0")
		t.must(err)
		defer func() { _ = l.Close() }() // only now, so that all differ
		addresses = append(addresses, l.Addr().String())
	}
	return addresses
}

func startCluster(t *trial) string {
	t.freeMiB = t.value(t.runOutside("work"), "free")

	key := rand.Text() + rand.Text()
	authority, err := pki.NewAuthority(key)
	t.must(err)
	t.addresses, t.tokens[admin], t.tokens[worker] = t.freeAddresses(3), rand.Text(), rand.Text()
	t.env = append(t.env, "RC_CA_PIN="+authority.Pin().String())
	var join []string
	for i, address := range t.addresses {
		join = append(join, fmt.Sprintf("c%d=%s", i+1, address))
	}
	for _, member := range join {
		id, address, _ := strings.Cut(member, "=")
		cmd := t.command(context.Background(), "rcd", "serve", "--data", t.path(id), "--id", id, "--listen", address,
			"--bootstrap-expect", "3", "--join", strings.Join(join, ","))
		cmd.Env = append(cmd.Env, "RCD_CONFIG="+os.DevNull, "RCD_CLUSTER_KEY="+key, "RC_TOKENS="+t.tokens[admin]+":admin,"+t.tokens[worker]+":worker")
		t.controllers[id] = t.startDaemon(cmd, "controllers.log")
	}
	t.await("a leader", func() error {
		if _, err := t.tryRC(admin, "devices"); err != nil {
			return t.explain(err, "controllers.log")
		}
		return nil
	})
	for _, name := range []user{ann, bob} {
		t.tokens[name] = strings.TrimSpace(t.rc(admin, "token", "create", "--role", "client", "--name", string(name), "--secret"))
	}
	return ""
}

// explain adds the end of a daemon's log to an error.
func (c *cluster) explain(err error, logName string) error {
	log, _ := os.ReadFile(c.path(logName))
	return fmt.Errorf("%w; %s ends with: %s", err, logName, tail(string(log)))
}

// writeConfig writes the configuration of an agent, and returns its path.
func (t *trial) writeConfig(name string, devices any) string {
	config := map[string]any{
		"controllers": t.addresses, "host": host, "data_dir": t.path(name), "run_as": fmt.Sprint(os.Getuid()), "cpu_slots": 2, "devices": devices,
		// By default, the agent would run the scripts of an rc that is installed on this machine.
		"verify_dir": t.path("absent"), "probe_dir": t.path("absent"), "sheet_dir": t.path("absent"),
	}
	if inNamespace() {
		config["run_as"] = "per-user"
	}
	env := map[string]string{noBytecode: "1"}
	if libraries := os.Getenv("LD_LIBRARY_PATH"); libraries != "" {
		env["LD_LIBRARY_PATH"] = libraries
	}
	config["env"] = env
	text, err := json.Marshal(config)
	t.must(errors.Join(err, os.WriteFile(t.path(name+".yaml"), text, 0o600)))
	return t.path(name + ".yaml")
}

// startAgent starts the agent with the GPU divided into parts, or whole for 0.
func (t *trial) startAgent(parts int) {
	device := map[string]any{"name": t.gpuName(), "uuid": t.gpu.uuid}
	if parts > 0 {
		device["parts"] = parts
	}
	agent := t.command(context.Background(), "rcd", "agent", "--config", t.writeConfig("agent", []any{device}))
	agent.Env = append(agent.Env, "RC_TOKEN="+t.tokens[worker])
	t.agent, t.parts = t.startDaemon(agent, "agent.log"), parts
}

// stop sends a signal to a process, if it runs, and waits until it has exited.
func stop(cmd *exec.Cmd, sig syscall.Signal) {
	if cmd == nil || cmd.ProcessState != nil {
		return
	}
	_ = cmd.Process.Signal(sig) // it may have exited
	defer time.AfterFunc(stopTime, func() { _ = cmd.Process.Kill() }).Stop()
	_ = cmd.Wait() // the signal is its error
}

// close ends all processes and jobs, and deletes all files.
func (c *cluster) close() error {
	var err error
	if c.agent != nil {
		stop(c.agent, syscall.SIGTERM)
		ctx, cancel := context.WithTimeout(context.Background(), stopTime)
		defer cancel()
		if _, err = output(c.command(ctx, "rcd", "agent", "drain", "--kill", "--config", c.path("agent.yaml"))); err != nil {
			err = fmt.Errorf("end the remaining jobs: %w", err)
		}
	}
	for _, controller := range c.controllers {
		stop(controller, syscall.SIGKILL) // their data is deleted anyway
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}
