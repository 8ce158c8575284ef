package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/agent/state"
	"rcd/internal/text/typed"
	"rcd/internal/text/yamlconf"
)

// autoDevices is the entry in the device list for every GPU of the host.
const autoDevices = "auto"

const (
	maxAddress = 253 // length of a DNS name

	// Limits of the lease table.
	maxDeviceName  = 256
	longestRuntime = 10 * 365 * 24 * time.Hour
)

// fileConfig is the content of the file.
type fileConfig struct {
	Config       `yaml:",inline"`
	Devices      fileDevices `yaml:"devices"`
	Slots        *int        `yaml:"cpu_slots"`
	VerifyGPU    *bool       `yaml:"verify_gpu"`
	DeviceFilter *bool       `yaml:"device_filter"`
	Hooks        fileHooks   `yaml:"hooks"`

	ControllerURL     any `yaml:"controller_url"`
	HeartbeatInterval any `yaml:"heartbeat_interval"`
	PollWait          any `yaml:"poll_wait"`
}

// Keys returns all keys of the file, including those of devices.
func Keys() []string { return yamlconf.KeysOf(fileConfig{}) }

// fileHooks are the defaults of all devices.
type fileHooks struct {
	Timeout       time.Duration `yaml:"timeout"`
	ReleaseLinger time.Duration `yaml:"release_linger"`
}

// fileDevices is a list, or the text auto.
type fileDevices []fileDevice

// UnmarshalYAML also accepts a text instead of a list.
func (d *fileDevices) UnmarshalYAML(unmarshal func(any) error) error {
	var word string
	if unmarshal(&word) == nil {
		*d = fileDevices{{Device: Device{Name: word}}}
		return nil
	}
	return unmarshal((*[]fileDevice)(d))
}

// fileDevice is a name or an object.
type fileDevice struct {
	Device `yaml:",inline"`
	Kind   string `yaml:"kind"`
	UUID   string `yaml:"uuid"`
	PCI    string `yaml:"pci"`
}

// UnmarshalYAML also accepts a name instead of an object.
func (d *fileDevice) UnmarshalYAML(unmarshal func(any) error) error {
	if unmarshal(&d.Name) == nil {
		return nil
	}
	type object fileDevice
	return unmarshal((*object)(d))
}

// kindSimulated is the kind of a device without hardware.
const kindSimulated = "simulated"

func (f *fileConfig) config(d *yamlconf.Document) (Config, error) {
	f.interpret(d)
	f.noticeRacks(d)
	f.noticeEnv(d)
	if err := f.check(); err != nil {
		return Config{}, err
	}
	c := f.Config
	c.RequireManualClear = c.RequireManualClear || manualClearAsked()
	c.NoVerifyGPU = f.VerifyGPU != nil && !*f.VerifyGPU
	c.NoDeviceFilter = f.DeviceFilter != nil && !*f.DeviceFilter
	setDefault(&c.KillGrace, defaultKillGrace)
	setDefault(&c.ImageTimeout, defaultImageTimeout)
	setDefault(&c.KeepJobs, defaultKeepJobs)
	setDefault(&c.KeepBytes, defaultKeepBytes)
	c.KeepDirectories = max(c.KeepDirectories, 0)
	setDefault(&c.Probes.Interval, defaultProbeInterval)
	setDefault(&c.Probes.Timeout, defaultProbeTimeout)
	setDefault(&c.Verify.Timeout, defaultVerifyTimeout)
	setDefault(&c.Verify.Budget, defaultVerifyBudget)
	for dir, otherwise := range map[*string]string{
		&c.DataDir: DefaultDataDir, &c.SheetDir: defaultSheetDir, &c.Probes.Dir: defaultProbeDir, &c.Verify.Dir: defaultVerifyDir,
	} {
		abs, err := filepath.Abs(cmp.Or(*dir, otherwise))
		if err != nil {
			return Config{}, err
		}
		*dir = abs
	}
	var unusable error
	// Every command of the agent reads this directory next, and would hang without a message.
	if err := proc.Respond("data_dir "+c.DataDir, script.FileTimeout, nil, func() error {
		_, unusable = os.Stat(filepath.Join(c.DataDir, state.HostFile))
		return nil
	}); err != nil {
		return Config{}, fmt.Errorf("%w; repair the file system, or change data_dir", err)
	}
	if errors.Is(unusable, syscall.ENOTDIR) {
		return Config{}, keyError{"data_dir", fmt.Errorf("data_dir %s or one of its parents is a file; use a directory", c.DataDir)}
	}
	// Leases and jobs belong to the stored name.
	if stored := d.Number("host"); stored != "" && stored != c.Host && stored == state.HostName(c.DataDir) {
		d.Noticef(d.Line("host"), "the host keeps its name %q; to rename it, write host: %q while no job runs", stored, c.Host)
		c.Host = stored
	}
	stored, err := loadCredentials(c.DataDir)
	if err == nil {
		err = c.setCredentials(stored)
	}
	if err != nil {
		return Config{}, err
	}
	if c.Host == "" {
		// The hostname may change, but the leases and jobs belong to the old one.
		c.Host = cmp.Or(state.HostName(c.DataDir), stored.Host)
	}
	if c.Host == "" {
		name, err := os.Hostname()
		if err != nil {
			return Config{}, fmt.Errorf("host is not set and the hostname could not be read: %w", err)
		}
		c.Host = name
	}
	for i, listed := range f.Devices {
		if listed.Name == autoDevices {
			c.Auto = true
			continue
		}
		if !d.Has(fmt.Sprintf("devices[%d].max_runtime", i)) { // with 0, the device has no limit
			listed.MaxRuntime = c.MaxRuntime
		}
		c.Devices = append(c.Devices, listed.device(f.Hooks))
	}
	c.Notices = d.Notices
	if err := c.setSlots(f.Slots); err != nil {
		return Config{}, keyError{"cpu_slots", err}
	}
	return c, nil
}

