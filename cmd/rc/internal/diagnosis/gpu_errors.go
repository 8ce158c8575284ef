package diagnosis

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"rcd/model"
	"rcd/wire"
	"rcd/wire/errorlog"
)

// This file finds errors in the output of a job that another card can cure. Programs have no code for them.

// cardError is such an error; zero: there is none.
type cardError struct {
	outOfMemory bool
	// neededGiB is the size of the allocation that has failed, rounded down; 0: not reported.
	neededGiB int64
	// statesVRAM: the job has --vram, which the advice must raise.
	statesVRAM bool

	noKernel bool
	// builtFor are the compute capabilities for which the program has kernels, as in sm_75, in ascending order.
	// PyTorch reports them.
	builtFor []int

	// needsAmpere: the program uses FlashAttention or bfloat16.
	needsAmpere bool
	oldDriver   bool
}

func (e cardError) exists() bool { return e.outOfMemory || e.noKernel || e.needsAmpere || e.oldDriver }

// unsuitableGPU finds an error that another GPU may cure.
func (q *inquiry) unsuitableGPU() Diagnosis {
	found, texts := findCardError(q.errors), cardTexts()
	// PyTorch only warns about an old driver. The program fails later, when it requires a GPU.
	lacksGPU := found.needsAmpere || slices.ContainsFunc(q.errors, func(line string) bool { return texts.noGPU.MatchString(strings.ToLower(line)) })
	if lacksGPU && texts.oldDriver.MatchString(strings.ToLower(q.Log)) {
		found.oldDriver = true
	}
	if outgrewPart(q.Job) {
		found = cardError{outOfMemory: true, neededGiB: int64(q.Job.Used.PeakGPUBytes >> 30)}
	}
	if found.noKernel {
		found.builtFor = supportedCapabilities(q.Log)
	}
	if !found.exists() || len(q.Job.Cards) == 0 {
		return Diagnosis{}
	}
	found.statesVRAM = q.Job.VRAMBytes != 0
	return Diagnosis{Cause: UnsuitableGPU, gpu: found}
}

// outgrewPart reports whether a job was killed for exceeding its part of a GPU. The end code is the
// same as for host memory, so the job's peak GPU memory decides.
func outgrewPart(j *wire.Job) bool {
	if j.Code != model.EndOutOfMemory.String() || len(j.Cards) == 0 || j.Used == nil {
		return false
	}
	return j.Cards[0].Part && j.Used.PeakGPUBytes > uint64(j.Cards[0].MemoryGiB)<<30
}

// cardPatterns match lines in lower case.
type cardPatterns struct {
	outOfMemory, hostMemory, needed, noKernel, ampere, oldDriver, noGPU, builds, capability *regexp.Regexp
}

var cardTexts = sync.OnceValue(func() cardPatterns {
	return cardPatterns{
		outOfMemory: regexp.MustCompile(strings.Join([]string{
			`\b(cuda|hip)(malloc\w*)?\b[^/]{0,40}\bout of memory`,                           // PyTorch, and cudaGetErrorString
			`cuda_error_out_of_memory|cudaerrormemoryallocation|cublas_status_alloc_failed`, // names of the codes
			`cupy\.cuda\.memory\.outofmemoryerror`,
			`resource_exhausted: out of memory while trying to allocate`,                                                        // JAX; on a CPU, it has other words
			`resource_exhausted: failed to allocate request for .* on device ordinal`,                                           // also JAX
			`oom when allocating tensor.* by allocator gpu_\d`,                                                                  // TensorFlow
			`no available memory for the cache blocks|larger than the available kv cache|tokens that can be stored in kv cache`, // vLLM
		}, "|")),
		hostMemory: regexp.MustCompile(`pinned|host memory|on host|cudahostalloc|cudamallochost`),
		needed:     regexp.MustCompile(`to allocate (?:request for )?([0-9.]+) ?gib`),
		noKernel:   regexp.MustCompile(`no kernel image is available|cuda_error_no_binary_for_gpu|cudaerrornokernelimagefordevice`),
		ampere:     regexp.MustCompile(`only supports ampere|bfloat16 is only supported on gpus|device does not support bfloat16|setup doesn't support bf16|requires \.target sm_80`),
		oldDriver:  regexp.MustCompile(`driver on your system is too old|cuda driver version is insufficient|cuda_?error_?insufficient_?driver`),
		noGPU:      regexp.MustCompile(`\b(cuda|gpus?)\b.*\b(available|found|required|is_available)\b|\b(no|requires?|needs?)\b.*\b(cuda|gpus?)\b`),
		builds:     regexp.MustCompile(`install supports cuda capabilities(.*)|^- ([0-9.]+) which supports hardware cc|capability supported by this version of pytorch is(.*)|^\s*(\([0-9.]+\) - \([0-9.]+\))\s*$`),
		capability: regexp.MustCompile(`sm_(\d+)|(\d+)\.(\d)`),
	}
})

// findCardError returns the GPU error in the lines of a fatal error.
func findCardError(lines []string) (found cardError) {
	texts := cardTexts()
	for _, line := range lines {
		line = strings.ToLower(line)
		switch {
		case texts.oldDriver.MatchString(line):
			found = cardError{oldDriver: true}
		case texts.ampere.MatchString(line):
			found = cardError{needsAmpere: true}
		case texts.noKernel.MatchString(line):
			found = cardError{noKernel: true}
		case texts.outOfMemory.MatchString(line) && !texts.hostMemory.MatchString(line):
			found = cardError{outOfMemory: true, neededGiB: found.neededGiB}
			if size := texts.needed.FindStringSubmatch(line); size != nil {
				gib, _ := strconv.ParseFloat(size[1], 64) // 0 if it is no number
				found.neededGiB = int64(min(gib, math.MaxInt32))
			}
		}
	}
	return found
}

// supportedCapabilities returns the compute capabilities that PyTorch lists in a warning at startup,
// in ascending order.
func supportedCapabilities(log string) (all []int) {
	texts := cardTexts()
	for _, line := range errorlog.PlainLines(strings.ToLower(log)) {
		builds := texts.builds.FindStringSubmatch(line)
		if builds == nil {
			continue
		}
		for _, digits := range texts.capability.FindAllStringSubmatch(strings.Join(builds[1:], ""), -1) {
			if number, err := strconv.Atoi(strings.Join(digits[1:], "")); err == nil {
				all = append(all, number)
			}
		}
	}
	slices.Sort(all)
	return all
}
