package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/wire"
)

// devLine is the output of rcd dev -o json.
type devLine struct {
	Env       map[string]string `json:"env"`
	Processes []devProcess      `json:"processes"`
}

type devProcess struct {
	Role    string            `json:"role"`
	ID      string            `json:"id"`
	PID     int               `json:"pid"`
	Listen  string            `json:"listen"`
	DataDir string            `json:"data_dir"`
	Argv    []string          `json:"argv"`
	Env     map[string]string `json:"env"`
	Cwd     string            `json:"cwd"`
}

// devCluster is a running rcd dev.
type devCluster struct {
	t    *testing.T
	cmd  *exec.Cmd
	line devLine
}

func startDev(t *testing.T, data string, args ...string) *devCluster {
	t.Helper()
	cmd := exec.Command(bin.RCD, append([]string{"dev", "-o", "json", "--data", data}, args...)...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d := &devCluster{t: t, cmd: cmd}
	t.Cleanup(func() { d.interrupt() })
	text, err := bufio.NewReader(stdout).ReadBytes('\n')
	if err != nil {
		t.Fatalf("rcd dev printed no line: %v", err)
	}
	if err := json.Unmarshal(text, &d.line); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return d
}

// interrupt sends SIGINT, as Ctrl-C does, and waits for the end.
func (d *devCluster) interrupt() {
	if d.cmd.ProcessState != nil {
		return
	}
	d.cmd.Process.Signal(syscall.SIGINT)
	if err := d.cmd.Wait(); err != nil {
		d.t.Errorf("rcd dev after Ctrl-C: %v", err)
	}
}

func (d *devCluster) rc(args ...string) (string, error) {
	cmd := exec.Command(bin.RC, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + d.t.TempDir(), "USER=ann"}
	for k, v := range d.line.Env {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// alive reports whether a process is running and not a zombie.
func alive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(rest, "Z")
}

func TestDevListsProcessesAndRestartsNone(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	d := startDev(t, data, "--devices", "3")
	if n := len(d.line.Processes); n != 4 {
		t.Fatalf("%d processes, want three controllers and an agent: %+v", n, d.line.Processes)
	}
	peers, err := d.rc("raft", "peers", "-o", "json")
	if err != nil {
		t.Fatalf("%v\n%s", err, peers)
	}
	var ids []wire.RaftPeer
	if err := json.Unmarshal([]byte(peers), &ids); err != nil || len(ids) != 3 {
		t.Fatalf("rc raft peers -o json: %v\n%s", err, peers)
	}
	known := map[string]bool{}
	for _, p := range ids {
		known[p.ID] = true
	}
	var victim devProcess
	for _, p := range d.line.Processes {
		if !alive(p.PID) || p.DataDir == "" || len(p.Argv) == 0 || len(p.Env) == 0 || p.Cwd == "" {
			t.Errorf("%s has missing fields: %+v", p.ID, p)
		}
		if p.Role == "controller" {
			if !known[p.ID] || p.Listen == "" {
				t.Errorf("%s is not a Raft peer, or has no address: %+v", p.ID, p)
			}
			victim = p
		}
	}
	syscall.Kill(victim.PID, syscall.SIGKILL)
	if out, err := d.rc("run", "--select", "vram>=40G", "--", "echo", "still here"); err != nil || !strings.Contains(out, "still here") {
		t.Errorf("rc run without one controller: %v\n%s", err, out)
	}
	if alive(victim.PID) || !fileNames(victim.DataDir, victim.PID) {
		t.Errorf("%s was restarted automatically", victim.ID)
	}

	// Tests can restart a process from the printed line; Ctrl-C stops that process as well.
	again, ended := victim.restart(t)
	polling.True(t, "the restarted controller", func() bool {
		out, err := d.rc("raft", "status", "--node", victim.ID)
		return err == nil && strings.Contains(out, "follower")
	})
	job := startSleeper(t, d)
	d.interrupt()
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("the restarted controller: %v", err)
		}
	case <-time.After(time.Minute):
		again.Process.Kill()
		t.Error("Ctrl-C did not stop the restarted controller")
	}
	for _, p := range d.line.Processes {
		if alive(p.PID) {
			t.Errorf("Ctrl-C did not stop %s (process %d)", p.ID, p.PID)
		}
	}
	if alive(job) {
		t.Errorf("Ctrl-C did not stop process %d of the job", job)
	}
	if _, err := os.Stat(filepath.Join(data, "c1", "identity.json")); err != nil {
		t.Errorf("--data was not kept: %v", err)
	}

	// A new rcd dev continues with the existing data.
	d = startDev(t, data, "--devices", "3")
	out, err := d.rc("jobs")
	if err != nil || !strings.Contains(out, "still here") {
		t.Errorf("the earlier jobs are missing: %v\n%s", err, out)
	}
}

// restart starts the process again from the printed line.
func (p devProcess) restart(t *testing.T) (cmd *exec.Cmd, ended <-chan error) {
	t.Helper()
	cmd = exec.Command(p.Argv[0], p.Argv[1:]...)
	cmd.Dir = p.Cwd
	for k, v := range p.Env {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	end := make(chan error, 1)
	go func() { end <- cmd.Wait() }()
	return cmd, end
}

// fileNames reports whether the PID file still contains the killed process, so that no other
// process has replaced it.
func fileNames(dir string, pid int) bool {
	text, err := os.ReadFile(filepath.Join(dir, "rcd.pid"))
	return err == nil && strings.HasPrefix(string(text), fmt.Sprint(pid)+" ")
}

// startSleeper runs a job that sleeps for 10 minutes and returns its PID.
func startSleeper(t *testing.T, d *devCluster) int {
	t.Helper()
	return startSleeperOn(t, d, "dev:gpu0")
}

func startSleeperOn(t *testing.T, d *devCluster, device string) int {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pid")
	cmd := exec.Command(bin.RC, "run", "-d", device, "--", "sh", "-c", "echo $$ >"+path+"; exec sleep 600")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "USER=ann"}
	for k, v := range d.line.Env {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	var pid int
	polling.True(t, "the sleeping job", func() bool {
		text, err := os.ReadFile(path)
		if err != nil {
			return false
		}
		_, err = fmt.Sscan(string(text), &pid)
		return err == nil
	})
	return pid
}
