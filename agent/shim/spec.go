package shim

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"rcd/agent/container"
	"rcd/agent/devlock"
	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/model"
	"rcd/wire"
)

// Errors of a spec. They are wrapped with the details; nothing was started.
var (
	// ErrSpec means that the spec is invalid.
	ErrSpec = errors.New("invalid job spec")
	// ErrForbiddenEnv means that the environment has a credential or a setting of rc, which must
	// never reach a job.
	ErrForbiddenEnv = errors.New("environment must not reach a job")
)

// DefaultGrace is the time between SIGTERM and SIGKILL.
const DefaultGrace = 10 * time.Second

// Spec is a job as its host runs it: the order of the leader and settings of the host. It is on disk
// before the job starts and never changes.
type Spec struct {
	// Env has the complete environment, except for the marks of the job (see marks) and HOME, unless
	// the submitter has set it. Cwd is absolute, or empty: then the job starts in ClientCwd, Home or
	// /, the first that its user can use.
	wire.StartJob `cbor:"1,keyasint"`

	Grace       time.Duration `cbor:"2,keyasint"` // 0: DefaultGrace
	OutputBound int64         `cbor:"3,keyasint"` // bytes on disk; 0: spool.DefaultBound

	Simulated *devlock.Devices `cbor:"4,keyasint,omitempty"` // the job's simulated devices; nil: none

	// User is the user that the job runs as; nil for the user of the shim.
	User *proc.User `cbor:"5,keyasint,omitempty"`

	// Closed are device nodes that the job must not be able to open. The job does not start if this
	// cannot be enforced.
	Closed []proc.DeviceNode `cbor:"6,keyasint,omitempty"`

	Home string `cbor:"7,keyasint,omitempty"` // home directory of the user

	// Container is that of a job with an image; nil: the job runs on the host, or it is a hold.
	Container *container.Container `cbor:"8,keyasint,omitempty"`

	// OuterSecrets are the secret values of the job that this one runs inside. They are masked like its own, also
	// if it has replaced their variables.
	OuterSecrets []string `cbor:"-"`

	// The following fields are stored as extras.

	// Share is that of the job's lease; nil: none is set.
	Share *proc.Share `cbor:"-"`

	// Warnings are lines for the submitter, which the job's stderr begins with. Empty ones get no prefix.
	Warnings []string `cbor:"-"`

	// Derived are the names of the variables in Env that the agent has derived from the devices of the job.
	// A job inside this one derives its own.
	Derived []string `cbor:"-"`

	// Directory has the files of the job, or those of the job that it runs inside; "": none.
	Directory string `cbor:"-"`

	// Prepared is what the agent reports about Directory when the program has started; nil: nothing.
	Prepared *model.Prepared `cbor:"-"`

	Limits Limits `cbor:"-"`

	// Outer is the image of the job that this one runs inside, if both name the same; else nil. This job then
	// uses it without its entrypoint.
	Outer *Image `cbor:"-"`

	Stop Stop `cbor:"-"`

	// RC is where the host would have the program rc, if that is the one of the job; else "".
	RC string `cbor:"-"`

	// ContainerOptions are further options of the engine for Container.
	ContainerOptions []string `cbor:"-"`

	// ImageChecks is container.Checks.Dir for Container.
	ImageChecks string `cbor:"-"`

	// RequiredDigest is wire.StartJob.ImageDigest.
	RequiredDigest string `cbor:"-"`

	// Environment is nil for a job without the environment of --setup.
	Environment *Setup `cbor:"-"`

	// Project is nil for a job without --mirror.
	Project *Project `cbor:"-"`

	// Site is zero for a job without volumes.
	Site Site `cbor:"-"`

	// OnePipe: the job's stderr is the pipe of its stdout. An earlier shim ignores it, and opens two.
	OnePipe bool `cbor:"-"`
	// Keyboard: the job has a terminal although its output is stored. An earlier shim ignores it, too.
	Keyboard bool `cbor:"-"`

	// OutputInMemory: the stdout of this copy passes through memory, which an agent must support. An
	// earlier shim ignores it, and uses the disk.
	OutputInMemory bool `cbor:"-"`

	// OwnUmask is the submitter's umask if the job runs in the submitter's own account; else "".
	OwnUmask model.Umask `cbor:"-"`
}

func (s Spec) maxRuntime() time.Duration  { return time.Duration(s.MaxRuntimeS) * time.Second }
func (s Spec) idleTimeout() time.Duration { return time.Duration(s.IdleTimeoutS) * time.Second }

// withDefaults returns the spec with default values for missing fields.
func (s Spec) withDefaults() Spec {
	if s.Grace == 0 {
		s.Grace = DefaultGrace
	}
	if s.OutputBound == 0 {
		s.OutputBound = spool.DefaultBound
	}
	return s
}

// check returns an error for an invalid spec.
func (s Spec) check() error {
	switch {
	case s.Job == 0:
		return fmt.Errorf("%w: no job number", ErrSpec)
	case s.Kind > model.KindCopy:
		return fmt.Errorf("%w: kind %d", ErrSpec, s.Kind)
	case s.Kind != model.KindHold && (len(s.Command) == 0 || s.Command[0] == "") && (s.Image == "" || !s.MayOmitCommand()):
		return fmt.Errorf("%w: no command", ErrSpec)
	case s.Stdio > model.StdioStdin:
		return fmt.Errorf("%w: stdio %d", ErrSpec, s.Stdio)
	case s.Stdio != model.StdioLogs && s.Kind == model.KindHold:
		return fmt.Errorf("%w: a hold with stdio %q", ErrSpec, s.Stdio)
	case s.MaxRuntimeS < 0 || s.IdleTimeoutS < 0 || s.Grace < 0:
		return fmt.Errorf("%w: a duration is negative", ErrSpec)
	case s.OutputBound < spool.MinBound:
		return fmt.Errorf("%w: output bound of %d bytes is below %d", ErrSpec, s.OutputBound, spool.MinBound)
	case (s.Image != "" && s.Kind == model.KindJob) != (s.Container != nil):
		return fmt.Errorf("%w: image %q and container do not agree", ErrSpec, s.Image)
	}
	if s.Simulated != nil {
		if err := s.Simulated.Check(); err != nil {
			return fmt.Errorf("%w: %w", ErrSpec, err)
		}
	}
	// The agent has added variables and directories since it validated the order.
	switch err := cmp.Or(s.ValidateProcess(), model.CheckText(s.Home)); {
	case errors.Is(err, model.ErrReservedEnv):
		return fmt.Errorf("%w: %w", ErrForbiddenEnv, err)
	case err != nil:
		return fmt.Errorf("%w: %w", ErrSpec, err)
	}
	return nil
}

// marks are variables in the environment of each process of the job, unless the process removes
// them.
func (o order) marks() []string {
	return []string{proc.JobIDName + "=" + model.JobID(o.Spec.Job), proc.JobMarkName + "=" + o.Mark}
}

func (s Spec) hasTerminal() bool { return s.Stdio == model.StdioTTY || s.Keyboard }

func (s Spec) hasInput() bool { return s.Stdio != model.StdioLogs || s.Keyboard }
