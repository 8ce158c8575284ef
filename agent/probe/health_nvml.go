//go:build cgo && linux

package probe

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

const (
	// wantedEvents omits corrected errors: they have no consequences, and a GPU with many of them
	// reports XID 92.
	wantedEvents = nvml.EventTypeXidCriticalError | nvml.EventTypeDoubleBitEccError
	// eventWait is the duration of one wait for an event in the driver, and so the delay with which
	// a watch may end.
	eventWait = 500 * time.Millisecond
	// anyInstance is the instance of errors that belong to no instance.
	anyInstance = math.MaxUint32
)

// watch is a set of events of the driver. It keeps the driver open until it is freed.
type watch struct {
	set nvml.EventSet
	gpu nvml.Device // never an instance
	// For an instance.
	split           bool
	gpuID, engineID uint32
}

// Watch implements Health. It has its own lane, so that a wait that hangs blocks no other call for
// the GPU.
func (n *NVML) Watch(ctx context.Context, uuid string, emit func(Event)) error {
	d, err := onDevice(ctx, n, uuid, func(d nvml.Device) (nvml.Device, error) { return d, nil })
	if err != nil {
		return err
	}
	lane := "events of " + uuid
	begin, cancel := context.WithTimeout(ctx, patience)
	w, err := using(begin, n, lane, func() (*watch, error) { return n.beginWatch(begin, d, uuid) })
	cancel()
	if err != nil {
		return err
	}
	defer func() {
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*eventWait)
		defer cancel()
		_, _ = in(end, &n.lanes, lane, func() (nvml.Return, error) {
			defer n.release()
			return w.set.Free(), nil
		})
	}()
	for ctx.Err() == nil {
		e, err := using(ctx, n, lane, func() (*Event, error) { return n.next(w, uuid) })
		switch {
		case ctx.Err() != nil:
		case err != nil:
			return err
		case e != nil:
			emit(*e)
		}
	}
	return nil
}

// beginWatch registers for the events that the GPU supports.
func (n *NVML) beginWatch(ctx context.Context, d nvml.Device, uuid string) (*watch, error) {
	if !n.has("nvmlEventSetCreate", "nvmlDeviceRegisterEvents", "nvmlEventSetWait", "nvmlEventSetFree") {
		return nil, fmt.Errorf("watch %s: %w", uuid, ErrNoEvents)
	}
	whole, err := n.whole(d, uuid)
	if err != nil {
		return nil, noEvents(err)
	}
	w := watch{gpu: whole}
	if whole != d {
		gpu, engine, ret := n.position(d)
		if ret != nvml.SUCCESS {
			return nil, noEvents(n.failed("find the instance of "+uuid, ret))
		}
		w.split, w.gpuID, w.engineID = true, uint32(gpu), uint32(engine)
	}
	events := uint64(wantedEvents)
	if supported, ret := query(n, "nvmlDeviceGetSupportedEventTypes", whole.GetSupportedEventTypes); ret == nvml.SUCCESS {
		events &= supported
	}
	if events == 0 {
		return nil, fmt.Errorf("watch %s: %w", uuid, ErrNoEvents)
	}
	set, ret := n.api.EventSetCreate()
	if ret != nvml.SUCCESS {
		return nil, noEvents(n.failed("watch "+uuid, ofHost(ret)))
	}
	ret = whole.RegisterEvents(events, set)
	if ret == nvml.ERROR_NOT_SUPPORTED && events == wantedEvents { // a GPU without ECC
		ret = whole.RegisterEvents(nvml.EventTypeXidCriticalError, set)
	}
	switch {
	case ret != nvml.SUCCESS:
		err = noEvents(n.failed("watch "+uuid, ret))
	case ctx.Err() != nil: // the caller has returned already
		err = fmt.Errorf("watch %s: %w", uuid, ErrHung)
	default:
		err = n.acquire()
	}
	if err != nil {
		_ = set.Free()
		return nil, err
	}
	w.set = set
	return &w, nil
}

// noEvents adds ErrNoEvents to errors that are permanent.
func noEvents(err error) error {
	if errors.Is(err, errNotSupported) {
		return fmt.Errorf("%w: %w", ErrNoEvents, err)
	}
	return err
}

