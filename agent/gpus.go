package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"rcd/agent/config"
	"rcd/agent/gpu"
	"rcd/agent/orders"
	"rcd/agent/probe"
	"rcd/agent/shim"
	"rcd/agent/state"
	"rcd/model"
)

// gpuDevices returns the devices as package gpu needs them.
func gpuDevices(devices []config.Device) []gpu.Device {
	var out []gpu.Device
	for _, d := range devices {
		out = append(out, gpuDevice(d))
	}
	return out
}

// openGPUs finds the GPU of each device. With `devices: auto` it adds all devices that it finds.
func (a *agent) openGPUs() (err error) {
	a.gpus, err = gpu.New(gpu.Config{
		Devices: gpuDevices(a.config.Devices), Auto: a.config.Auto, DataDir: a.config.DataDir, Library: a.deps.GPUs, Log: a.log, Begun: a.state.BegunDevices,
		Report:   func(f model.Fault) error { return a.fault(f) },
		Standing: a.repeatFaults, Leased: a.leasedDevices, Changed: a.startOver, NoFilter: a.config.NoDeviceFilter,
	})
	if err != nil {
		return err
	}
	found, err := a.gpus.Declare(a.ctx)
	if err != nil {
		return err
	}
	a.config.Devices = slices.Clone(a.config.Devices)
	for _, name := range found {
		a.config.Devices = append(a.config.Devices, config.Device{Name: name, MaxRuntime: a.config.MaxRuntime})
	}
	for _, f := range a.state.Faults() {
		if !slices.Contains(a.gpus.Replaced(), f.Device) {
			continue
		}
		a.log.Warn("dropped the fault of a device that was replaced", "device", f.Device, "detail", f.Detail)
		if err := a.state.RemoveFault(f); err != nil {
			a.log.Warn("failed to remove the fault of a replaced device", "device", f.Device, "err", err)
		}
	}
	a.health = a.newHealth()
	return nil
}

// leasedDevices returns the devices of the jobs whose outcome no leader has acknowledged. It also reads
// the records on disk, because the devices are declared before the jobs are adopted.
func (a *agent) leasedDevices() (devices []string) {
	a.mu.Lock()
	for _, j := range a.jobs {
		devices = append(devices, j.devices...)
	}
	a.mu.Unlock()
	entries, _ := os.ReadDir(filepath.Join(a.config.DataDir, jobsDir)) // then adopt fails, too
	for _, e := range entries {
		dir := filepath.Join(a.config.DataDir, jobsDir, e.Name())
		if _, err := os.Stat(filepath.Join(dir, ackedFile)); err == nil {
			continue
		}
		if spec, err := shim.Load(dir); err == nil {
			devices = append(devices, orders.NamesOf(spec.Devices)...)
		}
	}
	return devices
}

// awaitGPUs waits until it is known whether the GPUs of a job's devices are usable: the driver may
// still be loading after a boot. If a GPU is not usable, its device leaves the pool, even if an
// operator has returned it. A job inside another one starts whatever the state of the host: it may be the
// shell that saves the work.
func (a *agent) awaitGPUs(j *job) error {
	for {
		trouble, looked := a.gpus.Obstacles(j.devices)
		if j.hold != 0 && trouble.Origin != model.OriginDevice {
			return nil
		}
		if len(trouble.Faults) > 0 {
			o := startFailed(errors.New(model.Details(trouble.Faults)), trouble.Origin)
			addFaults(&o, trouble.Faults...)
			return &startError{outcome: o}
		}
		if looked == nil {
			return nil
		}
		if err := a.await(j, looked); err != nil {
			return err
		}
	}
}

// presenceCheck returns the check whether the GPUs of a failed job can be used. The program only reports
// that a call has failed. The faults are part of the outcome, so that no other job is placed before they arrive.
func (a *agent) presenceCheck() check {
	return check{
		name: "presence of the GPU",
		applies: func() bool {
			return slices.ContainsFunc(a.deviceNames(), func(d string) bool { return a.gpus.UUID(d) != "" })
		},
		inspect: func(ctx context.Context, j *job, o model.Outcome) finding {
			if !failed(o) {
				return finding{}
			}
			trouble := a.gpus.Examine(ctx, j.devices)
			return finding{note: model.Details(trouble.Faults), faults: trouble.Faults, origin: trouble.Origin}
		},
	}
}

// InspectGPUs returns the GPUs of a host; see gpu.Inspect.
func InspectGPUs(ctx context.Context, config config.Config, lib probe.Library) ([]gpu.View, []string, error) {
	return gpu.Inspect(ctx, gpuDevices(config.Devices), config.Auto, config.DataDir, lib)
}

// ForgetGPU removes the GPU of a device from the record; see gpu.Forget. It fails with state.ErrLocked
// while an agent runs with the data directory.
func ForgetGPU(dataDir, device string) error {
	unlock, err := state.LockDir(dataDir, slog.New(slog.DiscardHandler))
	if errors.Is(err, os.ErrNotExist) {
		return gpu.Forget(dataDir, device) // returns the error for a GPU without a record
	}
	if err != nil {
		return err
	}
	defer unlock()
	return gpu.Forget(dataDir, device)
}
