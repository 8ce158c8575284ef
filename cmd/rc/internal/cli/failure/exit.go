package failure

import (
	"fmt"

	"rcd/wire"
)

// Exit codes of rc. rc run exits with the exit code of the job, which may be equal
// to one of these; the message on stderr shows the difference.
const (
	ExitOK          = 0
	ExitNoCode      = 1
	ExitDiffers     = 1 // of rc diff, as of diff and kubectl diff
	ExitUsage       = 2
	ExitNotFound    = 3
	ExitUnreachable = 69
	exitBusy        = 75
	exitForbidden   = 77
	ExitDeadline    = 124
	ExitFailed      = 125
	exitNotStarted  = 126
	exitNoProgram   = 127
	ExitInterrupted = 130
)

// ExitCodes is the table in rc help agents and docs/reference/exit-codes.md. Tests compare
// them.
var ExitCodes = []struct {
	Code    int
	Meaning string
}{
	{ExitOK, "Success."},
	{ExitNoCode, "The job has no exit code (it was killed, lost or canceled while queued), or its code is a nonzero multiple of 256. Also returned when `wait` finds an unsuccessful job among several, or `diff` finds differences."},
	{ExitUsage, "The command line is invalid, or the controllers rejected a value."},
	{ExitNotFound, "The job, device, controller, context, setting or `cp` source does not exist. Also returned when no device matches the selector, or the hold has ended."},
	{ExitUnreachable, "No controller responded, or the cluster has no leader, stayed overloaded or is too old. The message says whether your change may have taken effect."},
	{exitBusy, "The queue is full, or you passed `--no-wait` and no device is free or the hold is still queued."},
	{exitForbidden, "Permission denied: your token is unknown or has the wrong role, another user owns the job, another group owns the hosts, or the job exceeds your hard GPU limit."},
	{ExitDeadline, "`--timeout` expired. For `cp`, the transfer stalled for that long (default 5m)."},
	{ExitFailed, "Any other error, such as a device in the wrong state, an unwritable stdout or incomplete job logs."},
	{exitNotStarted, "The job's program could not start: permission was denied, or the working directory or device is missing on the host."},
	{exitNoProgram, "The job's program was not found on the host."},
	{ExitInterrupted, "rc was interrupted by Ctrl-C, SIGTERM or SIGHUP. The message lists the jobs that continue."},
}

// Exit is an exit code without a message. The error was printed before.
type Exit int

func (e Exit) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// JobCode returns the exit code of rc for an ended job. It is 0 only if the job
// succeeded.
func JobCode(job *wire.Job) int {
	switch {
	case job.State == "succeeded":
		return ExitOK
	case job.ExitCode == nil:
		return ExitNoCode
	case *job.ExitCode == neverStarted:
		if job.ProgramMissing {
			return exitNoProgram
		}
		return exitNotStarted
	}
	// The system keeps eight bits of an exit code. 0 would mean success.
	if code := *job.ExitCode & 0xff; code != 0 {
		return code
	}
	return ExitNoCode
}

// neverStarted is the exit code in the API for a job whose process could not be
// started. A process cannot return it.
const neverStarted = -1
