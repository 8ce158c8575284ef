package config

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"rcd/agent/probe"
	"rcd/agent/spool"
	"rcd/internal/text/yamlconf"
)

// interpret replaces the values whose meaning is clear by their usual form, and adds a notice to d for
// those that probably do not mean what their author wanted. It refuses nothing, because an agent must
// start after an upgrade.
func (f *fileConfig) interpret(d *yamlconf.Document) {
	f.GPUIDs = GPUIDs(strings.ToLower(string(f.GPUIDs)))
	for number, meaning := range f.XIDs {
		f.XIDs[number] = probe.Meaning(strings.ToLower(string(meaning)))
	}
	f.Metrics = d.ListenAddress("metrics", f.Metrics)
	f.interpretPaths(d)
	f.interpretNumbers(d)
	f.interpretDevices(d)
	for _, k := range []struct{ key, why string }{
		{"controller_url", "use controllers"},
		{"heartbeat_interval", "the protocol defines the interval"},
		{"poll_wait", "the agent does not poll"},
	} {
		if d.Has(k.key) {
			d.Noticef(d.Line(k.key), "%s has no effect; %s", k.key, k.why)
		}
	}
}

func (f *fileConfig) interpretPaths(d *yamlconf.Document) {
	interpret := func(key string, path *string) {
		d.CheckPath(key, *path)
		home, meant := expandHome(*path)
		switch {
		case !meant:
		case home != *path:
			*path = home
		default:
			abs, _ := filepath.Abs(*path) // if it fails, so does Load
			d.Noticef(d.Line(key), "%s is %s, not in a home directory; write an absolute path", key, abs)
		}
	}
	interpret("data_dir", &f.DataDir)
	interpret("sheet_dir", &f.SheetDir)
	interpret("probe_dir", &f.Probes.Dir)
	interpret("verify_dir", &f.Verify.Dir)
	for i := range f.Devices {
		interpret(fmt.Sprintf("devices[%d].on_acquire", i), &f.Devices[i].Hooks.OnAcquire)
		interpret(fmt.Sprintf("devices[%d].on_release", i), &f.Devices[i].Hooks.OnRelease)
	}
}

// expandHome replaces ~ or ~USER at the start of a path, and reports whether there is one. The path stays
// if the home directory is unknown, or if it exists as written: released versions stored data there.
func expandHome(path string) (_ string, tilde bool) {
	first, rest, _ := strings.Cut(path, "/")
	name, tilde := strings.CutPrefix(first, "~")
	if !tilde {
		return path, false
	}
	if _, err := os.Lstat(path); err == nil {
		return path, true
	}
	home, find := "", user.Current // a service often has no HOME
	if name == "" {
		home = os.Getenv("HOME")
	} else {
		find = func() (*user.User, error) { return user.Lookup(name) }
	}
	if home == "" {
		u, err := find()
		if err != nil {
			return path, true
		}
		home = u.HomeDir
	}
	return filepath.Join(home, rest), true
}

// unsetNotice adds a notice if a key has a value that setDefault replaces.
func unsetNotice[T int | int64 | time.Duration](d *yamlconf.Document, key string, value, otherwise T) {
	if value <= 0 && d.Has(key) {
		d.Noticef(d.Line(key), "%s is %v, so the default %v applies; write a value above 0, or remove the key", key, value, otherwise)
	}
}

// limitNotice is unsetNotice for a time limit, for which 0 is the documented way to select the default.
func limitNotice(d *yamlconf.Document, key string, value, otherwise time.Duration) {
	if value < 0 {
		unsetNotice(d, key, value, otherwise)
	}
}

func (f *fileConfig) interpretNumbers(d *yamlconf.Document) {
	limitNotice(d, "kill_grace", f.KillGrace, defaultKillGrace)
	limitNotice(d, "image_timeout", f.ImageTimeout, defaultImageTimeout)
	unsetNotice(d, "keep_jobs", f.KeepJobs, defaultKeepJobs)
	unsetNotice(d, "keep_bytes", f.KeepBytes, defaultKeepBytes)
	if f.KeepDirectories <= 0 && d.Has("keep_directories") {
		d.Noticef(d.Line("keep_directories"), "keep_directories is %v, so unfetched results stay and other files expire as usual; remove the key", f.KeepDirectories)
	}
	unsetNotice(d, "probe_interval", f.Probes.Interval, defaultProbeInterval)
	limitNotice(d, "probe_timeout", f.Probes.Timeout, defaultProbeTimeout)
	limitNotice(d, "verify_timeout", f.Verify.Timeout, defaultVerifyTimeout)
	limitNotice(d, "verify_pass_budget", f.Verify.Budget, defaultVerifyBudget)
	limitNotice(d, "hooks.timeout", f.Hooks.Timeout, defaultHookTimeout)
	unsetNotice(d, "hooks.release_linger", f.Hooks.ReleaseLinger, defaultLinger)
	unsetNotice(d, "spool_bound", f.SpoolBound, spool.DefaultBound)
	if f.SpoolBound = max(0, f.SpoolBound); f.SpoolBound > 0 && f.SpoolBound < spool.MinBound {
		d.Noticef(d.Line("spool_bound"), "spool_bound is %d bytes, so the minimum %dK applies; write a size with a unit, such as 1G", f.SpoolBound, spool.MinBound>>10)
		f.SpoolBound = spool.MinBound
	}
}

var (
	// notAName matches words for a choice of GPUs, and patterns such as gpu[0-3] or 0-7.
	notAName = regexp.MustCompile(`(?i)^(all|any|auto|automatic|detect|gpus|none|yes|no|true|false|[0-9]+-[0-9]+|.*[*?\[{;].*|.*\.\..*)$`)
	count    = regexp.MustCompile(`^[0-9]+$`)
)

func (f *fileConfig) interpretDevices(d *yamlconf.Document) {
	for i := range f.Devices {
		device, key := &f.Devices[i], "devices"
		if d.IsList(key) {
			key = fmt.Sprintf("devices[%d]", i)
		}
		device.Kind = strings.ToLower(device.Kind)
		// A device can have such a name on purpose, and auto would not start on a host without GPUs.
		doubtful := notAName.MatchString(device.Name)
		if !doubtful && !d.IsList("devices") {
			doubtful = count.MatchString(device.Name)
		}
		if doubtful && device.Name != autoDevices && !d.Has(key+".name") {
			d.Noticef(d.Line(key), "this is one device with the name %q; write devices: auto for every GPU, or {name: %[1]q} to keep it", device.Name)
		}
		if device.MaxRuntime < 0 {
			d.Noticef(d.Line(key+".max_runtime"), "max_runtime is %v, so device %q has no limit; write a value above 0, or remove the key", device.MaxRuntime, device.Name)
		}
		applied := device.device(f.Hooks).Hooks
		limitNotice(d, key+".timeout", device.Hooks.Timeout, applied.Timeout)
		unsetNotice(d, key+".release_linger", device.Hooks.Linger, applied.Linger)
	}
}
