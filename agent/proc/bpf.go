package proc

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Each shim contains this package, and a library for BPF would double its size. The tests compare the
// program with that of a library.

// instruction is struct bpf_insn of the kernel.
type instruction struct {
	code, registers uint8
	offset          int16
	value           uint32
}

// registers packs two numbers of registers as on a little-endian CPU.
func registers(target, source uint8) uint8 { return source<<4 | target }

// maxInstructions is BPF_MAXINSNS, the limit of kernels before 5.2. It also keeps each jump in range.
const maxInstructions = 4096

// attachDeviceFilter adds a program of type cgroup device to a cgroup. The cgroup keeps the program; a
// link would end with this process.
func attachDeviceFilter(cgroup *os.File, program []instruction) error {
	if len(program) > maxInstructions {
		return fmt.Errorf("the filter has %d instructions, and the limit is %d", len(program), maxInstructions)
	}
	license := []byte("MIT\x00")
	var pins runtime.Pinner // the kernel gets their addresses as numbers
	defer pins.Unpin()
	pins.Pin(&program[0])
	pins.Pin(&license[0])
	load := struct { // union bpf_attr for BPF_PROG_LOAD
		kind, length     uint32
		program, license uint64
		_                [3]uint64 // log, kernel version and flags
		name             [unix.BPF_OBJ_NAME_LEN]byte
	}{
		kind: unix.BPF_PROG_TYPE_CGROUP_DEVICE, length: uint32(len(program)),
		program: uint64(uintptr(unsafe.Pointer(&program[0]))), license: uint64(uintptr(unsafe.Pointer(&license[0]))),
	}
	copy(load.name[:], "rc_devices")
	fd, err := bpf(unix.BPF_PROG_LOAD, &load)
	if err != nil {
		return fmt.Errorf("load program: %w", err)
	}
	attach := struct{ target, program, kind, flags uint32 }{ // for BPF_PROG_ATTACH
		uint32(cgroup.Fd()), uint32(fd), unix.BPF_CGROUP_DEVICE, unix.BPF_F_ALLOW_MULTI,
	}
	if _, err = bpf(unix.BPF_PROG_ATTACH, &attach); err != nil {
		err = fmt.Errorf("attach program: %w", err)
	}
	return errors.Join(err, unix.Close(fd))
}

// bpf is the system call. It is repeated if a signal has interrupted the verifier.
func bpf[Attr any](command uintptr, attr *Attr) (int, error) {
	for {
		switch result, _, errno := unix.Syscall(unix.SYS_BPF, command, uintptr(unsafe.Pointer(attr)), unsafe.Sizeof(*attr)); errno {
		case 0:
			return int(result), nil
		case unix.EAGAIN, unix.EINTR:
		default:
			return 0, errno
		}
	}
}
