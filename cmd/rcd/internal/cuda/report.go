package cuda

// Command is the first argument with which a program must call Main. The second one is a Target as JSON.
const Command = "cuda-check"

// Library is the file that programs load to use CUDA.
const Library = "libcuda.so.1"

// reportFD is the descriptor to which the child writes a Report before each call, and one at its end.
// Libraries may print to stdout.
const reportFD = 3

// Target is the GPU that CUDA must show, as the only one.
type Target struct {
	UUID   string // as NVML reports it
	Parent string // the UUID of the whole GPU, for a MIG instance
	// SkipExclusive: create no context in exclusive mode, where it would make other programs fail.
	SkipExclusive bool
}

// Result is how a trial has ended.
type Result string

// The results.
const (
	Passed     Result = "passed"
	Exclusive  Result = "exclusive"  // see Target.SkipExclusive
	Prohibited Result = "prohibited" // the compute mode allows no program
	NoLibrary  Result = "no library" // it cannot be loaded, or lacks a function
	WrongGPU   Result = "wrong GPU"  // the count or the UUID differs
	Failed     Result = "failed"     // a call has returned an error
	Crashed    Result = "crashed"
	Hung       Result = "hung"
	NotRun     Result = "not run" // nothing is known about CUDA
)

// Report describes the end of a trial.
type Report struct {
	Result Result // "" while the child runs
	Call   string // the last function that was called
	Code   Code   // for Failed
	Text   string // what happened, unless Passed or Exclusive
}

// Code is a CUresult of cuda.h.
type Code int

// The codes whose cause is known. Their names follow those after CUDA_ERROR_.
const (
	OutOfMemory                Code = 2
	NotInitialized             Code = 3
	StubLibrary                Code = 34
	DeviceUnavailable          Code = 46
	NoDevice                   Code = 100
	DeviceNotLicensed          Code = 102
	OperatingSystem            Code = 304
	SystemNotReady             Code = 802
	SystemDriverMismatch       Code = 803
	CompatNotSupportedOnDevice Code = 804
	MPSConnectionFailed        Code = 805
	Unknown                    Code = 999
)
