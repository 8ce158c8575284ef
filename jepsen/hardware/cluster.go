package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/internal/testing/exe"
	"rcd/jepsen/internal/ownmachine"
)

const (
	// host is the name of the machine in the cluster.
	host = "test"
	// stopTime is how long a daemon can take to stop before it is killed.
	stopTime = 30 * time.Second
)

// user is the name of a token.
type user string

const (
	admin user = "admin"
	ann   user = "ann"
	bob   user = "bob"
)

// cluster is three controllers from rcd dev, and an agent with one GPU. All its files are in dir.
type cluster struct {
	options
	ctx context.Context // ends when the user interrupts the tests
	gpu gpu
	dir string
	// env is the environment of all programs. Its PATH has no container engine for an agent to contact.
	env []string

	dev, agent *exec.Cmd // nil: not running
	started    devOutput
	tokens     map[user]string
	parts      int // into which the running agent divides the GPU
	freeMiB    int // what CUDA offers on the idle GPU
}

// devOutput is the line that rcd dev prints when it is ready.
type devOutput struct {
	Env       map[string]string
	Processes []struct {
		Role, ID, Listen string
		PID              int
		Env              map[string]string
	}
}

// newCluster prepares the files of a cluster. The caller must call close.
func newCluster(ctx context.Context, o options, g gpu) (*cluster, error) {
	dir, err := os.MkdirTemp("", "rc-gpu-")
	if err != nil {
		return nil, err
	}
	c := &cluster{options: o, ctx: ctx, gpu: g, dir: dir, tokens: map[user]string{}}
	c.env = []string{"PATH=" + c.path("bin"), "HOME=" + c.path("client")}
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

func startCluster(t *trial) string {
	t.freeMiB = t.value(t.runOutside("work"), "free")

	dev := t.command(context.Background(), "rcd", "dev", "--controllers", "3", "--devices", "1", "--data", t.path("dev"), "-o", "json")
	ready, err := dev.StdoutPipe()
	t.must(err)
	t.dev = t.startDaemon(dev, "dev.log")
	if err := json.NewDecoder(ready).Decode(&t.started); err != nil {
		log, _ := os.ReadFile(t.path("dev.log"))
		t.Fatalf("rcd dev: %s", log)
	}
	t.tokens[admin] = t.started.Env["RC_TOKEN"]
	t.rc(admin, "drain", "dev", "--detach") // its GPU is simulated
	for _, name := range []user{ann, bob} {
		t.tokens[name] = strings.TrimSpace(t.rc(admin, "token", "create", "--role", "client", "--name", string(name), "--secret"))
	}
	return ""
}

// startAgent starts the agent with the GPU divided into parts, or whole for 0.
func (t *trial) startAgent(parts int) {
	device := map[string]any{"name": t.gpuName(), "uuid": t.gpu.uuid}
	if parts > 0 {
		device["parts"] = parts
	}
	config := map[string]any{"host": host, "data_dir": t.path("agent"), "run_as": fmt.Sprint(os.Getuid()), "cpu_slots": 2, "devices": []any{device}}
	if inNamespace() {
		config["run_as"] = "per-user"
	}
	if libraries := os.Getenv("LD_LIBRARY_PATH"); libraries != "" {
		config["env"] = map[string]string{"LD_LIBRARY_PATH": libraries}
	}
	agent := t.command(context.Background(), "rcd", "agent", "--config", t.path("agent.yaml"))
	var controllers []string
	for _, p := range t.started.Processes {
		if p.Role == "controller" {
			controllers = append(controllers, p.Listen)
		} else {
			agent.Env = append(agent.Env, "RC_TOKEN="+p.Env["RC_TOKEN"], "RC_CA_PIN="+p.Env["RC_CA_PIN"])
		}
	}
	config["controllers"] = controllers
	text, err := json.Marshal(config)
	t.must(errors.Join(err, os.WriteFile(t.path("agent.yaml"), text, 0o600)))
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
	stop(c.dev, syscall.SIGTERM)
	return errors.Join(err, os.RemoveAll(c.dir))
}
