// Package torchalloc caps PyTorch's GPU memory without losing a job's own allocator options.
//
// PyTorch reads its options from only one of three environment variables, and prefers the two older
// names. Version 2.10 added the cap. Earlier versions ignore the newest name, and fail on a cap in the
// older ones. So Cap moves all options to the newest name, and Restore brings back the older variable
// once the job is known to have an earlier version.
package torchalloc

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// Env is the variable that contains the cap.
	Env = "PYTORCH_ALLOC_CONF"
	// MovedEnv contains the older variable that Cap has removed, as NAME=VALUE.
	MovedEnv = "RC_MOVED_ALLOC_CONF"

	capOption = "per_process_memory_fraction:"
)

// olderNames are in the order in which PyTorch prefers them.
var olderNames = []string{"PYTORCH_CUDA_ALLOC_CONF", "PYTORCH_HIP_ALLOC_CONF"}

// Cap replaces the allocator variables in env with Env, which limits PyTorch to a fraction of the
// GPU's memory. isOwn reports whether a variable is the job's, as opposed to a default of its host.
// The job's options replace the host's, and its own cap replaces the fraction.
func Cap(env map[string]string, isOwn func(name string) bool, fraction string) {
	names := slices.Concat(olderNames, []string{Env})
	at := slices.IndexFunc(names, isOwn)
	own := at >= 0
	if !own {
		at = slices.IndexFunc(names, func(name string) bool { return env[name] != "" })
	}
	var options []string
	if at >= 0 {
		value := env[names[at]]
		options = strings.FieldsFunc(strings.ReplaceAll(value, " ", ""), func(r rune) bool { return r == ',' })
		if names[at] != Env {
			env[MovedEnv] = names[at] + "=" + value
		}
	}
	isCap := func(option string) bool { return strings.HasPrefix(option, capOption) }
	if !own || !slices.ContainsFunc(options, isCap) {
		options = append(slices.DeleteFunc(options, isCap), capOption+fraction)
	}
	for _, name := range olderNames {
		delete(env, name)
	}
	env[Env] = strings.Join(options, ",")
}

// Restore returns the variable that Cap has removed, if the job's version of PyTorch requires it. moved
// is the value of MovedEnv. version is called only if that is set, and returns "" if it is not known.
func Restore(moved string, version func() string) (name, value string, ok bool) {
	name, value, _ = strings.Cut(moved, "=")
	if !slices.Contains(olderNames, name) {
		return "", "", false
	}
	var major, minor int
	_, err := fmt.Sscanf(version(), "%d.%d", &major, &minor)
	return name, value, err == nil && slices.Compare([]int{major, minor}, []int{2, 10}) < 0
}

// Installed returns the version of the first PyTorch that is installed beside one of the directories
// of programs, such as venv/bin. It returns "" if there is none.
func Installed(binDirs ...string) string {
	for _, dir := range binDirs {
		// A directory whose name is an invalid pattern has no match.
		found, _ := filepath.Glob(filepath.Join(dir, "../lib/python3*/*-packages/torch-[0-9]*-info"))
		if len(found) > 0 {
			return strings.TrimPrefix(strings.TrimSuffix(filepath.Base(found[0]), filepath.Ext(found[0])), "torch-")
		}
	}
	return ""
}
