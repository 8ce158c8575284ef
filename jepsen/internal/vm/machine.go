package vm

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"time"

	"rcd/jepsen/internal/vm/serial"
)

// Timeout limits a boot and a script. It is long, because the guest may be emulated on a busy machine.
const Timeout = 10 * time.Minute

// ErrRebooted means that the guest booted again before a script ended.
var ErrRebooted = errors.New("the guest has rebooted")

// Machine is a running guest with 2 CPUs and 1 GiB of memory. It is safe for concurrent use.
type Machine struct {
	dir    string
	qemu   *exec.Cmd
	port   io.Writer
	exited chan struct{} // closed when QEMU has exited

	mu      sync.Mutex // guards the fields below, and writes to port
	lastID  uint64
	waiting map[uint64]chan serial.Response
	booted  chan struct{} // closed and replaced at each boot
}

// Result is the result of a script.
type Result struct {
	Output string // stdout and stderr
	Code   int
}

// Boot starts a guest with its files in the empty directory dir, and waits until it runs scripts.
// The caller calls Close.
func Boot(dir string, image Image) (*Machine, error) {
	base, err := debian(image.Packages)
	if err != nil {
		return nil, err
	}
	disk := filepath.Join(dir, "disk")
	if err := writeDisk(disk, filepath.Join(base, "root"), system, image); err != nil {
		return nil, err
	}
	m := &Machine{dir: dir, exited: make(chan struct{}), waiting: map[uint64]chan serial.Response{}, booted: make(chan struct{})}
	booted := m.booted
	if err := m.start(filepath.Join(base, "kernel"), disk); err != nil {
		return nil, err
	}
	if err := m.awaitBoot(booted); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

// accelerators returns those that QEMU tries, in order. Some virtual machines offer /dev/kvm without
// hardware support. QEMU accepts that, and then pauses forever early in the guest's boot.
func accelerators() string {
	cpus, _ := os.ReadFile("/proc/cpuinfo")
	if regexp.MustCompile(`\b(vmx|svm)\b`).Match(cpus) {
		return "kvm:tcg"
	}
	return "tcg"
}

func (m *Machine) start(kernel, disk string) error {
	m.qemu = exec.Command(qemu, "-machine", "accel="+accelerators(), "-cpu", "max", "-smp", "2", "-m", "1024",
		"-nodefaults", "-display", "none", "-nic", "none",
		"-serial", "file:"+filepath.Join(m.dir, "console"), "-chardev", "stdio,id=port,signal=off", "-serial", "chardev:port",
		"-drive", "if=none,id=disk,format=raw,cache=unsafe,file="+disk, "-device", "nvme,drive=disk,serial=disk",
		"-kernel", kernel, "-append", "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet mitigations=off no_timer_check "+
			"systemd.unified_cgroup_hierarchy=1 systemd.show_status=1 systemd.unit=multi-user.target systemd.mask=getty.target systemd.getty_auto=0")
	m.qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	log, err := os.Create(filepath.Join(m.dir, "qemu"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	m.qemu.Stderr = log
	if m.port, err = m.qemu.StdinPipe(); err != nil {
		return err
	}
	responses, err := m.qemu.StdoutPipe()
	if err != nil {
		return err
	}
	if err := m.qemu.Start(); err != nil {
		return err
	}
	go func() {
		defer close(m.exited)
		m.receive(bufio.NewReader(responses))
		_ = m.qemu.Wait()
	}()
	return nil
}

func (m *Machine) receive(lines *bufio.Reader) {
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		var response serial.Response
		if json.Unmarshal(line, &response) != nil {
			continue // empty, or cut by a reboot
		}
		m.mu.Lock()
		if response.Booted {
			close(m.booted)
			m.booted = make(chan struct{})
		} else if waiter, ok := m.waiting[response.ID]; ok {
			waiter <- response
		}
		m.mu.Unlock()
	}
}

// Run runs a script with bash -e as root, and waits for its end. An exit code is not an error.
func (m *Machine) Run(script string) (Result, error) {
	waiter := make(chan serial.Response, 1)
	m.mu.Lock()
	m.lastID++
	id, booted := m.lastID, m.booted
	m.waiting[id] = waiter
	err := json.NewEncoder(m.port).Encode(serial.Request{ID: id, Script: script})
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.waiting, id)
	}()
	if err != nil {
		return Result{}, m.failure(err.Error())
	}
	select {
	case response := <-waiter:
		return Result{response.Output, response.Code}, nil
	case <-booted:
		return Result{}, ErrRebooted
	case <-m.exited:
		return Result{}, m.failure("QEMU has exited")
	case <-time.After(Timeout):
		return Result{}, m.failure("the script did not end")
	}
}

// Reboot runs a script that reboots the guest, such as "systemctl reboot", and waits for the boot.
func (m *Machine) Reboot(script string) error {
	m.mu.Lock()
	booted := m.booted
	m.mu.Unlock()
	result, err := m.Run(script)
	if err != nil && !errors.Is(err, ErrRebooted) {
		return err
	}
	if result.Code > 0 {
		return fmt.Errorf("%s: exit code %d\n%s", script, result.Code, result.Output)
	}
	return m.awaitBoot(booted)
}

func (m *Machine) awaitBoot(booted <-chan struct{}) error {
	select {
	case <-booted:
		return nil
	case <-m.exited:
		return m.failure("QEMU has exited")
	case <-time.After(Timeout):
		return m.failure("the guest did not boot")
	}
}

// failure returns an error with the messages of QEMU and the end of the console.
func (m *Machine) failure(what string) error {
	const shown = 4000 // bytes
	log, _ := os.ReadFile(filepath.Join(m.dir, "qemu"))
	console, _ := os.ReadFile(filepath.Join(m.dir, "console"))
	return fmt.Errorf("%s\n%s%s", what, log, console[max(0, len(console)-shown):])
}

// Close cuts the power of the guest.
func (m *Machine) Close() {
	_ = m.qemu.Process.Kill()
	<-m.exited
}
