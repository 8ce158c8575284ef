package container

import (
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
	"rcd/model"
)

// Container is the container of one job. It is part of the job's specification on disk.
type Container struct {
	Engine  Engine   `cbor:"1,keyasint"`
	Name    string   `cbor:"2,keyasint"`           // unique on the host
	GPUs    []string `cbor:"3,keyasint,omitempty"` // the NVIDIA GPUs and MIG instances, as NVIDIA's toolkit names them
	Devices []string `cbor:"4,keyasint,omitempty"` // device files
	// Inside is the name of a running container whose processes this one sees, or "".
	Inside string `cbor:"5,keyasint,omitempty"`
	// ImageTimeout limits the time from the download of the image to the start of the program.
	ImageTimeout time.Duration `cbor:"6,keyasint"`
	// Groups may open Devices. The program has them in addition to those of its user.
	Groups []uint32 `cbor:"7,keyasint,omitempty"`
	// Checks applies to Obtain without a policy. It is not stored.
	Checks Checks `cbor:"-"`
}

// Program is what runs in a container.
type Program struct {
	Image   string
	Command []string // the arguments of the image's entrypoint, if it has one
	// NoEntrypoint: Command runs without the entrypoint of the image.
	NoEntrypoint bool
	Env          map[string]string
	Dir          string // working directory
	Mounts       []Mount
	User         User
	Input        bool // it reads its stdin
	TTY          bool
	// LockedMemory is how much memory it can pin for devices and network cards, in bytes. The default of
	// engines is too little for both.
	LockedMemory Limit
	// OpenFiles limits its open files; zero: the default of the engine, which can be 1,024.
	OpenFiles Limit
	// Options are further options of the engine, from the operator.
	Options []string
	// Resources are options of the engine that place the container in the share of its lease.
	Resources []string
	// RC is a file of the host that the container gets as RCPath; "": none. No job may be able to choose it.
	RC string
	// Setup is the same for SetupPath.
	Setup string
	// AsUser calls a function with the file permissions of User. It can be nil if this process's
	// own permissions are sufficient.
	AsUser func(func() error) error
}

// SetupPath is where a container has Program.Setup.
const SetupPath = "/.rc/setup"

// RCPath is where a container has Program.RC.
const RCPath = "/.rc/rc"

// Limit is a resource limit; -1: none.
type Limit struct{ Soft, Hard int64 }

// openFiles is the lowest soft limit of open files. Data loaders and NCCL need tens of thousands.
const openFiles = 65536

// InheritLimits gives the program the limits of a job on the host, which are those of this process.
func (p *Program) InheritLimits() {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil {
		p.LockedMemory = Limit{Soft: int64(limit.Cur), Hard: int64(limit.Max)} // no limit is the highest value, so -1
	}
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		p.OpenFiles = Limit{Soft: int64(max(limit.Cur, min(openFiles, limit.Max))), Hard: int64(limit.Max)}
	}
}

// User is the identity of the program.
type User struct {
	UID, GID uint32
	Groups   []uint32
}

// detachKeys replaces the keys with which a user could leave a terminal and so end the job. Docker
// cannot turn them off. Its default delays each ctrl-p.
const detachKeys = "ctrl-^,ctrl-^,ctrl-^,ctrl-^"

// visibleGPUs is the environment variable with which an image can request GPUs from the runtime of
// NVIDIA. Most images with CUDA request all.
const visibleGPUs = "NVIDIA_VISIBLE_DEVICES"

