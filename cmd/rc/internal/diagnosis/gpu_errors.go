package diagnosis

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// This file finds errors in the output of a job that another card can cure. Programs have no code for them.

// cardError is such an error; zero: there is none.
type cardError struct {
	outOfMemory bool
	// neededGiB is the size of the allocation that has failed, rounded down; 0: not reported.
	neededGiB int64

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
	if found := findCardError(q.Log); found.exists() && len(q.Job.Cards) > 0 {
		return Diagnosis{Cause: UnsuitableGPU, gpu: found}
	}
	return Diagnosis{}
}

// cardPatterns match lines in lower case.
type cardPatterns struct {
	outOfMemory, hostMemory, needed, noKernel, ampere, oldDriver, unrelated, builds, capability *regexp.Regexp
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
		// Launchers and other ranks follow an error with RuntimeError or classes of their own, but not with these.
		unrelated:  regexp.MustCompile(`^(\[rank\d+\]: )?(assertion|attribute|filenotfound|import|index|key|modulenotfound|name|permission|type|value|zerodivision)error\b`),
		builds:     regexp.MustCompile(`install supports cuda capabilities(.*)|^- ([0-9.]+) which supports hardware cc|capability supported by this version of pytorch is(.*)|^\s*(\([0-9.]+\) - \([0-9.]+\))\s*$`),
		capability: regexp.MustCompile(`sm_(\d+)|(\d+)\.(\d)`),
	}
})

// findCardError returns the error with which an output ends. One that the program has survived, as in a search
// for the largest batch size, does not count if an unrelated exception follows.
func findCardError(output string) (found cardError) {
	texts := cardTexts()
	var builtFor []int
	for line := range strings.Lines(strings.ToLower(output)) {
		if builds := texts.builds.FindStringSubmatch(line); builds != nil {
			for _, digits := range texts.capability.FindAllStringSubmatch(strings.Join(builds[1:], ""), -1) {
				if number, err := strconv.Atoi(strings.Join(digits[1:], "")); err == nil {
					builtFor = append(builtFor, number)
				}
			}
		}
		switch {
		case texts.oldDriver.MatchString(line):
			found = cardError{oldDriver: true}
		case texts.ampere.MatchString(line):
			found = cardError{needsAmpere: true, oldDriver: found.oldDriver} // Trainer reports that without a GPU, too
		case texts.noKernel.MatchString(line):
			found = cardError{noKernel: true}
		case texts.outOfMemory.MatchString(line) && !texts.hostMemory.MatchString(line):
			found = cardError{outOfMemory: true, neededGiB: found.neededGiB}
			if size := texts.needed.FindStringSubmatch(line); size != nil {
				gib, _ := strconv.ParseFloat(size[1], 64) // 0 if it is no number
				found.neededGiB = int64(min(gib, math.MaxInt32))
			}
		case texts.unrelated.MatchString(line):
			found = cardError{}
		}
	}
	if found.noKernel {
		slices.Sort(builtFor)
		found.builtFor = builtFor
	}
	return found
}
