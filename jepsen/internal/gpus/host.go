package gpus

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/internal/net/pki"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/jepsen/addr"
	"rcd/jepsen/internal/ownmachine"
	"rcd/wire"
)

// Options configures the agent of a Host.
type Options struct {
	// Config is added to agent.yaml. Unless it has the key devices, that is auto.
	Config string
	// Env is added to the environment of the agent.
	Env []string
	// Prefix is a command that runs the agent by exec, such as unshare -m. It gets the agent's
	// command line as further arguments.
	Prefix []string
	// Without lists the functions that the library lacks.
	Without []string
	// NoLibrary: the library is not installed.
	NoLibrary bool
	// Stopped: Start does not start the agent.
	Stopped bool
}

// Host is one controller and the agent of the host "box". Only the goroutine of the test may call
// its methods, except RC and Command.
type Host struct {
	Dir    string // for files of the test; jobs can write to it
	Bin    string // the directory of rc and rcd
	Config string // the path of agent.yaml
	// Path is the only directory in the PATH of the agent and its jobs. It has no container engine.
	Path string
	// AgentEnv is the environment of the agent from its next start on.
	AgentEnv []string

	t        testing.TB
	url, api string // of the controller, for clients and for the agent
	prefix   []string
	agent    *process
}

const adminToken, agentToken = "gpus-token-of-an-admin", "gpus-token-of-an-agent"

// tools are the programs in Host.Path.
var tools = []string{"sh", "cat", "cp", "echo", "env", "false", "grep", "mkdir", "mv", "printenv", "rm", "setsid", "sleep", "touch", "true"}

// Start starts a controller, and an agent that uses d. It does not wait for the agent. Both, and all
// jobs, end with the test, which prints their logs if it fails.
func Start(t testing.TB, d *Driver, o Options) *Host {
	t.Helper()
	if _, err := exec.LookPath("cc"); err != nil {
		t.Skip("needs a C compiler")
	}
	bin, err := programs()
	must(t, err)
	dir, addrs := t.TempDir(), addr.Free(t, 2)
	h := &Host{Dir: dir, Bin: bin, Config: filepath.Join(dir, "agent.yaml"), Path: filepath.Join(dir, "path"), t: t, prefix: o.Prefix, api: addrs[0], url: "http://" + addrs[1]}
	must(t, errors.Join(os.Mkdir(h.Path, 0o755), os.Mkdir(filepath.Join(dir, "lib"), 0o755)))
	for _, tool := range tools {
		path, err := exec.LookPath(tool)
		must(t, err)
		must(t, os.Symlink(path, filepath.Join(h.Path, tool)))
	}
	if !o.NoLibrary {
		h.InstallLibrary(o.Without...)
	}
	key := "gpus-cluster-key-" + rand.Text() // a machine runs one agent for each host of a cluster
	authority, err := pki.NewAuthority(key)
	must(t, err)
	h.AgentEnv = append([]string{"PATH=" + h.Path, "HOME=" + dir, "RC_TOKEN=" + agentToken, "RC_CA_PIN=" + authority.Pin().String(),
		"LD_LIBRARY_PATH=" + filepath.Join(dir, "lib"), DirVariable + "=" + d.Dir}, o.Env...)
	h.SetConfig(o.Config)
	must(t, ownmachine.Prepare(filepath.Join(h.Dir, "agent")))

	controller := h.start("controller.log", nil, []string{"HOME=" + dir, "RCD_CLUSTER_KEY=" + key, "RCD_CONFIG=" + os.DevNull, "RCD_RAFT_MULTIPLIER=1",
		"RC_TOKENS=" + adminToken + ":admin," + agentToken + ":worker"},
		"serve", "--data", filepath.Join(dir, "c1"), "--id", "c1", "--listen", addrs[0], "--plain-http", addrs[1], "--bootstrap-expect", "1", "--join", "c1="+addrs[0])
	t.Cleanup(func() {
		h.stopJobs()
		controller.stop()
		if t.Failed() {
			t.Logf("--- controller\n%s--- agent\n%s", h.read("controller.log"), h.AgentLog())
		}
	})
	h.Eventually("the controller's feature level", func() error {
		var m wire.Members
		if err := h.Get("/v1/members", &m); err != nil || len(m.Members) != 1 || m.Members[0].Supports != m.FeatureLevel {
			return fmt.Errorf("%+v, error %v", m, err)
		}
		return nil
	})
	if !o.Stopped {
		h.StartAgent()
	}
	return h
}

// InstallLibrary installs a library that lacks some functions, or replaces it as a package manager does.
func (h *Host) InstallLibrary(without ...string) {
	h.t.Helper()
	path, err := library(without)
	must(h.t, err)
	must(h.t, exe.Copy(path, filepath.Join(h.Dir, "lib", LibraryName)))
}

// SetConfig writes agent.yaml; see Options.Config.
func (h *Host) SetConfig(text string) {
	h.t.Helper()
	if !regexp.MustCompile(`(?m)^devices:`).MatchString(text) {
		text = "devices: auto\n" + text
	}
	text = fmt.Sprintf("controllers: [%q]\nhost: box\ndata_dir: %q\nrun_as: %d\n%s\n", h.api, filepath.Join(h.Dir, "agent"), os.Getuid(), text)
	must(h.t, os.WriteFile(h.Config, []byte(text), 0o600))
}

// process is a running rcd.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

