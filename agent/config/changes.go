package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Change is one key that differs between two configurations.
type Change struct {
	Key      string // as in the file
	From, To string // readable values; both "" for a secret
	Restart  bool   // requires a restart of the agent
}

// live are the keys that need no restart of the agent.
var live = []string{
	"spool_bound", "kill_grace", "image_timeout", "keep_jobs", "keep_bytes", "sheet_dir", "probe_dir", "probe_timeout",
	"verify_dir", "verify_timeout", "verify_pass_budget", "verify_gpu", "xid", "gpu_ids", "keep_directories", "container_options",
}

// WithLive returns now with the keys of next that need no restart of the agent.
func WithLive(now, next Config) Config {
	now.SpoolBound, now.KillGrace, now.KeepJobs, now.KeepBytes = next.SpoolBound, next.KillGrace, next.KeepJobs, next.KeepBytes
	now.ImageTimeout, now.GPUIDs = next.ImageTimeout, next.GPUIDs
	now.KeepDirectories, now.ContainerOptions = next.KeepDirectories, next.ContainerOptions
	now.Env = next.Env
	now.Probes.Dir, now.Probes.Timeout = next.Probes.Dir, next.Probes.Timeout
	now.SheetDir, now.Verify, now.NoVerifyGPU, now.XIDs, now.Notices = next.SheetDir, next.Verify, next.NoVerifyGPU, next.XIDs, next.Notices
	return now
}

// Changes returns the keys that differ between two configurations.
func Changes(now, next Config) []Change {
	var out []Change
	add := func(key string, from, to any) {
		switch {
		case reflect.DeepEqual(from, to):
		case key == "env":
			out = append(out, envChanges(now.Env, next.Env)...)
		case key == "token":
			out = append(out, Change{Key: key, Restart: true})
		default:
			out = append(out, Change{Key: key, From: fmt.Sprint(from), To: fmt.Sprint(to), Restart: !slices.Contains(live, key)})
		}
	}
	compare("", reflect.ValueOf(now), reflect.ValueOf(next), add)
	add("verify_gpu", !now.NoVerifyGPU, !next.NoVerifyGPU)
	add("device_filter", !now.NoDeviceFilter, !next.NoDeviceFilter)
	add("cpu_slots", now.slotsText(), next.slotsText())
	add("devices (auto)", now.Auto, next.Auto)
	for _, d := range next.Devices {
		key := "devices." + d.Name
		was := find(now.Devices, d.Name)
		if was == nil {
			add(key, "none", "declared")
			continue
		}
		compare(key+".", reflect.ValueOf(*was), reflect.ValueOf(d), add)
		add(key+".simulated", was.Simulated, d.Simulated)
		add(key+".uuid or pci", was.Bind, d.Bind)
	}
	for _, d := range now.Devices {
		// With auto, the agent has found devices that are not in the file.
		switch {
		case find(next.Devices, d.Name) != nil:
		case !now.Auto:
			add("devices."+d.Name, "declared", "none")
		default:
			add("devices."+d.Name+".parts", d.Parts, 0)
		}
	}
	return out
}

// Values returns the keys that have a value, with the value in To. That of a secret is "".
func Values(c Config) []Change {
	var none Config
	for _, d := range c.Devices {
		none.Devices = append(none.Devices, Device{Name: d.Name})
	}
	return Changes(none, c)
}

// compare calls add for each field of a struct that is a key of the file.
func compare(prefix string, now, next reflect.Value, add func(key string, from, to any)) {
	for i := range now.NumField() {
		key, inline, _ := strings.Cut(now.Type().Field(i).Tag.Get("yaml"), ",")
		switch {
		case inline != "":
			compare(prefix, now.Field(i), next.Field(i), add)
		case key != "-":
			add(prefix+key, now.Field(i).Interface(), next.Field(i).Interface())
		}
	}
}

func find(devices []Device, name string) *Device {
	i := slices.IndexFunc(devices, func(d Device) bool { return d.Name == name })
	if i < 0 {
		return nil
	}
	return &devices[i]
}
