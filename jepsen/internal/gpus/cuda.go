package gpus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"rcd/jepsen/standin"
)

// InstallCUDA installs a libcuda.so.1 that shows the GPUs of d and lacks some functions. Every user can
// load it from the returned directory, which is the LD_LIBRARY_PATH of the agent, but not of its jobs.
func (h *Host) InstallCUDA(d *Driver, without ...string) (dir string) {
	h.t.Helper()
	dir = filepath.Join(h.Dir, "lib")
	must(h.t, standin.CompileCUDA(filepath.Join(dir, standin.CUDAName), d.Dir, without...))
	must(h.t, os.Chmod(filepath.Dir(h.Dir), 0o755)) // it has all temporary directories of the test
	d.write(cudaCalls)
	must(h.t, os.Chmod(filepath.Join(d.Dir, cudaCalls), 0o666))
	return dir
}

// InstallLive writes both libraries and nvidia-smi to a directory. With these, the programs of every
// user on the first GPU appear in its memory, processes, utilization and errors.
func (d *Driver) InstallLive(dir string) {
	d.t.Helper()
	contexts := filepath.Join(d.Dir, of(0, "contexts"))
	d.write(of(0, "xids"))
	must(d.t, errors.Join(
		standin.CompileDriver(dir, d.Dir), os.Chmod(filepath.Dir(d.Dir), 0o755), os.Chmod(d.Dir, 0o777),
		os.Mkdir(contexts, 0o777), os.Chmod(contexts, 0o777), os.Chmod(filepath.Join(d.Dir, of(0, "xids")), 0o666),
	))
}

// SetContextSize sets the memory that a live program uses before its first allocation.
func (d *Driver) SetContextSize(mib int) { d.write("context_mib", mib) }

// NeverFree makes CUDA keep the memory of a live program that has used over half of the GPU. NVML does
// not show that memory.
func (d *Driver) NeverFree() { d.write("unfreed", 1) }

// HideProcessSizes makes NVML list processes without their memory. nvidia-smi is not affected.
func (d *Driver) HideProcessSizes() { d.write("hide_sizes", 1) }

// For a function of CUDA, SetReturn takes a CUresult or one of these.
const (
	Hang  Return = -1
	Crash Return = -2
)

// ComputeMode is a CUcomputemode.
type ComputeMode int

// The compute modes.
const (
	DefaultMode   ComputeMode = 0
	Prohibited    ComputeMode = 2
	ExclusiveMode ComputeMode = 3
)

// SetComputeMode sets the compute mode that CUDA reports for a GPU.
func (d *Driver) SetComputeMode(gpu int, mode ComputeMode) { d.write(of(gpu, "compute_mode"), mode) }

// SetCUDAVisible makes CUDA use a value instead of CUDA_VISIBLE_DEVICES, unless it is "".
func (d *Driver) SetCUDAVisible(value string) { d.write("cuda_visible", value) }

const cudaCalls = "cuda_calls"

// CUDACall is a call of a function of CUDA.
type CUDACall struct{ GPU, UID, PID int }

// CUDACalls returns the calls of a function that have begun since InstallCUDA.
func (d *Driver) CUDACalls(function string) (calls []CUDACall) {
	d.t.Helper()
	text, err := os.ReadFile(filepath.Join(d.Dir, cudaCalls))
	must(d.t, err)
	for line := range strings.Lines(string(text)) {
		var c CUDACall
		if _, err := fmt.Sscanf(line, function+" %d %d %d\n", &c.GPU, &c.UID, &c.PID); err == nil {
			calls = append(calls, c)
		}
	}
	return calls
}
