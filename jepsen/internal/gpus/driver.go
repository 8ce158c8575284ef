package gpus

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/await"
	"rcd/jepsen/standin"
)

// Driver controls what the stand-in reports. A change applies from the next call of the library.
// GPUs are named by their index; GPU i has the PCI bus 0x10+i.
type Driver struct {
	Dir string // for DirVariable

	t      testing.TB
	serial uint32 // part of each UUID, so that tests on one machine have different GPUs
}

// NewDriver returns a driver of the version 570.86.15 with two idle GPUs of 24 GiB.
func NewDriver(t testing.TB) *Driver {
	d := &Driver{Dir: t.TempDir(), t: t, serial: rand.Uint32()}
	d.write("serial", d.serial)
	d.SetCount(2)
	return d
}

// write replaces a file at once, so that the library never reads half of it.
func (d *Driver) write(name string, values ...any) {
	d.t.Helper()
	path := filepath.Join(d.Dir, name)
	must(d.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(d.t, os.WriteFile(path+".new", fmt.Appendln(nil, values...), 0o644))
	must(d.t, os.Rename(path+".new", path))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func of(gpu int, name string) string { return fmt.Sprintf("gpu%d/%s", gpu, name) }

// SetCount sets the number of GPUs.
func (d *Driver) SetCount(n int) {
	for gpu := range n {
		must(d.t, os.MkdirAll(filepath.Join(d.Dir, of(gpu, "")), 0o755))
	}
	d.write("count", n)
}

// SetModel sets the name and the memory of all GPUs.
func (d *Driver) SetModel(name string, totalMiB int) {
	d.write("name", name)
	d.write("total", totalMiB)
}

// UUID returns the UUID of a card. GPU i has the card i until SetCard.
func (d *Driver) UUID(card int) string {
	return fmt.Sprintf("GPU-%08x-0000-4000-8000-%012x", card, d.serial)
}

// SliceUUID returns the UUID of a MIG slice of a card.
func (d *Driver) SliceUUID(card, slice int) string {
	return fmt.Sprintf("MIG-%08x-%04x-4000-8000-%012x", card, slice+1, d.serial)
}

// SetCard puts another card, with another UUID, into the slot of a GPU.
func (d *Driver) SetCard(gpu, card int) { d.write(of(gpu, "card"), card) }

// SetUsed sets the used memory of a GPU, including that of its processes.
func (d *Driver) SetUsed(gpu, mib int) { d.write(of(gpu, "used"), mib) }

// SetUtilization sets the utilisation of a GPU.
func (d *Driver) SetUtilization(gpu, percent int) { d.write(of(gpu, "utilization"), percent) }

// SetClock sets the clock of a GPU's multiprocessors.
func (d *Driver) SetClock(gpu, mhz int) { d.write(of(gpu, "clock"), mhz) }

// Reasons is a mask of nvmlClocksEventReasons.
type Reasons int

// Some of the reasons.
const (
	PowerCap        Reasons = 0x04
	Slowdown        Reasons = 0x08
	SoftwareThermal Reasons = 0x20
	HardwareThermal Reasons = 0x40
	PowerBrake      Reasons = 0x80
)

// SetReasons sets why the clock of a GPU is lowered.
func (d *Driver) SetReasons(gpu int, reasons Reasons) { d.write(of(gpu, "reasons"), reasons) }

// SetInitTime sets how long the first nvmlInit of each process takes, as without persistence mode.
func (d *Driver) SetInitTime(took time.Duration) { d.write("init_ms", took.Milliseconds()) }

// Process is an entry of a list of processes. It stays there even if the process exits.
type Process struct {
	PID int
	MiB int // negative: not available
}

// SetProcesses sets the processes that compute on a GPU. It does not change the used memory.
func (d *Driver) SetProcesses(gpu int, list ...Process) { d.writeList(of(gpu, "processes"), list) }

// SetGraphics sets the processes that draw with a GPU, such as a browser.
func (d *Driver) SetGraphics(gpu int, list ...Process) { d.writeList(of(gpu, "graphics"), list) }

func (d *Driver) writeList(name string, list []Process) {
	var values []any
	for _, p := range list {
		values = append(values, p.PID, p.MiB)
	}
	d.write(name, values...)
}

// MIGOff is the number of slices of a GPU that is not split.
const MIGOff = -1

// SetMIG splits a GPU into 0 to 7 slices of the profile 1g.10gb, or joins it with MIGOff.
func (d *Driver) SetMIG(gpu, slices int) { d.write(of(gpu, "mig"), slices) }

// SetSliceUse sets the used memory and the processes of a MIG slice.
func (d *Driver) SetSliceUse(gpu, slice, mib int, list ...Process) {
	d.write(of(gpu, fmt.Sprintf("mig%d.used", slice)), mib)
	d.writeList(of(gpu, fmt.Sprintf("mig%d.processes", slice)), list)
}

// SetLost lets a GPU fall off the bus, or return. While it is lost, its calls fail, and so do all
// waits for events and the lookups by UUID of the GPUs after it. It sends no XID.
func (d *Driver) SetLost(gpu int, lost bool) {
	d.write(of(gpu, "lost"), map[bool]int{true: 1}[lost])
}

// SetUncorrected sets the number of uncorrectable memory errors of a GPU.
func (d *Driver) SetUncorrected(gpu, n int) { d.write(of(gpu, "uncorrected"), n) }

// SetRecovery sets the action that the driver requests (0: none, 1: reset, 2: reboot, 3: drain
// peer-to-peer traffic, 5: recover the IMEX domain), and the result of that field.
func (d *Driver) SetRecovery(gpu, action int, ret Return) {
	d.write(of(gpu, "recovery"), action)
	d.write(of(gpu, "recovery_return"), ret)
}

// XID waits until a program watches the events of a GPU, then reports an error of the whole GPU.
func (d *Driver) XID(gpu, xid int) { d.event(gpu, xid, -1, gpu) }

// SliceXID is XID for an error of one MIG slice.
func (d *Driver) SliceXID(gpu, slice, xid int) { d.event(gpu, xid, slice, gpu) }

// ForeignXID is XID for an event that reaches the watchers of gpu, but names another GPU.
func (d *Driver) ForeignXID(gpu, named, xid int) { d.event(gpu, xid, -1, named) }

func (d *Driver) event(gpu, xid, slice, named int) {
	d.t.Helper()
	await.True(d.t, "a watcher of "+of(gpu, "xids"), func() bool { return d.locked(of(gpu, "xids")) })
	file, err := os.OpenFile(filepath.Join(d.Dir, of(gpu, "xids")), os.O_WRONLY|os.O_APPEND, 0)
	must(d.t, err)
	_, err = fmt.Fprintln(file, xid, slice, named)
	must(d.t, errors.Join(err, file.Close()))
}

// locked reports whether a library has its lock on a file.
func (d *Driver) locked(name string) bool {
	file, err := os.Open(filepath.Join(d.Dir, name))
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		return true
	}
	_ = syscall.Flock(int(file.Fd()), syscall.LOCK_UN) // a child of this process may share the file
	return false
}

// Return is a value of nvmlReturn_t.
type Return int

// Some values of nvmlReturn_t.
const (
	Success         Return = 0
	InvalidArgument Return = 2
	NotSupported    Return = 3
	NoPermission    Return = 4
	DriverNotLoaded Return = 9
	GPUIsLost       Return = 15
	ResetRequired   Return = 16
	VersionMismatch Return = 18
	Unknown         Return = 999
)

// SetReturn makes each call of the functions, such as nvmlInit_v2, fail with ret, until Success.
func (d *Driver) SetReturn(ret Return, functions ...string) { d.writeReturn("", ret, functions) }

// SetGPUReturn is SetReturn for the calls about one GPU.
func (d *Driver) SetGPUReturn(gpu int, ret Return, functions ...string) {
	d.writeReturn(of(gpu, ""), ret, functions)
}

func (d *Driver) writeReturn(dir string, ret Return, functions []string) {
	for _, function := range functions {
		if !standin.Has(function) {
			d.t.Fatalf("the stand-in has no function %q", function)
		}
		d.write(dir+"return."+function, ret)
	}
}

// Jetson makes the host a Jetson: one GPU whose UUID lacks "GPU-", and that reports no address,
// memory, processes, utilisation or events.
func (d *Driver) Jetson() {
	d.SetCount(1)
	d.write("name", "Orin (nvgpu)")
	d.write("bare_uuids", 1)
	d.SetReturn(NotSupported, "nvmlDeviceGetPciInfo_v3", "nvmlDeviceGetMemoryInfo", "nvmlDeviceGetMemoryInfo_v2",
		"nvmlDeviceGetComputeRunningProcesses_v3", "nvmlDeviceGetGraphicsRunningProcesses_v3", "nvmlDeviceGetMPSComputeRunningProcesses_v3",
		"nvmlDeviceGetUtilizationRates", "nvmlDeviceGetSupportedEventTypes", "nvmlEventSetCreate")
}

// Fabric is the state of the registration of a GPU with the fabric manager.
type Fabric int

// The values of nvmlGpuFabricState_t.
const (
	NoFabric Fabric = iota
	FabricNotStarted
	FabricInProgress
	FabricCompleted
)

// SetFabric sets the state of a GPU in the fabric, and the result of a completed registration.
func (d *Driver) SetFabric(gpu int, state Fabric, result Return) {
	d.write(of(gpu, "fabric"), state, result)
}

// Ends of an NVLink, besides the index of a GPU.
const (
	LinkDown     = -1
	LinkToSwitch = -2
	LinkToCPU    = -3
)

// SetNVLinks sets the other end of each link of a GPU.
func (d *Driver) SetNVLinks(gpu int, ends ...int) {
	var values []any
	for _, end := range ends {
		values = append(values, end)
	}
	d.write(of(gpu, "nvlinks"), values...)
}

// SetLibraryVersion upgrades the package of the driver. A process that has loaded the library keeps
// its version. Others cannot initialize it until the kernel module has the same version.
func (d *Driver) SetLibraryVersion(version string) { d.write("library", version) }

// NoModule is the version of a kernel module that is not loaded.
const NoModule = "none"

// SetModuleVersion reloads the kernel module. As rmmod requires, it first waits until no process has
// the driver open.
func (d *Driver) SetModuleVersion(version string) {
	d.t.Helper()
	await.True(d.t, "no process has the driver open", func() bool { return !d.locked("nvidiactl") })
	d.write("module", version)
}
