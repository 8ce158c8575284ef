package probe

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Errors of reading the GPUs of a host.
var (
	// ErrAbsent: no NVIDIA driver responds on the host. It may be loaded later.
	ErrAbsent = errors.New("no NVIDIA driver")
	// ErrNotInstalled is an ErrAbsent for which waiting is useless: the library of the driver is
	// missing, or this build cannot load it.
	ErrNotInstalled = fmt.Errorf("%w", ErrAbsent)
	// ErrHung: a call has exceeded its timeout and has not returned. Until it returns, no other
	// call is made for the same GPU.
	ErrHung = errors.New("the driver does not respond")
	// ErrLost: the driver reports that the GPU no longer works.
	ErrLost = errors.New("the GPU is lost")
	// ErrNotReady: the driver lists the GPU, but a program that starts now cannot use it. The host is
	// the cause, for example its fabric or a driver that was upgraded in part.
	ErrNotReady = errors.New("programs cannot use the GPU")
	// ErrUnknown: the host has no such GPU.
	ErrUnknown = errors.New("no such GPU")
)

// ErrFabric is the ErrNotReady of a GPU that waits for the fabric manager. CUDA fails with error 802.
var ErrFabric error = fabricError{}

type fabricError struct{}

func (fabricError) Unwrap() error { return ErrNotReady }
func (fabricError) Error() string {
	return "the NVLink fabric has not started; start nvidia-fabricmanager.service, in the version of the driver"
}

// Library provides the NVIDIA GPUs of a host. All methods may be called concurrently, and return
// soon after ctx ends, even if the driver hangs. Additional capabilities have their own interfaces.
type Library interface {
	// GPUs returns every GPU of the host in the order of their PCI addresses. A GPU that is lost or
	// does not respond has its Err set and its last known data. The error wraps ErrAbsent, or
	// ErrHung if the driver does not respond at all. If no program can use the driver, each known
	// GPU has an Err that wraps ErrNotReady; if none is known, the error wraps it, too.
	GPUs(ctx context.Context) ([]GPU, error)
}

// GPU is one NVIDIA GPU. Values that the driver does not provide are zero.
type GPU struct {
	Index int    // assigned by the driver when it is loaded; may change with a boot
	UUID  string // GPU-…; "": it has not responded yet
	PCI   string // see CanonicalPCI
	// Facts are the labels of the GPU. Only vram_free changes with its load.
	Facts Facts
	// MIG: the GPU is split, and usable only through its Instances.
	MIG       bool
	Instances []Instance // in the order of the driver; only for a split GPU
	Err       error      // wraps ErrHung, ErrLost or ErrNotReady; nil: the GPU responds
}

// Instance is a part of a split GPU that can be used like a GPU.
type Instance struct {
	UUID  string // MIG-…
	Part  string // position on the GPU, such as gi1/ci0; "": not known
	Facts Facts
}

// Facts are the properties of a GPU or an instance that the driver provides, as labels by key.
type Facts map[string]string

// Process is a process that uses a GPU.
type Process struct {
	PID       int    // in the PID namespace of the host, as the driver reports it
	UsedBytes uint64 // of the memory of the GPU; 0: not reported
	Command   string // "": not visible
	Draws     bool   // it uses the GPU for graphics, and may also compute
}

// ErrNoEvents means that the GPU or its driver reports no error events. Errors are then only known
// from State.
var ErrNoEvents = errors.New("the GPU reports no events")

// Health provides the state of a GPU, or of an instance of one, by its UUID. A Library may
// implement it. All methods may be called concurrently. Errors wrap ErrAbsent, ErrHung, ErrLost or
// ErrUnknown if one of them applies.
type Health interface {
	// Use returns the current use of the GPU. It returns soon after ctx ends.
	Use(ctx context.Context, uuid string) (Use, error)
	// State returns the errors that the GPU has recorded; for an instance, those of its GPU. It
	// returns soon after ctx ends.
	State(ctx context.Context, uuid string) (State, error)
	// Watch calls emit, one call at a time, for each new error of the GPU, until ctx ends or an
	// error occurs. After an error of the driver, the caller may try again. Errors of a split GPU
	// that belong to no instance are reported to the watches of all instances. Watch returns
	// ErrNoEvents at once if there are no events, and nil within two seconds after ctx has ended.
	Watch(ctx context.Context, uuid string, emit func(Event)) error
}

