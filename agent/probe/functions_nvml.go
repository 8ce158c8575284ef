//go:build cgo && linux

package probe

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/NVIDIA/go-nvml/pkg/dl"
	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

const libraryName = "libnvidia-ml.so.1"

var errNoLibrary = fmt.Errorf("%w: %s is not installed; install the driver, or add its directory to LD_LIBRARY_PATH", ErrNotInstalled, libraryName)

// required are the functions without which no GPU can be listed.
var required = []string{"nvmlInit", "nvmlDeviceGetCount", "nvmlDeviceGetHandleByIndex", "nvmlDeviceGetUUID"}

// suffixes are the versions that go-nvml calls instead of a function, if the library has them.
var suffixes = map[string][]string{
	"nvmlInit":                                {"_v2"},
	"nvmlDeviceGetCount":                      {"_v2"},
	"nvmlDeviceGetHandleByIndex":              {"_v2"},
	"nvmlDeviceGetPciInfo":                    {"_v2", "_v3"},
	"nvmlDeviceGetNvLinkRemotePciInfo":        {"_v2"},
	"nvmlEventSetWait":                        {"_v2"},
	"nvmlDeviceGetComputeRunningProcesses":    {"_v2", "_v3"},
	"nvmlDeviceGetGraphicsRunningProcesses":   {"_v2", "_v3"},
	"nvmlDeviceGetMPSComputeRunningProcesses": {"_v2", "_v3"},
}

// functions knows which functions the library has. go-nvml leaves their lookup to the dynamic linker,
// which ends the process at the first call of a missing one. So each call of a function that is not
// required must follow a call of NVML.has.
type functions struct {
	mu      sync.Mutex // guards what follows
	library *dl.DynamicLibrary
	found   map[string]bool
}

// load loads the library for the life of the process. The error wraps ErrNotInstalled.
func (f *functions) load() error {
	if err := f.dlopen(); err != nil {
		return err
	}
	for _, name := range required {
		if !f.has(name) {
			return fmt.Errorf("%w: %s lacks the function %s; install a current driver", ErrNotInstalled, libraryName, name)
		}
	}
	return nil
}

func (f *functions) dlopen() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.library != nil {
		return nil
	}
	library := dl.New(libraryName, dl.RTLD_LAZY|dl.RTLD_GLOBAL)
	if err := library.Open(); err != nil {
		// The text of dlerror tells a missing file from one that cannot be loaded.
		cause := Text(strings.TrimPrefix(err.Error(), libraryName+": "))
		if HasWSLDriverDir() {
			return fmt.Errorf("%w: %s is not installed; %s (%s)", ErrNotInstalled, libraryName, WSLLibraryAdvice, cause)
		}
		return fmt.Errorf("%w (%s)", errNoLibrary, cause)
	}
	f.library, f.found = library, map[string]bool{}
	return nil
}

func (f *functions) has(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	found, known := f.found[name]
	if !known {
		exists := func(suffix string) bool { return f.library.Lookup(name+suffix) == nil }
		found = exists("") || slices.ContainsFunc(suffixes[name], exists)
		f.found[name] = found
	}
	return found
}

// has reports whether the library, which must be loaded, has all these functions.
func (n *NVML) has(names ...string) bool {
	return n.functions == nil || !slices.ContainsFunc(names, func(name string) bool { return !n.functions.has(name) })
}

// query calls get, which calls the function name, if the library has that function.
func query[T any](n *NVML, name string, get func() (T, nvml.Return)) (value T, ret nvml.Return) {
	if !n.has(name) {
		return value, nvml.ERROR_FUNCTION_NOT_FOUND
	}
	return get()
}

// query2 is query for two values.
func query2[T any](n *NVML, name string, get func() (T, T, nvml.Return)) (first, second T, ret nvml.Return) {
	if !n.has(name) {
		return first, second, nvml.ERROR_FUNCTION_NOT_FOUND
	}
	return get()
}

// reading is a series of optional queries about one GPU.
type reading struct {
	lost nvml.Return // the first result that means that the GPU does not work
}

// succeeded reports whether a query has succeeded. Most failures only mean that the GPU does not
// support it.
func (r *reading) succeeded(ret nvml.Return) bool {
	if r.lost == nvml.SUCCESS && fieldMeansLost(ret) {
		r.lost = ret
	}
	return ret == nvml.SUCCESS
}

// set stores a fact if its query has succeeded.
func (r *reading) set(facts Facts, key, value string, ret nvml.Return) {
	if r.succeeded(ret) {
		facts[key] = value
	}
}
