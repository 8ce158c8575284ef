package proc

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// DeviceNode is a character device, identified by its numbers. It is part of a job's specification
// on disk.
type DeviceNode struct {
	Major uint32 `cbor:"1,keyasint"`
	Minor uint32 `cbor:"2,keyasint"`
}

// charDevice is BPF_DEVCG_DEV_CHAR of the kernel.
const charDevice = 2

// CloseDevices prevents the processes in a cgroup, and in all cgroups below it, from opening
// character devices. It lasts as long as the cgroup and does not affect open files. It needs root,
// or CAP_BPF with CAP_NET_ADMIN, and a kernel with CONFIG_CGROUP_BPF. After an error, no device is
// closed.
func CloseDevices(cgroup string, nodes []DeviceNode) error {
	dir, err := os.Open(cgroup)
	if err != nil {
		return fmt.Errorf("close devices: %w", err)
	}
	defer func() { _ = dir.Close() }()
	// Before kernel 5.11, a program counts as locked memory, and other programs of root may have
	// used up that limit.
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil && unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) == nil {
		defer func() { _ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit) }()
	}
	if err := attachDeviceFilter(dir, refuse(nodes)); err != nil {
		return fmt.Errorf("close devices: %w", err)
	}
	return nil
}

// refuse returns a program that denies access to the nodes only. The kernel passes it struct
// bpf_cgroup_dev_ctx: the kind of device in the lower half of the first word, then major and minor.
func refuse(nodes []DeviceNode) []instruction {
	const (
		load     = unix.BPF_LDX | unix.BPF_MEM | unix.BPF_W
		loadWide = unix.BPF_LD | unix.BPF_IMM | unix.BPF_DW // the next instruction has the upper half
		set      = unix.BPF_ALU64 | unix.BPF_MOV
		exit     = unix.BPF_JMP | unix.BPF_EXIT
		perNode  = 3 // instructions
	)
	// A jump counts the instructions that it skips.
	rest := int16(perNode * len(nodes))
	program := []instruction{
		{load, registers(2, 1), 0, 0},
		{unix.BPF_ALU64 | unix.BPF_AND, registers(2, 0), 0, 0xffff},
		{unix.BPF_JMP | unix.BPF_JNE, registers(2, 0), 4 + rest, charDevice},
		{load, registers(3, 1), 4, 0},
		{unix.BPF_ALU64 | unix.BPF_LSH, registers(3, 0), 0, 32},
		{load, registers(4, 1), 8, 0},
		{unix.BPF_ALU64 | unix.BPF_OR | unix.BPF_X, registers(3, 4), 0, 0},
	}
	for _, n := range nodes {
		rest -= perNode
		program = append(program,
			instruction{loadWide, registers(5, 0), 0, n.Minor}, instruction{value: n.Major},
			instruction{unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_X, registers(3, 5), rest + 2, 0})
	}
	return append(program,
		instruction{code: set, value: 1}, instruction{code: exit}, // allow
		instruction{code: set, value: 0}, instruction{code: exit}) // refuse
}
