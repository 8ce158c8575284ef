package proc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/auth/jobtoken"
	"rcd/internal/auth/mask"
	"rcd/internal/clock"
)

// commandLimit limits the stored part of a command line, in bytes: enough for a user to recognize
// the process.
const commandLimit = 200

// Process is one entry of the process table.
type Process struct {
	ID
	Parent  int
	Session int
	Command string // the short name from the kernel; Describe replaces it by the command line

	group      int
	foreground int // the foreground group of its terminal; -1: it has none
	state      byte
	threads    int
	flags      uint64
	// line is the whole command line, and likely has the values of its variables that look like secrets, separated by
	// NUL. Describe sets both for Hide.
	line, likely string
}

// flagExiting is PF_EXITING of the kernel.
const flagExiting = 0x4

// exiting reports whether the process is exiting. It has released its memory, including its
// environment, but may still have open devices.
func (p Process) exiting() bool { return p.flags&flagExiting != 0 }

// running returns false for a zombie, unless other threads of the process still run and use its
// memory and devices.
func (p Process) running() bool {
	if p.state == 'Z' || p.state == 'X' {
		return p.threads > 1
	}
	return true
}

// List returns all running processes that the caller can read, without zombies and kernel threads, in
// no order. A process that starts or ends meanwhile may be missing.
func List() ([]Process, error) {
	list, _, err := visible()
	return list, err
}

// visible is like List, and also returns the number of processes that the caller cannot read.
func visible() (list []Process, closed int, err error) {
	table, closed, err := readTable()
	return slices.DeleteFunc(table, func(p Process) bool { return !p.running() }), closed, err
}

// readTable is like visible, but includes zombies.
func readTable() (list []Process, closed int, err error) {
	kernel := startedByKernel()
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, 0, fmt.Errorf("list processes: %w", err)
	}
	defer func() { _ = dir.Close() }()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, 0, fmt.Errorf("list processes: %w", err)
	}
	list = make([]Process, 0, len(names))
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil || kernel[name] {
			continue
		}
		p, err := readStat(pid)
		if errors.Is(err, ErrGone) {
			continue
		}
		if errors.Is(err, os.ErrPermission) { // a process of another user, which the caller could not signal either
			closed++
			continue
		}
		if err != nil {
			return nil, 0, err
		}
		if !p.kernelThread() {
			list = append(list, p)
		}
	}
	return list, closed, nil
}

// startedByKernel returns the PIDs of the processes that the kernel has started: its threads, of which
// large hosts have thousands, and programs such as modprobe. So scans need not read them. In another PID
// namespace, or if the kernel does not list them, there are none.
func startedByKernel() map[string]bool {
	if parent, err := readStat(2); err != nil || !parent.kernelThread() {
		return nil
	}
	text, _ := os.ReadFile("/proc/2/task/2/children")
	pids := map[string]bool{}
	for pid := range strings.FieldsSeq(string(text)) {
		pids[pid] = true
	}
	return pids
}

