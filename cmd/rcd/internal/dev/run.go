package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// Config contains the options of rcd dev.
type Config struct {
	Binary      string // path of rcd
	Controllers int
	Hosts       int
	Devices     int    // of each host
	Parts       int    // of the last simulated device of each host; 0: it is whole
	GPUs        bool   // use the GPUs of this machine instead of simulated devices
	DataDir     string // "" creates a temporary directory
	JSON        bool   // print one line when ready, and never delete the data
	Stdout      io.Writer
	Stderr      io.Writer
}

// readyLimit is how long the cluster can take to start.
const readyLimit = 60 * time.Second

var errRunning = errors.New("this data directory is in use")

// Run starts the cluster and prints how to use it. When ctx has ended, it ends all processes that
// use the data directory, and returns nil.
func Run(ctx context.Context, config Config) (err error) {
	if config.Parts != 0 && (config.Parts < 2 || config.Parts > model.MaxParts) {
		return errParts
	}
	hosts, err := planHosts(config.Hosts, config.GPUs)
	if err != nil {
		return err
	}
	dir, temporary := config.DataDir, false
	if dir == "" {
		dir, err = makeTemporary(temporaryParents(), suitsEnvironments)
		temporary = true
	} else if dir, err = filepath.Abs(dir); err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	unlock, err := lock(dir)
	if err != nil {
		return err
	}
	defer unlock()
	port := firstPort
	if config.JSON {
		port = 0
	}
	p, err := loadPlan(dir, config.Controllers, config.Devices, port)
	if err != nil {
		return err
	}
	p.hosts = hosts
	p.gpus = config.GPUs
	p.parts = config.Parts
	processes, err := p.processes(config.Binary, dir)
	if err != nil {
		return err
	}
	for _, process := range processes {
		if id, ok := proc.ReadPIDFile(filepath.Join(process.DataDir, proc.PIDFile)); ok {
			return fmt.Errorf("%w: process %d uses %s; stop that process first", errRunning, id.PID, process.DataDir)
		}
	}
	defer func() {
		stopErr := stopAll(processes)
		if temporary && !config.JSON && err == nil && stopErr == nil { // after an error, keep the logs
			stopErr = removeTemporary(dir)
		}
		err = errors.Join(err, stopErr)
	}()
	for _, process := range processes {
		if err := process.start(); err != nil {
			return err
		}
	}
	controllers := "1 controller"
	if config.Controllers != 1 {
		controllers = fmt.Sprintf("%d controllers", config.Controllers)
	}
	devices := fmt.Sprintf("%d simulated devices", config.Devices)
	if config.GPUs {
		devices = "the GPUs of this machine"
	}
	agents := "an agent with " + devices
	if config.Hosts != 1 {
		agents = fmt.Sprintf("%d agents with %s each", config.Hosts, devices)
	}
	fmt.Fprintf(config.Stderr, "rcd dev: starting %s and %s\n  data in %s\n", controllers, agents, dir)
	all, err := waitReady(ctx, p, processes)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("%w; the logs are in %s", err, dir)
	}
	for _, name := range p.leftOut(all) {
		_, _ = fmt.Fprintln(config.Stderr, leftOutNotice(name))
	}
	if err := announce(config, p, processes); err != nil {
		return err
	}
	<-ctx.Done()
	fmt.Fprintln(config.Stderr, "rcd dev: stopping jobs and processes")
	return nil
}

// lock locks the data directory, so that a second rcd dev cannot end the processes of the first.
// The kernel releases the lock with the process.
func lock(dir string) (unlock func(), err error) {
	file, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("%w: another rcd dev runs a cluster in %s", errRunning, dir)
	}
	return func() { file.Close() }, nil
}

// inherited returns variables of this process that are set.
func inherited(names ...string) map[string]string {
	env := map[string]string{}
	for _, name := range names {
		if v, ok := os.LookupEnv(name); ok {
			env[name] = v
		}
	}
	return env
}

// processes returns the controllers and then the agents, without starting them.
func (p plan) processes(binary, dir string) ([]*Process, error) {
	base := inherited("PATH", "HOME", "TMPDIR", "GOCOVERDIR", "RCD_LOG_LEVEL")
	var all []*Process
	for _, c := range p.Controllers {
		data := filepath.Join(dir, c.ID)
		env := maps.Clone(base)
		maps.Copy(env, inherited("RC_WEBHOOK_URL", "RC_WEBHOOK_SECRET", "RCD_WEBHOOK_FORMAT"))
		env["RC_TOKENS"] = p.AdminToken + ":admin," + p.WorkerToken + ":worker"
		env["RCD_CLUSTER_KEY"] = p.ClusterKey
		env["RCD_CONFIG"] = os.DevNull // not the file of a controller that is installed on this machine
		all = append(all, &Process{
			Role: "controller", ID: c.ID, Listen: c.Listen, DataDir: data, Env: env, Cwd: dir,
			Argv: []string{binary, "serve", "--data", data, "--id", c.ID, "--listen", c.Listen,
				"--bootstrap-expect", fmt.Sprint(len(p.Controllers)), "--join", p.join()},
		})
	}
	env := maps.Clone(base)
	maps.Copy(env, inherited("LD_LIBRARY_PATH")) // it may locate the driver, as in containers and on NixOS
	env["RC_TOKEN"], env["RC_CA_PIN"] = p.WorkerToken, p.CAPin.String()
	for _, h := range p.hosts {
		data := filepath.Join(dir, h.dir)
		path, err := p.agentConfig(h.name, data)
		if err != nil {
			return nil, err
		}
		all = append(all, &Process{
			Role: "agent", ID: h.name, DataDir: data, Env: env, Cwd: dir,
			Argv: []string{binary, "agent", "--config", path},
		})
	}
	for _, process := range all {
		if err := os.MkdirAll(process.DataDir, 0o700); err != nil {
			return nil, fmt.Errorf("create a data directory: %w", err)
		}
	}
	return all, nil
}