// createArgs returns the arguments that create the container. sources are the directories of the
// mounts.
func (c Container) createArgs(p Program, envFile string, sources []string) []string {
	args := []string{
		"create", "--name", c.Name, "--pull", "never", "--log-driver", "none", "--env-file", envFile, "--workdir", p.Dir,
		"--network", "host", "--ipc", "host", "--cap-drop", "ALL", "--security-opt", "no-new-privileges",
	}
	if c.Engine.rootless() {
		args = append(args, "--userns", "keep-id", "--group-add", "keep-groups")
	} else {
		args = append(args, "--userns", "host", "--ulimit", fmt.Sprintf("memlock=%d:%d", p.LockedMemory.Soft, p.LockedMemory.Hard), "--user", fmt.Sprintf("%d:%d", p.User.UID, p.User.GID))
		for _, group := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.User.Groups, c.Groups)))) {
			args = append(args, "--group-add", strconv.FormatUint(uint64(group), 10))
		}
	}
	if c.Inside == "" {
		args = append(args, "--init")
	} else {
		args = append(args, "--pid", "container:"+c.Inside)
	}
	switch {
	case len(c.GPUs) == 0:
	case c.Engine.Podman:
		for _, uuid := range c.GPUs {
			args = append(args, "--device", "nvidia.com/gpu="+uuid)
		}
	case c.GPUs[0] == "all":
		args = append(args, "--gpus", "all")
	default:
		args = append(args, "--gpus", fields("device="+strings.Join(c.GPUs, ",")))
	}
	for _, file := range c.Devices {
		args = append(args, "--device", file)
	}
	for i, m := range p.Mounts {
		mount := []string{"type=bind", "source=" + sources[i], "target=" + m.Target}
		if m.ReadOnly {
			mount = append(mount, "readonly")
		}
		if m.follows {
			mount = append(mount, "bind-propagation=rslave")
		}
		args = append(args, "--mount", fields(mount...))
	}
	if p.RC != "" {
		args = append(args, "--mount", fields("type=bind", "source="+p.RC, "target="+RCPath, "readonly"))
	}
	if p.Setup != "" {
		args = append(args, "--mount", fields("type=bind", "source="+p.Setup, "target="+SetupPath, "readonly"))
	}
	if p.Input {
		args = append(args, "--interactive")
	}
	if p.TTY {
		args = append(args, "--tty")
	}
	if p.NoEntrypoint {
		args = append(args, "--entrypoint=")
	}
	if p.OpenFiles != (Limit{}) {
		args = append(args, "--ulimit", fmt.Sprintf("nofile=%d:%d", p.OpenFiles.Soft, p.OpenFiles.Hard))
	}
	return slices.Concat(args, c.Engine.defaults(crunProfile), p.Options, p.Resources, []string{"--", p.Image}, p.Command)
}

// crunProfile exists from AppArmor 4 on.
const crunProfile = "/etc/apparmor.d/crun"

// defaults returns the options that only some engines need. profile is crunProfile.
func (e Engine) defaults(profile string) (options []string) {
	if !e.Podman {
		return nil
	}
	if slices.ContainsFunc(e.Env, isProxy) {
		options = append(options, "--http-proxy=false") // its address may have a password, and Docker does not pass it either
	}
	// With no-new-privileges, crun stacks its profile on that of the container, which then denies the signals
	// between its processes. A job on the host has the same user and no profile either.
	if _, err := os.Stat(profile); err == nil && !e.rootless() {
		options = append(options, "--security-opt", "apparmor=unconfined")
	}
	return options
}

// fields returns a value with several fields, which may contain commas and quotes.
func fields(all ...string) string {
	var b strings.Builder
	w := csv.NewWriter(&b)
	_ = w.Write(all) // a strings.Builder accepts everything
	w.Flush()
	return strings.TrimSuffix(b.String(), "\n")
}

// ErrEnvironment means that a container cannot receive the environment of its program.
var ErrEnvironment = errors.New("a container cannot receive the environment")

// envFile returns the file with the environment of the program. It has a variable in each line, so it
// cannot contain every value.
func (c Container) envFile(env map[string]string) (string, error) {
	env = maps.Clone(env)
	if env == nil {
		env = map[string]string{}
	}
	env[visibleGPUs] = "void"
	if len(c.GPUs) > 0 && !c.Engine.Podman {
		env[visibleGPUs] = strings.Join(c.GPUs, ",")
	}
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if err := model.CheckContainerVariable(name, env[name]); err != nil {
			return "", fmt.Errorf("%w: %w", ErrEnvironment, err)
		}
		b.WriteString(name + "=" + env[name] + "\n")
	}
	return b.String(), nil
}