// Event is an error that a GPU has reported.
type Event struct {
	XID    uint64 // also for errors without a number, see XIDDoubleBit
	Detail string // additional information, or ""
}

// State contains the errors that a GPU has recorded, and whether it is in use. Values that the driver does not provide are
// zero.
type State struct {
	// Uncorrected is the number of uncorrectable memory errors since the driver was loaded or the
	// GPU was reset.
	Uncorrected uint64
	// RemapPending: a faulty row or page is retired at the next reset.
	RemapPending bool
	// RemapFailed: a row could not be retired; the GPU needs repair.
	RemapFailed bool
	// Recovery describes the action that the driver requests to make the GPU work again; "": none.
	Recovery string
	// Measured: the driver reports the utilisation of the GPU, and Idle whether it was zero in the last
	// sample, which takes up to a second. Split GPUs do not have it.
	Measured, Idle bool
	// Utilization is that of the same sample, from 0 to 1.
	Utilization float64
	// Transient: the driver withdraws the request in Recovery without a reset, when its cause is gone.
	Transient bool
	// Clocks are those of the whole GPU, also for an instance.
	Clocks Clocks
}

// Clocks is the speed of a GPU at one moment.
type Clocks struct {
	LoadedMHz uint32 // of its multiprocessors; 0: it is not under load, or that is not known
	// HasReasons: the driver reports whether it has lowered the clock for the power limit, for heat, or
	// because the hardware demands it for another reason.
	HasReasons, Power, Heat, Hardware bool
	// IdleSlowdown replaces Heat and Hardware on a GPU without load, where they delay no job. Some
	// GPUs report heat whenever they are idle.
	IdleSlowdown bool
}

// Use is the current use of a GPU or an instance.
type Use struct {
	TotalBytes uint64 // 0: the GPU has no memory of its own
	UsedBytes  uint64
	// Exact: UsedBytes does not include the memory that the driver reserves. Older drivers do not
	// report that separately.
	Exact     bool
	Processes []Process // sorted by PID
	// Unlisted: the driver cannot list the processes of this GPU.
	Unlisted bool
}

// hostPIDs is the inode of the PID namespace of the host, which is fixed in the kernel
// (PROC_PID_INIT_INO).
const hostPIDs = 0xEFFFFFFC

// SeesHostPIDs reports whether this process is in the PID namespace of the host, like the driver.
// In another namespace, a PID from the driver refers to another process or to none.
var SeesHostPIDs = sync.OnceValue(func() bool {
	link, err := os.Readlink("/proc/self/ns/pid")
	return err == nil && link == "pid:["+strconv.Itoa(hostPIDs)+"]"
})

// commandOf returns the short name of a process, or "" if it is not visible.
func commandOf(pid int) string {
	if !SeesHostPIDs() {
		return ""
	}
	name, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
	if err != nil {
		return ""
	}
	return Text(strings.TrimSpace(string(name)))
}

// CanonicalPCI returns a PCI address in the format of the kernel, such as 0000:3b:00.0, or false if
// it is invalid. The driver writes the domain with eight digits and in upper case, and users may
// omit the domain or the function.
func CanonicalPCI(address string) (string, bool) {
	parts := strings.Split(strings.TrimSpace(address), ":")
	if len(parts) == 2 {
		parts = append([]string{"0"}, parts...)
	}
	if len(parts) != 3 {
		return "", false
	}
	device, function, ok := strings.Cut(parts[2], ".")
	if !ok {
		function = "0"
	}
	var numbers [4]uint64
	for i, part := range []struct {
		text string
		bits int
	}{{parts[0], 32}, {parts[1], 8}, {device, 5}, {function, 3}} {
		n, err := strconv.ParseUint(part.text, 16, part.bits)
		if err != nil {
			return "", false
		}
		numbers[i] = n
	}
	return fmt.Sprintf("%04x:%02x:%02x.%x", numbers[0], numbers[1], numbers[2], numbers[3]), true
}

// mebibytes formats an amount of memory so that vram>=16G can compare it.
func mebibytes(n uint64) string { return fmt.Sprintf("%dM", n>>20) }

// numaNode returns the NUMA node of a PCI device, or false if the kernel has none.
func numaNode(sys, pci string) (string, bool) {
	text, err := os.ReadFile(filepath.Join(sys, "bus/pci/devices", pci, "numa_node"))
	node := Text(strings.TrimSpace(string(text)))
	return node, err == nil && !strings.HasPrefix(node, "-")
}
