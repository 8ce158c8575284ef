//go:build cgo && linux

package cuda

/*
#cgo LDFLAGS: -ldl
#include <dlfcn.h>
#include <stdlib.h>

// Go cannot call a pointer to a function. In cuda.h, CUresult and CUdevice are int, CUcontext is a
// pointer, CUuuid has 16 bytes, and CUdeviceptr is as wide as a pointer.
static int init(void *f) { return ((int (*)(unsigned))f)(0); }
static int error_name(void *f, int code, const char **name) { return ((int (*)(int, const char **))f)(code, name); }
static int count(void *f, int *n) { return ((int (*)(int *))f)(n); }
static int first(void *f, int *device) { return ((int (*)(int *, int))f)(device, 0); }
static int uuid(void *f, void *bytes, int device) { return ((int (*)(void *, int))f)(bytes, device); }
static int attribute(void *f, int *value, int which, int device) { return ((int (*)(int *, int, int))f)(value, which, device); }
static int retain(void *f, void **context, int device) { return ((int (*)(void **, int))f)(context, device); }
static int set_current(void *f, void *context) { return ((int (*)(void *))f)(context); }
static int allocate(void *f, size_t *memory, size_t bytes) { return ((int (*)(size_t *, size_t))f)(memory, bytes); }
static int deallocate(void *f, size_t memory) { return ((int (*)(size_t))f)(memory); }
static int release(void *f, int device) { return ((int (*)(int))f)(device); }
*/
import "C"

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"unsafe"
)

// From cuda.h.
const (
	attributeComputeMode = 20
	modeDefault          = 0
	modeProhibited       = 2
)

// trialBytes is far below the use from which an agent reports a GPU as used outside rc.
const trialBytes = 1 << 20

// Main is the child process of a Trial. It returns the exit code.
func Main(argument string) int {
	var target Target
	if json.Unmarshal([]byte(argument), &target) != nil {
		fmt.Fprintln(os.Stderr, "rcd: this command is internal; run: rcd agent doctor")
		return 2
	}
	runtime.LockOSThread()        // a context and dlerror belong to a thread
	syscall.CloseOnExec(reportFD) // the library may start nvidia-modprobe
	c := child{out: json.NewEncoder(os.NewFile(reportFD, "report"))}
	c.load()
	device := c.findDevice(target)
	c.checkMode(device, target)
	c.allocate(device)
	c.finish(Passed, "")
	return 0
}

// child calls the library. Once its report has a result, all further steps do nothing.
type child struct {
	out     *json.Encoder
	library unsafe.Pointer
	report  Report
}

func (c *child) finished() bool { return c.report.Result != "" }

func (c *child) finish(result Result, text string) {
	if !c.finished() {
		c.report.Result, c.report.Text = result, text
		_ = c.out.Encode(c.report) // fails only without a parent
	}
}

// announce reports the next call, so that the parent can name one that does not return.
func (c *child) announce(function string) {
	c.report.Call = function
	_ = c.out.Encode(c.report)
}

func (c *child) load() {
	c.announce("dlopen")
	name := C.CString(Library)
	defer C.free(unsafe.Pointer(name))
	if c.library = C.dlopen(name, C.RTLD_NOW); c.library == nil {
		c.finish(NoLibrary, C.GoString(C.dlerror()))
	}
}

// find returns nil if the library lacks a function.
func (c *child) find(function string) unsafe.Pointer {
	if c.library == nil {
		return nil
	}
	name := C.CString(function)
	defer C.free(unsafe.Pointer(name))
	return C.dlsym(c.library, name)
}

// newest returns the name of the second version of a function, if the library has it. Both versions
// must have the same parameters.
func (c *child) newest(function string) string {
	if c.find(function+"_v2") != nil {
		return function + "_v2"
	}
	return function
}

func (c *child) call(function string, invoke func(f unsafe.Pointer) C.int) {
	if c.finished() {
		return
	}
	c.announce(function)
	f := c.find(function)
	if f == nil {
		c.finish(NoLibrary, Library+" has no function "+function)
		return
	}
	code := invoke(f)
	if code == 0 {
		return
	}
	text := fmt.Sprintf("%s fails with error %d", function, code)
	var name *C.char
	if f := c.find("cuGetErrorName"); f != nil && C.error_name(f, code, &name) == 0 {
		text += " (" + C.GoString(name) + ")"
	}
	c.report.Code = Code(code)
	c.finish(Failed, text)
}

// findDevice returns the CUdevice of the target.
func (c *child) findDevice(target Target) (device C.int) {
	var count C.int
	c.call("cuInit", func(f unsafe.Pointer) C.int { return C.init(f) })
	c.call("cuDeviceGetCount", func(f unsafe.Pointer) C.int { return C.count(f, &count) })
	if count != 1 {
		c.finish(WrongGPU, fmt.Sprintf("CUDA shows %d GPUs instead of 1", count))
	}
	c.call("cuDeviceGet", func(f unsafe.Pointer) C.int { return C.first(f, &device) })

	const getUUID = "cuDeviceGetUuid"
	function, want := c.newest(getUUID), target.UUID
	if function == getUUID { // before CUDA 11.4, an instance has the UUID of its GPU
		want = cmp.Or(target.Parent, want)
	}
	var b [16]byte
	c.call(function, func(f unsafe.Pointer) C.int { return C.uuid(f, unsafe.Pointer(&b), device) })
	got := fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	if !strings.HasSuffix(strings.ToLower(want), got) { // after GPU- or MIG-
		c.finish(WrongGPU, fmt.Sprintf("CUDA shows the UUID %s instead of %s", got, want))
	}
	return device
}

// checkMode reads the compute mode, which needs no context.
func (c *child) checkMode(device C.int, target Target) {
	var mode C.int
	c.call("cuDeviceGetAttribute", func(f unsafe.Pointer) C.int { return C.attribute(f, &mode, attributeComputeMode, device) })
	switch {
	case mode == modeProhibited:
		c.finish(Prohibited, "the compute mode prohibits all programs")
	case mode != modeDefault && target.SkipExclusive:
		c.finish(Exclusive, "")
	}
}

// allocate uses the primary context, as the CUDA runtime does.
func (c *child) allocate(device C.int) {
	var context unsafe.Pointer
	var memory C.size_t
	c.call("cuDevicePrimaryCtxRetain", func(f unsafe.Pointer) C.int { return C.retain(f, &context, device) })
	c.call("cuCtxSetCurrent", func(f unsafe.Pointer) C.int { return C.set_current(f, context) })
	// Without _v2, these two have addresses of 32 bits.
	c.call("cuMemAlloc_v2", func(f unsafe.Pointer) C.int { return C.allocate(f, &memory, trialBytes) })
	c.call("cuMemFree_v2", func(f unsafe.Pointer) C.int { return C.deallocate(f, memory) })
	c.call(c.newest("cuDevicePrimaryCtxRelease"), func(f unsafe.Pointer) C.int { return C.release(f, device) })
}