// waitReady returns the devices of the cluster when those of all agents are ready. It returns an error
// if a process has ended in the meantime.
func waitReady(ctx context.Context, p plan, processes []*Process) ([]wire.DeviceView, error) {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	c, err := client.New(client.Options{Controllers: []string{p.Controllers[0].Listen}, Token: p.AdminToken, Pin: p.CAPin, RetryTimeout: time.Second})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for {
		for _, process := range processes {
			select {
			case <-process.exited:
				return nil, fmt.Errorf("%s exited before the cluster was ready: %s", process.ID, process.lastLine())
			default:
			}
		}
		devices, err := c.Devices(ctx)
		waiting := p.notReady(devices)
		if len(waiting) == 0 {
			return devices, nil
		}
		if clock.Sleep(ctx, 50*time.Millisecond) != nil {
			return nil, errors.Join(fmt.Errorf("the cluster was not ready in time: devices of %s are missing", strings.Join(waiting, ", ")), err)
		}
	}
}

func announce(config Config, p plan, processes []*Process) error {
	env := p.environment()
	if config.JSON {
		line, err := json.Marshal(struct {
			Env       map[string]string `json:"env"`
			Processes []*Process        `json:"processes"`
		}{env, processes})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(config.Stdout, "%s\n", line)
		return err
	}
	for _, process := range processes {
		fmt.Fprintf(config.Stderr, "  %-10s %-5s pid %-8d %s\n", process.Role, process.ID, process.PID, process.Listen)
	}
	fmt.Fprintln(config.Stderr, "rcd dev: ready; press Ctrl-C to stop. In another terminal, run:")
	bin := filepath.Dir(config.Binary)
	rc := filepath.Join(bin, "rc")
	if found, err := exec.LookPath("rc"); err != nil || found != rc {
		if _, err := fmt.Fprintf(config.Stdout, "export PATH=%s:$PATH\n", textfmt.ShellWord(bin)); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if _, err := fmt.Fprintf(config.Stdout, "export %s=%s\n", name, env[name]); err != nil {
			return err
		}
	}
	fmt.Fprintln(config.Stderr, "rcd dev: then try: rc run -- echo hello")
	return nil
}

// Process is a process of the cluster, as in the JSON output. argv, env and cwd are sufficient to
// start it again.
type Process struct {
	Role    string            `json:"role"` // controller | agent
	ID      string            `json:"id"`   // node ID of the controller, or the host
	PID     int               `json:"pid"`
	Listen  string            `json:"listen"`
	DataDir string            `json:"data_dir"`
	Argv    []string          `json:"argv"`
	Env     map[string]string `json:"env"` // complete
	Cwd     string            `json:"cwd"`

	cmd    *exec.Cmd
	exited chan struct{}
}

func (p *Process) logPath() string {
	return filepath.Join(filepath.Dir(p.DataDir), p.ID+".log")
}

// lastLine returns the last line of the log, which contains the reason if the process has failed.
func (p *Process) lastLine() string {
	text, err := os.ReadFile(p.logPath())
	if err != nil {
		return err.Error()
	}
	text = bytes.TrimSpace(text)
	return string(text[bytes.LastIndexByte(text, '\n')+1:])
}

// start starts the process in its own session, so that Ctrl-C reaches only rcd dev, which ends the
// others in order. Linux can also divide the processors equally among sessions, and each job has one:
// controllers that shared a session would wait for so long that they begin elections.
func (p *Process) start() error {
	log, err := os.OpenFile(p.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open the log of %s: %w", p.ID, err)
	}
	defer log.Close()
	p.cmd = exec.Command(p.Argv[0], p.Argv[1:]...)
	p.cmd.Dir = p.Cwd
	p.cmd.Stdout, p.cmd.Stderr = log, log
	for k, v := range p.Env {
		p.cmd.Env = append(p.cmd.Env, k+"="+v)
	}
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.ID, err)
	}
	p.PID = p.cmd.Process.Pid
	p.exited = make(chan struct{})
	go func() {
		defer close(p.exited)
		_ = p.cmd.Wait() // the log of the process contains the reason
	}()
	return nil
}
