// Package torchalloc caps PyTorch's GPU memory without losing a job's own allocator options.
//
// PyTorch reads its options from only one of three environment variables, and prefers the two older
// names. Version 2.10 added the cap. Earlier versions ignore the newest name, and fail on a cap in the
// older ones. So Cap moves all options to the newest name, which no version rejects. The older variable
// is set again, to MovedValue, once the job's version of PyTorch is known.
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
	// MovedEnv contains the variable whose options Cap has taken, as NAME=VALUE.
	MovedEnv = "RC_MOVED_ALLOC_CONF"

	capOption = "per_process_memory_fraction:"
)

// The names are in the order in which PyTorch prefers them.
var (
	olderNames = []string{"PYTORCH_CUDA_ALLOC_CONF", "PYTORCH_HIP_ALLOC_CONF"}
	names      = slices.Concat(olderNames, []string{Env})
)

// Cap replaces the allocator variables in env with Env, which limits PyTorch to a fraction of the
// GPU's memory. isOwn reports whether a variable is the job's, as opposed to a default of its host.
// The job's options replace the host's, and its own cap replaces the fraction.
func Cap(env map[string]string, isOwn func(name string) bool, fraction string) {
	delete(env, MovedEnv) // of the job that this one runs inside
	at := slices.IndexFunc(names, isOwn)
	own := at >= 0
	if !own {
		at = slices.IndexFunc(names, func(name string) bool { return env[name] != "" })
	}
	var options []string
	if at >= 0 {
		value := env[names[at]]
		options = strings.FieldsFunc(strings.ReplaceAll(value, " ", ""), func(r rune) bool { return r == ',' })
		if own || names[at] != Env {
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

// Original returns the variable that Cap has replaced, for a job that inherits env. capped is the value
// that Cap gave to Env. ok is false if there is no such variable, or if the job has changed it since.
func Original(env map[string]string, capped string) (name, value string, ok bool) {
	name, value, _ = strings.Cut(env[MovedEnv], "=")
	now, set := env[name]
	return name, value, slices.Contains(names, name) && (!set || now == capped)
}

// MovedName returns the older name that Cap has removed, or "". moved is the value of MovedEnv.
func MovedName(moved string) string {
	if name, _, _ := strings.Cut(moved, "="); slices.Contains(olderNames, name) {
		return name
	}
	return ""
}

// SupportsCap reports whether a version of PyTorch is known to accept the cap.
func SupportsCap(version string) bool {
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return err == nil && slices.Compare([]int{major, minor}, []int{2, 10}) >= 0
}

// MovedValue returns the value of MovedName for a version of PyTorch, which may be unknown. It includes
// the cap only if that version supports it. capped is the value of Env.
func MovedValue(moved, capped, version string) string {
	if SupportsCap(version) {
		return capped
	}
	_, value, _ := strings.Cut(moved, "=")
	return value
}

// Installed returns the version of the first PyTorch that is installed under the same prefix as one of
// binDirs, such as venv/bin. It returns "" if there is none.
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
