package agent

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/agent/config"
	"rcd/agent/gpu"
	"rcd/agent/shim"
	"rcd/model"
)

// gpuUUIDsEnv has the UUIDs of the GPUs of a job, separated by commas.
const gpuUUIDsEnv = "RC_GPU_UUIDS"

// confine limits a job to its devices: it sets the closed device nodes, the container and the
// variables of spec. The variables are right only with these nodes and in this container. The shim
// does not start a job whose nodes it cannot close.
func (a *agent) confine(j *job, spec *shim.Spec) (err error) {
	place := gpu.OnHost
	if spec.Image != "" {
		place = gpu.InContainer
	}
	order, own := spec.Env["CUDA_DEVICE_ORDER"] // in another order, a number may be the GPU of another job
	access := a.access(a.ctx, j.devices, place, own && order != "PCI_BUS_ID")
	derive := func(name, value string) {
		// An empty value counts as set: with it, a job hides all GPUs from its program.
		if _, own := spec.Env[name]; !own {
			spec.Env[name], spec.Derived = value, append(spec.Derived, name)
		}
	}
	if j.inSlot() { // each value could only name the GPU of another job
		maps.DeleteFunc(spec.Env, func(name, _ string) bool { return gpu.SelectsGPUs(name) })
	}
	for name, value := range access.Env {
		derive(name, value)
	}
	if access.GPUs > 1 && spec.Kind == model.KindJob {
		derive(processesEnv, strconv.Itoa(access.GPUs))
	}
	a.addMemoryVariables(j, spec)
	slices.Sort(spec.Derived)
	if _, own := spec.Env[gpuUUIDsEnv]; !own {
		spec.Env[gpuUUIDsEnv] = strings.Join(access.UUIDs, ",")
	}
	spec.Closed = access.Closed
	spec.Container, spec.Outer, err = a.container(j, spec.StartJob, access)
	if spec.Container != nil {
		spec.ContainerOptions = a.settings().ContainerOptions
		spec.ImageChecks = filepath.Join(a.config.DataDir, imageChecksDir)
	}
	return err
}

// access returns how a process gets devices. With uuids, it names them by UUID whatever gpu_ids is.
func (a *agent) access(ctx context.Context, devices []string, place gpu.Place, uuids bool) gpu.Access {
	r := gpu.Request{Devices: devices, Place: place, UUIDs: uuids || a.settings().GPUIDs == config.GPUUUIDs, Files: map[string][]string{}}
	for _, d := range a.config.Devices {
		r.Files[d.Name] = d.Files
	}
	return a.gpus.Access(ctx, r)
}

// gpuDevice returns a device as package gpu needs it.
func gpuDevice(d config.Device) gpu.Device {
	return gpu.Device{Name: d.Name, Bind: d.Bind, Simulated: d.Simulated, Parts: d.Parts}.WithFiles("/", d.Files)
}
