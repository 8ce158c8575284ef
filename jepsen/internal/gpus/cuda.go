package gpus

import (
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