func (h *Host) start(logName string, prefix, env []string, args ...string) *process {
	h.t.Helper()
	log, err := os.OpenFile(filepath.Join(h.Dir, logName), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(h.t, err)
	args = slices.Concat(prefix, []string{filepath.Join(h.Bin, "rcd")}, args)
	p := &process{exec.Command(args[0], args[1:]...), make(chan struct{})}
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = env, log, log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(h.t, errors.Join(p.cmd.Start(), log.Close()))
	go func() { defer close(p.exited); _ = p.cmd.Wait() }()
	return p
}

func (p *process) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	defer time.AfterFunc(await.Timeout, func() { _ = p.cmd.Process.Kill() }).Stop()
	<-p.exited
}

// StartAgent starts the agent, which must not be running.
func (h *Host) StartAgent() {
	h.agent = h.start("agent.log", h.prefix, h.AgentEnv, "agent", "--config", h.Config)
}

// StopAgent stops the agent. Its jobs continue.
func (h *Host) StopAgent() { h.agent.stop() }

// RestartAgent stops the agent and starts it again.
func (h *Host) RestartAgent() {
	h.StopAgent()
	h.StartAgent()
}

// SignalAgent sends a signal to the agent, such as SIGHUP after SetConfig.
func (h *Host) SignalAgent(sig syscall.Signal) { must(h.t, h.agent.cmd.Process.Signal(sig)) }

// AgentExited reports whether the last agent has exited.
func (h *Host) AgentExited() bool {
	select {
	case <-h.agent.exited:
		return true
	default:
		return false
	}
}

// AgentLog returns the log of all runs of the agent.
func (h *Host) AgentLog() string { return h.read("agent.log") }

func (h *Host) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(h.Dir, name)) // missing before the first start
	return string(text)
}

// stopJobs ends the agent and its jobs.
func (h *Host) stopJobs() {
	if h.agent == nil {
		return
	}
	h.StopAgent()
	if out, err := h.RCD("agent", "drain", "--kill", "--config", h.Config); err != nil {
		h.t.Logf("drain the agent: %v\n%s", err, out)
	}
}

// RCD runs `rcd args…` in the environment of the agent, and returns stdout and stderr together.
func (h *Host) RCD(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), await.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(h.Bin, "rcd"), args...)
	cmd.Env = h.AgentEnv
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Command returns `rc args…` of an administrator, not started. It is killed when ctx ends.
func (h *Host) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(h.Bin, "rc"), args...)
	cmd.Env = []string{"PATH=" + h.Path, "HOME=" + h.Dir, "USER=ann", "RC_CONTROLLER=" + h.url, "RC_TOKEN=" + adminToken}
	return cmd
}

// RC runs `rc args…`. The exit code is -1 if it could not start, or was killed after a minute.
func (h *Host) RC(args ...string) (stdout, stderr string, code int) {
	ctx, cancel := context.WithTimeout(context.Background(), await.Timeout)
	defer cancel()
	var out, messages strings.Builder
	cmd := h.Command(ctx, args...)
	cmd.Stdout, cmd.Stderr = &out, &messages
	_ = cmd.Run() // the exit code has the result
	return out.String(), messages.String(), cmd.ProcessState.ExitCode()
}

// MustRC runs `rc args…`, which must succeed, and returns its stdout without the last line break.
func (h *Host) MustRC(args ...string) string {
	h.t.Helper()
	stdout, stderr, code := h.RC(args...)
	if code != 0 {
		h.t.Fatalf("rc %s: exit code %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return strings.TrimSuffix(stdout, "\n")
}

// Get reads JSON from a path of the API. It needs much less CPU time than RC.
func (h *Host) Get(path string, v any) error {
	body, err := h.fetch(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, v)
}

// fetch returns the body at a path of the API or the dashboard.
func (h *Host) fetch(path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(h.t.Context(), http.MethodGet, h.url+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+adminToken)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil || response.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("GET %s: %s: %s", path, response.Status, body), err)
	}
	return body, nil
}

// Devices returns the devices by their names, such as gpu0.
func (h *Host) Devices() map[string]wire.DeviceView {
	h.t.Helper()
	var list []wire.DeviceView
	h.Eventually("the list of devices", func() error { return h.Get("/v1/devices", &list) })
	devices := map[string]wire.DeviceView{}
	for _, d := range list {
		devices[d.Device.Name] = d
	}
	return devices
}

// Label returns the value of a label of a device, or "".
func (h *Host) Label(device, key string) string {
	h.t.Helper()
	labels := h.Devices()[device].Device.Labels
	if i := slices.IndexFunc(labels, func(l wire.Label) bool { return l.Key == key }); i >= 0 {
		return labels[i].Value
	}
	return ""
}

// WaitState waits until the devices have a state, such as "ready" or "unhealthy".
func (h *Host) WaitState(state string, devices ...string) {
	h.t.Helper()
	h.Eventually(fmt.Sprint(devices, " ", state), func() error {
		all := h.Devices()
		for _, name := range devices {
			if d := all[name]; d.Device.State != state {
				return fmt.Errorf("%s is %q (%s)", name, d.Device.State, d.QuarantineReason)
			}
		}
		return nil
	})
}

// Eventually repeats check until it succeeds, and fails the test after a minute.
func (h *Host) Eventually(what string, check func() error) {
	h.t.Helper()
	await.Poll{Interval: 20 * time.Millisecond, MaxInterval: 250 * time.Millisecond}.NoError(h.t, what, check)
}
