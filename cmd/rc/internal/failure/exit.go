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
	{ExitOK, "success"},
	{ExitNoCode, "the job ended without an exit code (killed, lost, or cancelled before it started), or with a multiple of 256; `wait` for several jobs: not all succeeded; `diff`: there are differences"},
	{ExitUsage, "invalid usage: an error in the command line, or a value that the controllers reject"},
	{ExitNotFound, "not found: no such job, device, controller, context or setting; no source for `cp`; no device matches the selector; the hold has ended"},
	{ExitUnreachable, "no controller responds, or the cluster has no leader; the message states whether a change may have taken effect"},
	{exitBusy, "busy: with `--no-wait`, no device is free or the hold is still queued; or the queue is full"},
	{exitForbidden, "not allowed: the token is unknown or has the wrong role, the job belongs to another submitter, the hosts belong to another group, or the job is larger than your hard limit"},
	{ExitDeadline, "timeout: the time of `--timeout` has passed; `cp`: no data was transferred for that time (default 5m)"},
	{ExitFailed, "any other error, for example a device in the wrong state; or output is missing: stdout is full or closed, or part of the job's output no longer exists"},
	{exitNotStarted, "the program of the job could not be started (no permission, no such directory, or the host does not have the device)"},
	{exitNoProgram, "the program of the job was not found on the device host"},
	{ExitInterrupted, "interrupted by Ctrl-C, SIGTERM or SIGHUP; the message states which jobs continue"},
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
