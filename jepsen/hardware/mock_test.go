package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	agentgpu "rcd/agent/gpu"
	"rcd/agent/probe"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/internal/testing/tiers"
	"rcd/jepsen/internal/gpus"
)

// programName is the name under which a copy of the test binary runs main.
const programName = "rc-gpu-test"

// builds contains the programs that all tests share.
var builds string

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == programName || inNamespace() {
		main()
	}
	var err error
	if builds, err = os.MkdirTemp("", "rc-hardware"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := tiers.Run(m)
	_ = os.RemoveAll(builds)
	os.Exit(code)
}

// programs returns the directory of rc, rcd, work and this program.
var programs = sync.OnceValues(func() (string, error) {
	product, err := gpus.Programs(builds)
	bin := filepath.Join(builds, "hardware")
	if err := errors.Join(err, os.Chmod(builds, 0o755), os.Mkdir(bin, 0o755)); err != nil {
		return "", err
	}
	_, err = output(exec.Command("cc", "-o", filepath.Join(bin, "work"), "work/work.c", "-ldl"))
	return bin, errors.Join(err, exe.Copy("/proc/self/exe", filepath.Join(bin, programName)),
		exe.Copy(filepath.Join(product, "rc"), filepath.Join(bin, "rc")), exe.Copy(filepath.Join(product, "rcd"), filepath.Join(bin, "rcd")))
})

// machine has the mock driver with one GPU.
type machine struct {
	*gpus.Driver
	t *testing.T
	// dir contains the mocks and the report, and bin the programs under test.
	dir, bin string
	root     bool // the checks run as root
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newMachine(t *testing.T, root bool) *machine {
	t.Helper()
	if _, err := exec.LookPath("cc"); err != nil {
		t.Skip("needs a C compiler")
	}
	if !probe.SeesHostPIDs() {
		t.Skip("an agent offers parts only in the PID namespace of its host")
	}
	if root {
		if err := agentgpu.CheckFilter(t.TempDir()); err != nil {
			t.Skip("needs the device filter: ", err)
		}
	}
	bin, err := programs()
	must(t, err)
	// The path of t.TempDir is too long for the sockets of a cluster.
	dir, err := os.MkdirTemp("", "hw")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	m := &machine{Driver: gpus.NewDriver(t), t: t, dir: dir, bin: bin, root: root}
	m.SetCount(1)
	m.InstallLive(dir)
	must(t, errors.Join(os.Chmod(dir, os.ModeSticky|0o777), os.Mkdir(m.temp(), 0o777), os.Chmod(m.temp(), os.ModeSticky|0o777)))
	return m
}

func (m *machine) temp() string { return filepath.Join(m.dir, "tmp") }

// deviceFiles gives the mock GPU a device file for the filter. No GPU of this machine has its major number.
const deviceFiles = `PATH=/usr/bin:/bin
	mount -t tmpfs none /dev; mknod -m 666 /dev/null c 1 3; mknod -m 666 /dev/nvidia0 c 60 0
	mount -t tmpfs none /proc/driver; mkdir -p /proc/driver/nvidia/gpus/0000:10:00.0
	echo "Device Minor: 0" >/proc/driver/nvidia/gpus/0000:10:00.0/information`

// command returns the program with flags, not started.
func (m *machine) command(flags ...string) *exec.Cmd {
	bin, _ := programs()
	args := append([]string{filepath.Join(bin, programName), "-bin", m.bin, "-python", "none"}, flags...)
	attributes := &syscall.SysProcAttr{}
	switch {
	case m.root:
		args = append([]string{"/bin/sh", "-ec", "(" + deviceFiles + `); exec "$@"`, "sh"}, args...)
		attributes.Unshareflags = syscall.CLONE_NEWNS
	case os.Geteuid() == 0:
		const nobody = 65534
		attributes.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.SysProcAttr = m.dir, attributes
	cmd.Env = []string{"PATH=" + m.dir + ":/usr/bin:/bin", "LD_LIBRARY_PATH=" + m.dir, "TMPDIR=" + m.temp()}
	return cmd
}

// run runs the program, which must exit with a code and leave nothing behind. It returns the output.
func (m *machine) run(wantCode int, flags ...string) string {
	m.t.Helper()
	cmd := m.command(flags...)
	out, _ := cmd.CombinedOutput()
	m.t.Logf("%s", out)
	if code := cmd.ProcessState.ExitCode(); code != wantCode {
		m.t.Errorf("the exit code is %d, want %d", code, wantCode)
	}
	m.wantClean()
	return string(out)
}

func (m *machine) wantClean() {
	m.t.Helper()
	if left, _ := filepath.Glob(filepath.Join(m.temp(), "*")); len(left) > 0 {
		m.t.Errorf("these files remain: %v", left)
	}
	await.NoError(m.t, "the end of all processes", func() error { // a shim may still be exiting
		processes, _ := filepath.Glob("/proc/[0-9]*/exe")
		for _, link := range processes {
			if program, _ := os.Readlink(link); strings.HasPrefix(program, m.temp()) {
				return fmt.Errorf("%s still runs %s", link, program)
			}
		}
		return nil
	})
}

// wrap runs a shell script before a program, with the program's arguments.
func (m *machine) wrap(name, script string) {
	bin, err := os.MkdirTemp(m.dir, "bin")
	must(m.t, errors.Join(err, os.Chmod(bin, 0o755)))
	for _, other := range []string{"rc", "rcd", "work"} {
		if other != name {
			must(m.t, os.Symlink(filepath.Join(m.bin, other), filepath.Join(bin, other)))
		}
	}
	must(m.t, exe.Write(filepath.Join(bin, name), fmt.Sprintf("#!/bin/sh\nprogram=%s\n%s\nexec $program \"$@\"\n", filepath.Join(m.bin, name), script)))
	m.bin = bin
}

// editConfig applies a sed command to the agent's configuration, which is one line of JSON.
func (m *machine) editConfig(command string) {
	m.wrap("rcd", fmt.Sprintf(`[ "$1 $2" != "agent --config" ] || /bin/sed -i '%s' "$3"`, command))
}
