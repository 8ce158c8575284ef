package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of the fields of a job.
const (
	MinPriority = -10
	MaxPriority = 10
	// MaxNameBytes limits the name of a person, such as the submitter.
	MaxNameBytes = 256
	// MaxNoteBytes limits JobSpec.Note.
	MaxNoteBytes = 1024
	// MaxDurationS limits every duration, in seconds. Ten years is far too short to overflow a
	// time.Duration.
	MaxDurationS = 10 * 365 * 24 * 3600

	maxClientKey = 256  // bytes
	maxCwd       = 4096 // bytes
)

// Environment variables that are restricted in a submission.
const (
	// JobMarkEnv holds the secret marker that identifies a job's processes. Only the host sets it.
	JobMarkEnv = "RC_JOB_MARK"
	// MasterPortEnv holds the rendezvous port of a distributed program.
	MasterPortEnv = "MASTER_PORT"
)

// Errors that JobSpec.Validate wraps.
var (
	// ErrPriority means that the priority is not from MinPriority to MaxPriority.
	ErrPriority = errors.New("out of range")
	// ErrReservedEnv means that the job's environment sets RC_TOKEN* or RCD_*. These variables hold
	// rc's own credentials and settings, which must never reach a job.
	ErrReservedEnv = errors.New("environment name is reserved")
)

// Validate returns an error if a submitted job would be invalid in any cluster, whatever its state.
// The error is a message for the submitter. The API reports ErrPriority with its own code, and all
// other errors as bad requests.
func (s *JobSpec) Validate() error {
	if err := cmp.Or(s.CheckSecrets(), s.ValidateOptions()); err != nil {
		return err
	}
	return cmp.Or(s.checkSubmittedSelector(), s.checkJobTokenEnv(), s.ValidateProcess())
}

// ValidateOptions is the part of Validate that the state machine applies to each Raft log entry:
// which options a kind of job can have, their limits and their combinations. Old entries must
// replay unchanged, so the result for the existing fields must never change. A stricter rule
// belongs in ValidateProcess or Validate.
func (s *JobSpec) ValidateOptions() error {
	return cmp.Or(s.checkLimits(), s.checkKind(), s.checkBundle(), s.checkSetup(), s.checkMirror(), s.checkVolumes(), s.Screen.Check(), s.Umask.Check(), s.checkAfter(), s.checkResults(), s.checkSecretNames(), CheckJobName(s.Name), s.checkRequirements(), s.checkVRAM(), CheckPriority(int(s.Priority)))
}

// CheckPriority returns an error that wraps ErrPriority if a job cannot have this priority.
func CheckPriority(priority int) error {
	if priority < MinPriority || priority > MaxPriority {
		return fmt.Errorf("priority %d is %w; use %d to %d", priority, ErrPriority, MinPriority, MaxPriority)
	}
	return nil
}

// CheckSubmitter returns an error if a text cannot be the name of a person. The empty text is valid,
// because administrators can omit their name.
func CheckSubmitter(name string) error {
	if len(name) > MaxNameBytes || strings.ContainsFunc(name, unicode.IsControl) {
		return errors.New("the submitter is longer than 256 bytes or contains a control character")
	}
	return nil
}

// checkLimits checks the fields whose limits are the same for every kind of job.
func (s *JobSpec) checkLimits() error {
	if err := CheckSubmitter(s.Submitter); err != nil {
		return err
	}
	badName := func(name string) bool { return name == "" || CheckSubmitter(name) != nil }
	switch {
	case s.Submitter == "":
		return errors.New("the submitter is missing")
	case len(s.Note) > MaxNoteBytes:
		return errors.New("the reason is longer than 1024 bytes; shorten it")
	case len(s.ClientKey) > maxClientKey:
		return errors.New("the idempotency key is longer than 256 bytes; use a shorter one, such as a UUID")
	case max(len(s.Cwd), len(s.ClientCwd), len(s.ClientVenv)) > maxCwd:
		return errors.New("the working directory is longer than 4096 bytes")
	case s.StartWithinMS < StartNever || s.StartWithinMS > MaxDurationS*1000:
		return errors.New("the time limit for the start must be from 0s to 3650d")
	case s.MaxRuntimeS > MaxDurationS || s.IdleTimeoutS > MaxDurationS:
		return errors.New("the maximum runtime and the idle timeout must be at most 3650d")
	case len(s.Notify) > MaxNotify || slices.ContainsFunc(s.Notify, badName):
		return errors.New("notify has more than 10 names, or one that is empty, longer than 256 bytes or has a control character")
	case s.Stdio > StdioStdin:
		return errors.New("unknown stdio mode; use stdin, tty, pipe or none")
	}
	return nil
}

// checkKind checks the options that depend on what s describes: an ordinary job, a service's job,
// an interactive reservation (hold), a file transfer (copy), or a job inside a reservation or
// another job.
func (s *JobSpec) checkKind() error {
	switch {
	case s.Serves != nil:
		return cmp.Or(s.checkAllowed(serviceOptions), s.checkQueued(), s.checkCommand(), s.checkReturns(), s.checkServes())
	case s.Kind == KindCopy:
		return cmp.Or(s.checkCopy(), s.checkAllowed(copyOptions))
	case s.Kind == KindHold:
		return cmp.Or(s.checkAllowed(holdOptions), s.checkQueued(), s.checkHold())
	case s.Kind != KindJob:
		return errors.New("unknown kind; use job, hold or copy")
	case s.Hold != 0 || s.Of != 0:
		return cmp.Or(s.checkInside(), s.checkCommand(), s.checkAllowed(insideOptions))
	}
	return cmp.Or(s.checkAllowed(jobOptions), s.checkQueued(), s.checkHosts(), s.checkCommand(), s.checkReturns(), s.checkKeep())
}

