//go:build cgo && linux

package probe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// NVML reads GPUs through the library of the driver. All methods may be called concurrently.
//
// It keeps the driver open after the first successful call. Otherwise every call would initialize
// and release each idle GPU. It closes the driver when its kernel module must be reloaded.
type NVML struct {
	api       nvml.Interface
	functions *functions // nil: api has every function
	sys, proc string     // the mount points of sysfs and procfs
	lanes     lanes
	states    sync.Map // the last State by UUID
	driverState

	mu   sync.Mutex    // guards last
	last map[int]board // the last data of each GPU, by index
}

// NVIDIA returns the library with which this build reads GPUs. It does nothing before the first
// call.
func NVIDIA() Library {
	n := newNVML(nvml.New())
	n.functions = new(functions)
	if f := follower.Load(); f != nil {
		n.freshInit, n.outdated = f.freshInit, f.outdated
	}
	return n
}

func newNVML(api nvml.Interface) *NVML {
	return &NVML{api: api, sys: "/sys", proc: "/proc", last: map[int]board{}}
}

// driverLane is the lane of calls that belong to no single GPU.
const driverLane = "the NVIDIA driver"

// indexOf returns the index at which a GPU, or the GPU of an instance, was last read.
func (n *NVML) indexOf(uuid string) (int, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for index, g := range n.last {
		if g.UUID == uuid || slices.ContainsFunc(g.Instances, func(i Instance) bool { return i.UUID == uuid }) {
			return index, true
		}
	}
	return 0, false
}

// laneOf returns the lane of a GPU or an instance. It is the lane in which its GPU was read, if it
// was.
func (n *NVML) laneOf(uuid string) string {
	if index, ok := n.indexOf(uuid); ok {
		return indexLane(index)
	}
	return uuid
}

func indexLane(index int) string { return fmt.Sprintf("GPU %d", index) }

// onDevice runs f with the handle of a GPU or an instance, in the lane of that GPU.
func onDevice[T any](ctx context.Context, n *NVML, uuid string, f func(nvml.Device) (T, error)) (T, error) {
	var none T
	if _, err := in(ctx, &n.lanes, driverLane, n.open); err != nil {
		return none, err
	}
	return using(ctx, n, n.laneOf(uuid), func() (T, error) {
		d, ret := n.find(uuid)
		if ret != nvml.SUCCESS {
			return none, n.failed("find "+uuid, ret)
		}
		return f(d)
	})
}

// find returns the handle of a GPU or an instance. The driver's own search by UUID is only the second
// choice, because it fails if any GPU of the host is lost.
func (n *NVML) find(uuid string) (nvml.Device, nvml.Return) {
	if index, ok := n.indexOf(uuid); ok {
		if d, ret := n.findAt(index, uuid); ret == nvml.SUCCESS || meansLost(ret) {
			return d, ret
		}
	}
	if n.has("nvmlDeviceGetHandleByUUID") {
		if d, ret := n.api.DeviceGetHandleByUUID(uuid); !meansLost(ret) {
			return d, ret
		}
	}
	count, ret := n.api.DeviceGetCount()
	if ret != nvml.SUCCESS {
		return nil, ofHost(ret)
	}
	// The GPU is lost only if it can be at no index that works.
	result := nvml.ERROR_NOT_FOUND
	for index := range count {
		switch d, ret := n.findAt(index, uuid); {
		case ret == nvml.SUCCESS:
			return d, ret
		case ret == nvml.ERROR_NOT_FOUND:
		case !meansLost(ret) || result == nvml.ERROR_NOT_FOUND:
			result = ret
		}
	}
	return nil, result
}

// findAt returns the GPU at an index, or one of its instances, if it has this UUID.
func (n *NVML) findAt(index int, uuid string) (nvml.Device, nvml.Return) {
	d, ret := n.api.DeviceGetHandleByIndex(index)
	if ret != nvml.SUCCESS {
		return nil, ret
	}
	if own, ret := uuidOf(d); ret != nvml.SUCCESS || own == uuid {
		return d, ret
	}
	if !isInstance(uuid) {
		return nil, nvml.ERROR_NOT_FOUND
	}
	parts, ret := n.parts(d)
	for _, p := range parts {
		if p.uuid == uuid {
			return p.Device, nvml.SUCCESS
		}
	}
	if ret == nvml.SUCCESS {
		ret = nvml.ERROR_NOT_FOUND
	}
	return nil, ret
}

// errNotSupported: the GPU or the driver does not support the query.
var errNotSupported = errors.New("not supported")

// meansLost reports whether the result of a call about one GPU says that it does not work.
func meansLost(ret nvml.Return) bool {
	return fieldMeansLost(ret) || ret == nvml.ERROR_IRQ_ISSUE || ret == nvml.ERROR_INSUFFICIENT_POWER
}

// fieldMeansLost is meansLost for an optional query, for which nvml.h has only these two results.
// Any other failure loses only its own value.
func fieldMeansLost(ret nvml.Return) bool {
	return ret == nvml.ERROR_GPU_IS_LOST || ret == nvml.ERROR_RESET_REQUIRED
}

// meansUnsupported reports whether a call will always fail for this GPU and this process.
func meansUnsupported(ret nvml.Return) bool {
	return ret == nvml.ERROR_NOT_SUPPORTED || ret == nvml.ERROR_FUNCTION_NOT_FOUND || ret == nvml.ERROR_NO_PERMISSION
}

// ofHost returns the result of a call that names no GPU, and so cannot say that a certain one is lost.
func ofHost(ret nvml.Return) nvml.Return {
	if meansLost(ret) {
		return nvml.ERROR_UNKNOWN
	}
	return ret
}

// failed returns the error of a call. If the driver is missing, the library is initialized again at
// the next call.
func (n *NVML) failed(what string, ret nvml.Return) error {
	switch {
	case ret == nvml.ERROR_LIBRARY_NOT_FOUND:
		return errNoLibrary
	case ret == nvml.ERROR_DRIVER_NOT_LOADED, ret == nvml.ERROR_UNINITIALIZED:
		n.ready.Store(false)
		return fmt.Errorf("%w: its kernel module is not loaded; load it with modprobe nvidia", ErrAbsent)
	case ret == nvml.ERROR_LIB_RM_VERSION_MISMATCH:
		n.ready.Store(false)
		return obstacles[ret]
	case meansLost(ret):
		return fmt.Errorf("%s: %w (NVML error %d)", what, ErrLost, ret)
	case meansUnsupported(ret):
		return fmt.Errorf("%s: %w (NVML error %d)", what, errNotSupported, ret)
	case ret == nvml.ERROR_NOT_FOUND:
		return fmt.Errorf("%s: %w", what, ErrUnknown)
	}
	return fmt.Errorf("%s: NVML error %d", what, ret)
}