// next returns an event, or nil if there was none for a while or it belongs to another GPU or
// instance.
func (n *NVML) next(w *watch, uuid string) (*Event, error) {
	data, ret := w.set.Wait(uint32(eventWait.Milliseconds()))
	switch {
	case ret == nvml.ERROR_TIMEOUT:
		return nil, nil
	case meansLost(ret): // of any GPU of the host
		if err := n.lost(w.gpu, uuid); err != nil {
			return nil, err
		}
		time.Sleep(eventWait) // the wait may fail at once for as long as the other GPU is lost
		return nil, nil
	case ret != nvml.SUCCESS:
		return nil, noEvents(n.failed("wait for events of "+uuid, ret))
	case !w.names(data.Device), w.split && !w.owns(data):
		return nil, nil
	case data.EventType == nvml.EventTypeXidCriticalError && data.EventData == XIDRecoveryRequest:
		return nil, nil // it may also cancel an earlier request; see State
	case data.EventType == nvml.EventTypeXidCriticalError:
		return &Event{XID: data.EventData}, nil
	case data.EventType == nvml.EventTypeDoubleBitEccError:
		return &Event{XID: XIDDoubleBit, Detail: "reported by an event"}, nil
	}
	return nil, nil
}

// lost returns an error if a GPU is lost. The driver knows the UUID without the GPU, but not the memory.
func (n *NVML) lost(d nvml.Device, uuid string) error {
	_, first := d.GetUUID()
	_, second := n.size(d)
	for _, ret := range []nvml.Return{first, second} {
		if meansLost(ret) {
			return n.failed("read "+uuid, ret)
		}
	}
	return nil
}

// names reports whether the device of an event is the GPU of the watch. The handles come first,
// because a lost GPU may have no UUID.
func (w *watch) names(d nvml.Device) bool {
	if d == nil || d == w.gpu {
		return true
	}
	named, first := d.GetUUID()
	own, second := w.gpu.GetUUID()
	return first == nvml.SUCCESS && second == nvml.SUCCESS && named == own
}

func (w *watch) owns(data nvml.EventData) bool {
	return (data.GpuInstanceId == anyInstance || data.GpuInstanceId == w.gpuID) &&
		(data.ComputeInstanceId == anyInstance || data.ComputeInstanceId == w.engineID)
}

// whole returns the GPU of an instance, or the GPU itself.
func (n *NVML) whole(d nvml.Device, uuid string) (nvml.Device, error) {
	if !isInstance(uuid) {
		return d, nil
	}
	whole, ret := query(n, "nvmlDeviceGetDeviceHandleFromMigDeviceHandle", d.GetDeviceHandleFromMigDeviceHandle)
	if index, known := n.indexOf(uuid); ret != nvml.SUCCESS && known {
		whole, ret = n.api.DeviceGetHandleByIndex(index)
	}
	if ret != nvml.SUCCESS {
		return nil, n.failed("find the GPU of "+uuid, ret)
	}
	return whole, nil
}

// State implements Health. A recorded error keeps its last value while its query fails, because it
// would otherwise count as a new error afterwards.
func (n *NVML) State(ctx context.Context, uuid string) (State, error) {
	return onDevice(ctx, n, uuid, func(d nvml.Device) (State, error) {
		d, err := n.whole(d, uuid)
		if err != nil {
			return State{}, err
		}
		stored, _ := n.states.Load(uuid)
		s, _ := stored.(State)
		var r reading
		for _, read := range []func(nvml.Device, *State) nvml.Return{n.readUncorrected, n.readRemapped, n.readRecovery, n.readUtilization, n.readClocks} {
			r.succeeded(read(d, &s))
		}
		if r.lost != nvml.SUCCESS {
			return State{}, n.failed("read the state of "+uuid, r.lost)
		}
		n.states.Store(uuid, s)
		return s, nil
	})
}

func (n *NVML) readUncorrected(d nvml.Device, s *State) nvml.Return {
	count, ret := query(n, "nvmlDeviceGetTotalEccErrors", func() (uint64, nvml.Return) {
		return d.GetTotalEccErrors(nvml.MEMORY_ERROR_TYPE_UNCORRECTED, nvml.VOLATILE_ECC)
	})
	if ret == nvml.SUCCESS {
		s.Uncorrected = count
	} else if meansUnsupported(ret) {
		s.Uncorrected = 0
	}
	return ret
}

// readRemapped reads remapped rows, which GPUs since Ampere have, or retired pages.
func (n *NVML) readRemapped(d nvml.Device, s *State) nvml.Return {
	if n.has("nvmlDeviceGetRemappedRows") {
		_, _, pending, failed, ret := d.GetRemappedRows()
		if ret == nvml.SUCCESS {
			s.RemapPending, s.RemapFailed = pending, failed
		}
		if !meansUnsupported(ret) {
			return ret
		}
	}
	pending, ret := query(n, "nvmlDeviceGetRetiredPagesPendingStatus", d.GetRetiredPagesPendingStatus)
	if ret == nvml.SUCCESS || meansUnsupported(ret) {
		s.RemapPending, s.RemapFailed = ret == nvml.SUCCESS && pending == nvml.FEATURE_ENABLED, false
	}
	return ret
}