func (d fileDevice) device(hooks fileHooks) Device {
	setDefault(&hooks.Timeout, defaultHookTimeout)
	setDefault(&hooks.ReleaseLinger, defaultLinger)
	device := d.Device
	device.MaxRuntime, device.Simulated, device.Bind = max(0, d.MaxRuntime), d.Kind == kindSimulated, cmp.Or(d.UUID, d.PCI)
	setDefault(&device.Hooks.Timeout, hooks.Timeout)
	setDefault(&device.Hooks.Linger, hooks.ReleaseLinger)
	return device
}

// setDefault treats zero and negative values as not set, like the ancestor.
func setDefault[T int | int64 | time.Duration](value *T, otherwise T) {
	if *value <= 0 {
		*value = otherwise
	}
}

// keyError is an error in the value of a key.
type keyError struct {
	key string // its path in the file, such as devices[1].kind
	error
}

func (f *fileConfig) check() error {
	at := func(key, format string, args ...any) error { return keyError{key, fmt.Errorf(format, args...)} }
	if len(f.Controllers) == 0 && f.ControllerURL != nil {
		return at("controller_url", "controller_url is not supported: list the --listen addresses of the controllers with controllers: [HOST:PORT, …]")
	}
	for i, addr := range f.Controllers {
		if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" {
			return at(fmt.Sprintf("controllers[%d]", i), "controller %q is not HOST:PORT", addr)
		}
	}
	if strings.ContainsAny(f.Host, ": \t\n/") {
		return at("host", "host %q: the name must contain no colon, slash or space", f.Host)
	}
	if _, _, err := net.SplitHostPort(f.Address); err == nil || strings.ContainsAny(f.Address, " \t\n/[]") || len(f.Address) > maxAddress {
		return at("address", "address %.40q is not a host name or an IP address without a port", f.Address)
	}
	if _, port, err := net.SplitHostPort(f.Metrics); f.Metrics != "" && (err != nil || port == "") {
		return at("metrics", "metrics %.40q is not HOST:PORT or :PORT", f.Metrics)
	}
	for number, meaning := range f.XIDs {
		if meaning != probe.MeansDevice && meaning != probe.MeansJob && meaning != probe.MeansIgnore {
			return at(fmt.Sprintf("xid.%d", number), "xid %d: unknown meaning %q; use %s, %s or %s", number, meaning, probe.MeansDevice, probe.MeansJob, probe.MeansIgnore)
		}
	}
	if !slices.Contains([]string{"", "text", "json"}, strings.ToLower(f.LogFormat)) {
		return at("log_format", "log_format: unknown value %.40q; use text or json", f.LogFormat)
	}
	if f.GPUIDs != "" && f.GPUIDs != GPUNumbers && f.GPUIDs != GPUUUIDs {
		return at("gpu_ids", "gpu_ids: unknown value %.40q; use %s or %s", f.GPUIDs, GPUNumbers, GPUUUIDs)
	}
	for i, option := range f.ContainerOptions {
		key := fmt.Sprintf("container_options[%d]", i)
		switch name, _, _ := strings.Cut(option, "="); {
		case !strings.HasPrefix(name, "--") || name == "--" || strings.ContainsAny(name, " \t"): // the engine would use it as the image
			return at(key, "container_options: %.40q is not an option; write each as --NAME or --NAME=VALUE", option)
		case slices.Contains([]string{"--name", "--rm", "--restart"}, name):
			return at(key, "container_options: with %s, the agent could not supervise containers; remove it", name)
		}
	}
	if err := cmp.Or(f.checkLabels(), f.checkEnv()); err != nil {
		return err
	}
	if len(f.Devices) == 0 && (f.Slots == nil || *f.Slots == 0) {
		return errors.New("no devices: list at least one under devices, or set devices: auto to use every GPU of the host; on a host without GPUs, set cpu_slots")
	}
	if limit := f.SlotMaxRuntime; limit != 0 && (limit < time.Second || limit > longestRuntime) {
		return at("cpu_slot_max_runtime", "cpu_slot_max_runtime is %v; use 1s to 3650d, or remove the key to have no limit", limit)
	}
	if limit := f.MaxRuntime; limit != 0 && (limit < time.Second || limit > longestRuntime) {
		return at("max_runtime", "max_runtime is %v; use 1s to 3650d, or remove the key to have no limit", limit)
	}
	if len(f.Devices) > MaxDevices {
		return at("devices", "%d devices; a host can have at most %d", len(f.Devices), MaxDevices)
	}
	seen := map[string]bool{}
	for i, d := range f.Devices {
		err := cmp.Or(d.check(), f.checkParts(d))
		if seen[d.Name] {
			err = fmt.Errorf("device %q is listed twice", d.Name)
		}
		if err != nil {
			return keyError{fmt.Sprintf("devices[%d]", i), err}
		}
		seen[d.Name] = true
	}
	return nil
}