// checkAllowed returns an error if s uses an option that this kind of job does not accept.
func (s *JobSpec) checkAllowed(kind kindOptions) error {
	extra := s.options() &^ kind.allows
	for _, r := range kind.refuses {
		if extra&r.options != 0 {
			return errors.New(r.message)
		}
	}
	return nil
}

func (s *JobSpec) checkHosts() error {
	switch {
	case s.Hosts > 1 && s.Files:
		return errors.New(filesNeedOneHost)
	case s.Hosts > 1 && (s.Stdio == StdioTTY || s.Stdio == StdioPipe):
		return errors.New("a job on several hosts cannot use a terminal or a pipe")
	}
	return nil
}

func (s *JobSpec) checkInside() error {
	if s.Hold != 0 && s.Of != 0 && s.Hold != s.Of {
		return errors.New("a job can run inside a hold or inside another job; name one of them")
	}
	return nil
}

func (s *JobSpec) checkHold() error {
	if s.MaxRuntimeS <= 0 {
		return errors.New("a hold requires a duration")
	}
	return nil
}

func (s *JobSpec) checkCopy() error {
	switch {
	case (s.Pinned == "") == (s.Of == 0):
		return errors.New("a copy requires either a device or a job")
	case s.Stdio != StdioPipe:
		return errors.New("a copy requires the stdio mode pipe")
	}
	return nil
}

// checkQueued checks the device and session options of a job or interactive reservation that queues
// for devices, as opposed to running on those of another job.
func (s *JobSpec) checkQueued() error {
	switch {
	case s.Pinned == "" && s.Selector == "" && !s.NoGPU && s.VRAMBytes == 0:
		return errors.New("no device given; name a device or a selector")
	case s.Pinned != "" && s.Selector != "":
		return errors.New("both a device and a selector given; use one of them")
	case s.Hosts > 1 && (s.Kind == KindHold || s.Pinned != ""):
		return errors.New("only a job with a selector can run on several hosts; use one host, or a selector")
	case s.SessionS == 0 && s.SessionQueue:
		return errors.New("a session for the time in the queue requires a length in seconds")
	case s.SessionS != 0 && (s.SessionS < MinSessionS || s.SessionS > MaxSessionS):
		return fmt.Errorf("the session length must be from %s to %s", Seconds(MinSessionS), Seconds(MaxSessionS))
	}
	return nil
}

func (s *JobSpec) checkCommand() error {
	switch {
	case len(s.Command) == 0 && !s.MayOmitCommand():
		return errors.New("no command given")
	case len(s.Command) > 0 && s.Command[0] == "":
		return errors.New("the name of the program is empty")
	}
	return nil
}

// ValidateProcess is the part of Validate that a host applies before it starts a job. It rejects
// specifications from which no process could be started. It must still accept a job after the job
// has been assigned devices, and after the host has added its own environment variables. The state
// machine must not call it, because old Raft log entries contain jobs that it would reject.
func (s *JobSpec) ValidateProcess() error {
	for _, text := range slices.Concat([]string{s.Cwd, s.ClientCwd, s.ClientVenv}, s.Command, s.Mounts) {
		if err := CheckText(text); err != nil {
			return err
		}
	}
	if err := cmp.Or(s.checkImageOptions(), s.checkCwd()); err != nil {
		return err
	}
	if err := CheckContainer(s.Image, s.Mounts); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		if err := s.checkVariable(name, s.Env[name]); err != nil {
			return err
		}
	}
	return nil
}

// CheckText returns an error if a text cannot be an argument or a path of a job. CBOR requires UTF-8,
// and the kernel ends an argument at a NUL byte.
func CheckText(text string) error {
	if !plainText(text) {
		return fmt.Errorf("%.40q contains a NUL character or is not UTF-8; put it into a file on the device host", text)
	}
	return nil
}

func plainText(text string) bool { return !strings.ContainsRune(text, 0) && utf8.ValidString(text) }

// checkVariable checks one environment variable. Values can be secret, so errors quote only the
// values of variables that rc itself interprets.
func (s *JobSpec) checkVariable(name, value string) error {
	var err error
	switch {
	case name == "" || strings.Contains(name, "=") || !plainText(name):
		return fmt.Errorf("%.40q is not a valid environment variable; rename it", name)
	case !plainText(value):
		return fmt.Errorf("the value of %.40q contains a NUL character or is not UTF-8; put it into a file on the device host", name)
	case strings.HasPrefix(name, "RC_TOKEN"), strings.HasPrefix(name, "RCD_"):
		return fmt.Errorf("%w: %.100s; submit the job without it", ErrReservedEnv, name)
	case name == JobMarkEnv:
		return fmt.Errorf("environment sets the reserved variable %s; submit the job without it", name)
	case name == MasterPortEnv && s.Hosts > 1 && MasterPortIn(s.Env) == 0:
		return fmt.Errorf("%s %.40q is not a port; omit it or use a number from 1 to 65535", name, value)
	case name == GraceSignalEnv && value != "":
		_, err = ParseGraceSignal(value)
	case name == DetachTimeoutEnv:
		_, err = DetachTimeout(value)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if s.Image != "" {
		return CheckContainerVariable(name, value)
	}
	return nil
}

// MasterPortIn returns the value of MasterPortEnv in an environment, or 0 if it has no valid one.
func MasterPortIn(env map[string]string) uint32 {
	port, _ := strconv.ParseUint(env[MasterPortEnv], 10, 16)
	return uint32(port)
}