// Create creates the container, whose image must be on the host. dir is a directory that only this
// process can read; it contains the environment for a moment. After an error, the container may exist. The
// error wraps ErrEnvironment if the program is the cause.
func (c Container) Create(ctx context.Context, p Program, dir string) error {
	env, err := c.envFile(p.Env)
	if err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, "environment.*.tmp")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }()
	_, err = file.WriteString(env)
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	var sources []string
	if p.Mounts, sources, err = c.stage(p.Mounts, p.AsUser); err != nil {
		return err
	}
	table, _ := mounttable.Read() // on failure, later automounts do not appear in the container
	p.Mounts = withAutomounts(table, p.Mounts, sources)
	_, err = c.Engine.output(ctx, c.createArgs(p, file.Name(), sources)...)
	return err
}

// Client returns the command that starts the program, forwards its standard streams and ends with it.
func (c Container) Client(p Program) []string {
	command := []string{c.Engine.Program, "start", "--attach"}
	if p.Input {
		command = append(command, "--interactive", "--detach-keys", detachKeys)
	}
	return append(command, c.Name)
}

// State is the state of a container.
type State struct {
	Running   bool
	StartedAt time.Time // zero: its program has never run
	ExitCode  int       // of an ended program; 128 plus the signal that has ended it
	OOMKilled bool      // the kernel has ended a process for lack of memory
	Error     string    // why the program could not start
	Pid       int       // of the first process of a running container, on the host
}

// State returns the state of the container.
func (c Container) State(ctx context.Context) (s State, err error) {
	out, err := c.Engine.output(ctx, "container", "inspect", "--format", "{{json .State}}", c.Name)
	if decodeErr := json.Unmarshal([]byte(out), &s); decodeErr == nil {
		return s, nil
	} else if err == nil {
		err = fmt.Errorf("%s: state of container %s: %w", c.Engine.Name(), c.Name, decodeErr)
	}
	return State{}, err
}

// Stop ends the program: with the signal that its image defines, usually SIGTERM, and after the grace
// period with SIGKILL. It returns nil when the program has ended. It waits for an engine that restarts.
func (c Container) Stop(ctx context.Context, grace time.Duration) error {
	engine := c.Engine
	engine.Timeout += grace
	seconds := int((grace + time.Second - 1) / time.Second)
	return c.Engine.retry(ctx, func() error {
		out, err := engine.output(ctx, "stop", "-t", strconv.Itoa(seconds), c.Name)
		return confirmed(out, err)
	})
}

// confirmed returns nil if an engine has printed the name of the container that it has changed.
func confirmed(out string, err error) error {
	if strings.TrimSpace(out) != "" {
		return nil
	}
	return err
}

// Signal sends a signal, by number, to the program.
func (c Container) Signal(ctx context.Context, signal int) error {
	out, err := c.Engine.output(ctx, "kill", "--signal", strconv.Itoa(signal), c.Name)
	return confirmed(out, err)
}

// Remove kills the program and removes the container. It returns nil only if the engine confirms that
// the container does not exist. It waits for an engine that restarts.
func (c Container) Remove(ctx context.Context) error {
	c.Unstage()
	err := c.Engine.retry(ctx, func() error {
		_, err := c.Engine.output(ctx, "rm", "--force", "--volumes", c.Name)
		if errors.Is(err, errNoResponse) {
			return err
		}
		left, listErr := c.Engine.names(ctx, c.Name)
		if listErr == nil && slices.Contains(left, c.Name) {
			return cmp.Or(err, errors.New("it still exists"))
		}
		return listErr
	})
	if err != nil {
		return fmt.Errorf("container %s may still run: %w", c.Name, err)
	}
	return nil
}