func (d *fileDevice) check() error {
	blank := func(hook string) bool { return hook != "" && strings.TrimSpace(hook) == "" }
	switch {
	case d.Name == "":
		return errors.New("a device has no name")
	case strings.ContainsAny(d.Name, ": \t\n/,"):
		return fmt.Errorf("device %q: the name must contain no colon, comma, slash or space", d.Name)
	case len(d.Name) > maxDeviceName:
		return fmt.Errorf("device %.40q…: the name is longer than %d bytes", d.Name, maxDeviceName)
	case d.Name == autoDevices && !reflect.DeepEqual(*d, fileDevice{Device: Device{Name: autoDevices}}):
		return errors.New("the auto entry cannot have other keys; list a device by its name to set them, or set max_runtime, labels and run_as for the host")
	case d.Kind != "" && d.Kind != kindSimulated:
		return fmt.Errorf("device %q: unknown kind %q; use %s or remove the key", d.Name, d.Kind, kindSimulated)
	case d.Kind == kindSimulated && d.UUID+d.PCI != "":
		return fmt.Errorf("device %q: a simulated device cannot have uuid or pci", d.Name)
	case d.UUID != "" && d.PCI != "":
		return fmt.Errorf("device %q: uuid and pci cannot be combined; remove one", d.Name)
	case d.MaxRuntime > 0 && d.MaxRuntime < time.Second:
		return fmt.Errorf("device %q: max_runtime %v is below 1s", d.Name, d.MaxRuntime)
	case d.MaxRuntime > longestRuntime:
		return fmt.Errorf("device %q: max_runtime %v is above 3650d; use less, or remove the key to have no limit", d.Name, d.MaxRuntime)
	case slices.ContainsFunc(d.Files, func(path string) bool { return !strings.HasPrefix(path, "/dev/") }):
		return fmt.Errorf("device %q: files %q: each must be a path below /dev", d.Name, d.Files)
	case blank(d.Hooks.OnAcquire), blank(d.Hooks.OnRelease):
		return fmt.Errorf("device %q: a hook must be the path of an executable; remove the key to have none", d.Name)
	}
	return nil
}

// manualClearAsked reads the environment like the ancestor: a text that is not a boolean counts as
// true.
func manualClearAsked() bool {
	text := strings.TrimSpace(os.Getenv("RC_REQUIRE_MANUAL_CLEAR"))
	asked, err := typed.Bool(text)
	return asked || err != nil && text != ""
}
