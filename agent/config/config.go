package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"rcd/agent/probe"
	"rcd/agent/script"
	"rcd/internal/net/pki"
	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
)

// ErrInvalid is wrapped by every error about the content of a configuration. Its text includes the
// correction.
var ErrInvalid = errors.New("invalid agent configuration")

// Defaults of the configuration.
const (
	// defaultSheetDir contains the usage sheets: host.md for the host, host.d/DEVICE.md for
	// devices.
	defaultSheetDir  = "/etc/rc"
	defaultKillGrace = 10 * time.Second
	// defaultImageTimeout is enough for 20 GB at 100 Mbit/s.
	defaultImageTimeout = 30 * time.Minute
	defaultKeepJobs     = 1000
	defaultKeepBytes    = 10 << 30
	// DefaultKeepDirectories is the default of keep_directories for the files that are no results.
	DefaultKeepDirectories = 7 * 24 * time.Hour
	// The following values are those of the ancestor, so that existing scripts continue to work.
	defaultProbeDir      = "/etc/rc/probe.d"
	defaultVerifyDir     = "/etc/rc/verify.d"
	defaultProbeInterval = 5 * time.Minute
	defaultProbeTimeout  = 5 * time.Second
	defaultVerifyTimeout = 30 * time.Second
	defaultVerifyBudget  = 2 * time.Minute
	defaultHookTimeout   = time.Minute
	defaultLinger        = 30 * time.Second
	// MaxDevices limits the devices of one host, like the lease table.
	MaxDevices = 256
)

// InstalledFile is the configuration of the host's installed agent.
const InstalledFile = "/etc/rc/agent.yaml"

// DefaultDataDir is the default of data_dir.
const DefaultDataDir = "/var/lib/rc-agent"

// Config is the configuration of a host, including defaults. The tags are the keys of the file; see
// fileConfig for the others.
type Config struct {
	Controllers []string `yaml:"controllers"` // HOST:PORT of their --listen
	Token       string   `yaml:"token"`       // default: $RC_TOKEN, then the credentials of the host
	CAPin       pki.Pin  `yaml:"ca_pin"`      // of the cluster; default: $RC_CA_PIN, then the credentials of the host
	ClusterID   string   `yaml:"-"`           // from the credentials of the host, or ""
	Host        string   `yaml:"host"`
	// Address is the name or IP address at which other hosts reach the jobs of this one; "": the address
	// from which the agent connects to the leader.
	Address string `yaml:"address"`
	// Metrics is the address for GET /metrics (HOST:PORT or :PORT), without TLS and without a token; "": none.
	Metrics string `yaml:"metrics"`
	// Rack and Labels are labels of all devices; see LabelsOf.
	Rack   string            `yaml:"rack"`
	Labels map[string]string `yaml:"labels"`
	// LogFormat is text or json; "": text. The flag and the variable of rcd have priority.
	LogFormat string `yaml:"log_format"`
	// Auto: every GPU of the host is a device, in addition to those in Devices.
	Auto    bool     `yaml:"-"`
	Devices []Device `yaml:"-"`
	DataDir string   `yaml:"data_dir"`
	// MaxRuntime is the ceiling of each device that has none of its own, but not of slots; 0: none. Load has
	// applied it to Devices.
	MaxRuntime time.Duration `yaml:"max_runtime"`
	// Env has the default variables of jobs, as written; see JobEnv.
	Env map[string]string `yaml:"env"`
	// CPUSlots is the number of slots for jobs without a GPU; 0: the default, or with NoCPUSlots none. See
	// Slots.
	CPUSlots   int  `yaml:"-"`
	NoCPUSlots bool `yaml:"-"`
	// SlotMaxRuntime is the ceiling of each slot, as Device.MaxRuntime; 0: none.
	SlotMaxRuntime time.Duration `yaml:"cpu_slot_max_runtime"`
	// RequireManualClear: an operator must return devices of this host after a quarantine.
	RequireManualClear bool `yaml:"require_manual_clear"`
	// RunAs is the name or ID of the user for jobs, RunAsPerUser or RunAsSubmitter; "": the user of the agent,
	// which must not be root then. RunAs of a device has priority.
	RunAs      string        `yaml:"run_as"`
	SpoolBound int64         `yaml:"spool_bound" unit:"bytes"` // maximum stored output of one job in bytes; 0: the default of the spool
	KillGrace  time.Duration `yaml:"kill_grace"`
	// ImageTimeout limits the time for the download of a container image and the start of the container.
	ImageTimeout time.Duration `yaml:"image_timeout"`
	// ContainerOptions are further options of the engine for each container, as --NAME or --NAME=VALUE.
	ContainerOptions []string            `yaml:"container_options"`
	Probes           Probes              `yaml:",inline"`
	Verify           script.VerifyConfig `yaml:",inline"`
	// NoVerifyGPU: GPUs are not checked for leftovers after a job.
	NoVerifyGPU bool `yaml:"-"`
	// NoDeviceFilter: jobs can open the GPUs of other devices.
	NoDeviceFilter bool `yaml:"-"`
	// GPUIDs is how the variables of a job name its GPUs; "": GPUNumbers.
	GPUIDs GPUIDs `yaml:"gpu_ids"`
	// XIDs overrides the meaning of NVIDIA error numbers, which agent/probe defines.
	XIDs map[uint64]probe.Meaning `yaml:"xid"`
	// SheetDir contains the usage sheets; "": there are none.
	SheetDir string `yaml:"sheet_dir"`
	// KeepJobs and KeepBytes limit the stored data of jobs whose outcome is acked.
	KeepJobs  int   `yaml:"keep_jobs"`
	KeepBytes int64 `yaml:"keep_bytes" unit:"bytes"`
	// KeepDirectories is how long the directory of a finished job stays, even if nobody has fetched
	// its results. If it is 0, unfetched results stay, inputs expire after DefaultKeepDirectories,
	// and everything else after model.DefaultKeepResults.
	KeepDirectories time.Duration `yaml:"keep_directories"`
	// Installed is set if the configuration comes from InstalledFile.
	Installed bool `yaml:"-"`
	// Notices are problems that an operator should correct. The agent logs them and starts.
	Notices []string `yaml:"-"`
}