// recoveries are the texts for nvmlDeviceGpuRecoveryAction_t by number.
var recoveries = [...]string{"", "a reset of the GPU", "a reboot of the host", "an end to all peer-to-peer traffic", "an end to all peer-to-peer traffic, then a reset of the GPU",
	"a recovery of the IMEX domain", "a reset of the GPU's PCIe bus", "a reboot of the system"}

// recoverIMEXDomain is a value of nvmlDeviceGpuRecoveryAction_t that is newer than the nvml.h of go-nvml.
const recoverIMEXDomain = 5

// readRecovery reads a field that drivers since r570 support.
func (n *NVML) readRecovery(d nvml.Device, s *State) nvml.Return {
	field := []nvml.FieldValue{{FieldId: nvml.FI_DEV_GET_GPU_RECOVERY_ACTION}}
	ret := nvml.ERROR_FUNCTION_NOT_FOUND
	if n.has("nvmlDeviceGetFieldValues") {
		ret = d.GetFieldValues(field)
	}
	if ret = cmp.Or(ret, nvml.Return(field[0].NvmlReturn)); meansUnsupported(ret) {
		s.Recovery, s.Transient = "", false
	}
	if ret != nvml.SUCCESS {
		return ret
	}
	action := binary.LittleEndian.Uint32(field[0].Value[:4])
	s.Transient = action == uint32(nvml.GPU_RECOVERY_ACTION_DRAIN_P2P) || action == recoverIMEXDomain
	switch {
	case int(action) < len(recoveries):
		s.Recovery = recoveries[action]
	default:
		s.Recovery = fmt.Sprintf("recovery action %d", action)
	}
	return nvml.SUCCESS
}

// readUtilization never fails, because its result is only for reports.
func (n *NVML) readUtilization(d nvml.Device, s *State) nvml.Return {
	rates, ret := query(n, "nvmlDeviceGetUtilizationRates", d.GetUtilizationRates)
	s.Measured, s.Utilization = ret == nvml.SUCCESS, 0
	s.Idle = s.Measured && rates.Gpu == 0
	if s.Measured {
		s.Utilization = float64(rates.Gpu) / 100
	}
	return nvml.SUCCESS
}

// Use implements Health.
func (n *NVML) Use(ctx context.Context, uuid string) (Use, error) {
	return onDevice(ctx, n, uuid, func(d nvml.Device) (Use, error) {
		var r reading
		use := n.memory(d, &r)
		use.Processes, use.Unlisted = n.processes(d, &r)
		if r.lost != nvml.SUCCESS {
			return Use{}, n.failed("read the use of "+uuid, r.lost)
		}
		return use, nil
	})
}

// memory omits the memory that the driver reserves, if the driver reports it (since r510). A GPU
// that shares the memory of the host has none of its own.
func (n *NVML) memory(d nvml.Device, r *reading) Use {
	if m, ret := query(n, "nvmlDeviceGetMemoryInfo_v2", d.GetMemoryInfo_v2); ret == nvml.SUCCESS {
		return Use{TotalBytes: m.Total, UsedBytes: m.Used, Exact: true}
	}
	if m, ret := query(n, "nvmlDeviceGetMemoryInfo", d.GetMemoryInfo); r.succeeded(ret) {
		return Use{TotalBytes: m.Total, UsedBytes: m.Used}
	}
	return Use{}
}

// processes returns the processes that use the GPU for computing, graphics or MPS. Each list omits
// the others. unlisted: the first one, which has the processes of jobs, is missing.
func (n *NVML) processes(d nvml.Device, r *reading) (all []Process, unlisted bool) {
	found := map[int]Process{}
	for i, list := range []struct {
		name string
		get  func() ([]nvml.ProcessInfo, nvml.Return)
	}{
		{"nvmlDeviceGetComputeRunningProcesses", d.GetComputeRunningProcesses},
		{"nvmlDeviceGetGraphicsRunningProcesses", d.GetGraphicsRunningProcesses},
		{"nvmlDeviceGetMPSComputeRunningProcesses", d.GetMPSComputeRunningProcesses},
	} {
		infos, ret := query(n, list.name, list.get)
		if !r.succeeded(ret) {
			unlisted = unlisted || i == 0
			continue
		}
		for _, info := range infos {
			p := Process{PID: int(info.Pid), UsedBytes: found[int(info.Pid)].UsedBytes}
			if info.UsedGpuMemory != math.MaxUint64 { // "not available"
				p.UsedBytes = max(p.UsedBytes, info.UsedGpuMemory)
			}
			p.Draws = found[p.PID].Draws || list.name == "nvmlDeviceGetGraphicsRunningProcesses"
			found[p.PID] = p
		}
	}
	all = slices.SortedFunc(maps.Values(found), func(a, b Process) int { return cmp.Compare(a.PID, b.PID) })
	for i := range all {
		all[i].Command = commandOf(all[i].PID)
	}
	return all, unlisted
}