// Names lists processes with their commands, sorted by PID, so that the same processes always have
// the same text.
func Names(list []Process) string {
	list = slices.Clone(list)
	slices.SortFunc(list, func(x, y Process) int { return cmp.Or(cmp.Compare(x.PID, y.PID), cmp.Compare(x.Command, y.Command)) })
	var names []string
	for _, p := range list {
		name := fmt.Sprintf("pid %d (%s)", p.PID, p.Command)
		if p.Zero() {
			name = p.Command
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// Describe replaces each short name by the command line, if there is one. That appears in logs and in the lease
// table, so tokens of jobs and the values of variables with the usual names of secrets are masked.
func Describe(list []Process) []Process {
	for i := range list {
		raw, err := CommandLine(list[i].PID)
		if err != nil || len(raw) == 0 {
			continue
		}
		list[i].line = string(bytes.ReplaceAll(bytes.TrimRight(raw, "\x00"), []byte{0}, []byte{' '}))
		env, _ := environ(list[i].PID) // only its user can read it
		list[i].likely = strings.Join(mask.LikelySecrets(bytes.Split(env, []byte{0})), "\x00")
	}
	return Hide(list, nil)
}

// Hide masks further values in the command lines that Describe has set.
func Hide(list []Process, secrets []string) []Process {
	for i, p := range list {
		// Before the line is cut, which would leave the start of a value.
		line := mask.New(append(strings.Split(p.likely, "\x00"), secrets...)).Text(p.line)
		if line = strings.TrimSpace(strings.ToValidUTF8(line[:min(len(line), commandLimit)], "?")); line != "" {
			list[i].Command = jobtoken.Masked(line)
		}
	}
	return list
}

// CommandLine returns the command line of the process that currently has pid, with one NUL after
// each argument. The process can change it.
func CommandLine(pid int) ([]byte, error) {
	return readMemory("/proc/" + strconv.Itoa(pid) + "/cmdline")
}

// readStat parses /proc/PID/stat. The name is in parentheses and may contain spaces and
// parentheses, so the fields are counted from the last one.
//
// A job ends only after a scan, which reads this file of every process. os.ReadFile would take three
// times as long.
func readStat(pid int) (Process, error) {
	line, n := make([]byte, 512), 0 // the fields that are used have less than 400 bytes
	fd, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		n, err = unix.Read(fd, line)
		_ = unix.Close(fd)
	}
	if err != nil {
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			return Process{}, ErrGone
		}
		return Process{}, fmt.Errorf("read process %d: %w", pid, err)
	}
	return parseStat(pid, line[:n])
}

func parseStat(pid int, raw []byte) (Process, error) {
	open, shut := bytes.IndexByte(raw, '('), bytes.LastIndexByte(raw, ')')
	if open < 0 || shut < open {
		return Process{}, fmt.Errorf("read process %d: stat line %.80q has no name", pid, string(raw))
	}
	// From here on, the first field is number 3 of proc(5).
	var fields [20][]byte
	rest := raw[shut+1:]
	for i := range fields {
		fields[i], rest, _ = bytes.Cut(bytes.TrimLeft(rest, " "), []byte(" "))
	}
	if len(fields[len(fields)-1]) == 0 {
		return Process{}, fmt.Errorf("read process %d: stat line %.80q has too few fields", pid, string(raw))
	}
	p := Process{Command: strings.ToValidUTF8(string(raw[open+1:shut]), "?"), state: fields[0][0]}
	p.PID = pid
	var numbers [20]int64
	for i := 1; i < len(numbers); i++ {
		n, err := strconv.ParseInt(string(fields[i]), 10, 64)
		if err != nil {
			return Process{}, fmt.Errorf("read process %d: field %d: %w", pid, i+3, err)
		}
		numbers[i] = n
	}
	p.Parent, p.Session, p.threads = int(numbers[1]), int(numbers[3]), int(numbers[17])
	p.group, p.foreground = int(numbers[2]), int(numbers[5])
	p.flags, p.Start = uint64(numbers[6]), uint64(numbers[19])
	return p, nil
}

const (
	// orphanInterval is how often the first process of a namespace checks for orphans that have ended.
	orphanInterval = time.Second
	// orphanChecks is how many checks in a row must find an ended child before it is safe to reap
	// it: nothing else in this process is waiting for it then.
	orphanChecks = 3
)

// ReapOrphans reaps processes that have lost their parent while the caller is the first process of
// its PID namespace, which becomes their parent. Otherwise they would stay in the process table. It
// returns when ctx ends, or at once in any other process. A child of the caller that is not reaped
// for some seconds counts as an orphan.
func ReapOrphans(ctx context.Context) {
	if os.Getpid() != 1 {
		return
	}
	counts := map[ID]int{} // in how many checks each one was found
	for clock.Sleep(ctx, orphanInterval) == nil {
		table, _, err := readTable()
		if err != nil {
			continue
		}
		before := counts
		counts = map[ID]int{}
		for _, p := range table {
			if p.Parent != 1 || p.running() {
				continue
			}
			if counts[p.ID] = before[p.ID] + 1; counts[p.ID] >= orphanChecks {
				_, _ = unix.Wait4(p.PID, nil, unix.WNOHANG, nil)
			}
		}
	}
}