// GPUIDs is a way to name GPUs in CUDA_VISIBLE_DEVICES and ROCR_VISIBLE_DEVICES.
type GPUIDs string

// The values of gpu_ids.
const (
	GPUNumbers GPUIDs = "number" // unless a number could name another GPU
	GPUUUIDs   GPUIDs = "uuid"
)

// Device is one device of the host.
type Device struct {
	Name       string            `yaml:"name"`
	MaxRuntime time.Duration     `yaml:"max_runtime"` // 0: no ceiling
	Labels     map[string]string `yaml:"labels"`
	RunAs      string            `yaml:"run_as"`
	Simulated  bool              `yaml:"-"`
	// Parts is the number of equal parts into which the GPU is divided; 0: it is whole.
	Parts int `yaml:"parts"`
	// Bind is the UUID or PCI address of the GPU of the device; "": determined by the number at the
	// end of the name the first time, and stored.
	Bind  string       `yaml:"-"`
	Hooks script.Hooks `yaml:",inline"`
	// Files are the device files that containers get for a device that is no NVIDIA GPU.
	Files []string `yaml:"files"`
}

// Probes configures the executables that detect labels. Dir "": none are run.
type Probes struct {
	Dir      string        `yaml:"probe_dir"`
	Interval time.Duration `yaml:"probe_interval"` // from the end of a pass to the start of the next one
	Timeout  time.Duration `yaml:"probe_timeout"`  // of one executable
}

// DataDirIn returns the data directory in a configuration, which may not exist or not be complete yet.
func DataDirIn(path string) string {
	var file struct {
		DataDir string `yaml:"data_dir"`
	}
	if data, err := textfile.ReadFile(path, yamlconf.MaxSize); err == nil {
		_ = yamlconf.DecodeLoose(path, data, &file) // rcd agent reports the error
	}
	dir, _ := expandHome(file.DataDir)
	return cmp.Or(dir, DefaultDataDir)
}

// Load reads the configuration at path. Errors include the line if the parser knows it, and wrap
// ErrInvalid if the content is invalid. Token and CAPin may be missing. With ErrNotJoined, the rest of
// the configuration is returned.
func Load(path string) (Config, error) {
	data, err := textfile.ReadFile(path, yamlconf.MaxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return Config{}, fmt.Errorf("the configuration %s does not exist; for an example, see: rcd agent --help", path)
	}
	if err != nil {
		return Config{}, fmt.Errorf("read agent configuration: %w", err)
	}
	var file fileConfig
	document, err := yamlconf.Parse(path, data)
	if err == nil {
		err = document.Decode(&file)
	}
	if err != nil {
		return Config{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	config, err := file.config(document)
	if wrong := (keyError{}); errors.As(err, &wrong) {
		err = &yamlconf.Error{Path: path, Line: yamlconf.Line(data, wrong.key), What: wrong.Error()}
		return Config{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err != nil {
		return Config{}, fmt.Errorf("%w: %s: %w", ErrInvalid, path, err)
	}
	if file.Token != "" {
		config.Notices = append(config.Notices, config.tokenReaders(path)...)
	}
	config.Notices = append(config.Notices, config.perUserNotices()...)
	var unsafe *script.AccessError
	if path, err = filepath.Abs(path); err == nil && errors.As(script.CheckAccess(path), &unsafe) {
		config.Notices = append(config.Notices, "other users can control which commands the agent runs: "+unsafe.Error())
	}
	config.Installed = path == InstalledFile
	if len(config.Controllers) == 0 {
		return config, fmt.Errorf("%w: %s: %w", ErrInvalid, path, ErrNotJoined)
	}
	return config, nil
}
