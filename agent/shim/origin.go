package shim

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/model"
)

// hostErrors are the kernel's errors for a lack of resources on the host, with advice.
var hostErrors = []struct {
	errno  unix.Errno
	advice string
}{
	{unix.ENOSPC, "free space on the host's disk"},
	{unix.EDQUOT, "delete files of that account on the host, or ask an operator to raise its quota"},
	{unix.EROFS, "the host's disk is read-only; check the kernel log"},
	{unix.EIO, "check the host's disk"},
	{unix.EMFILE, "raise the limit of open files for the agent"},
	{unix.ENFILE, "the host has too many open files"},
	{unix.ENOMEM, "the host is out of memory; stop other processes"},
	{unix.EAGAIN, "the host has reached its process limit; stop other processes, or raise the limit"},
}

// hostError marks an error that was caused by the host, independent of the error number.
type hostError struct{ error }

func (e hostError) Unwrap() error { return e.error }

// programMissing marks the error of a command that does not exist on the host.
type programMissing struct{ error }

func (e programMissing) Unwrap() error { return e.error }

// problem is the error that a shim reported because it could not start the job.
type problem struct {
	text   string
	origin model.Origin
}

func (p *problem) Error() string { return "start shim: " + p.text }

// OriginOf returns the side that caused an error of Start: what was submitted, rc itself, or the
// host.
func OriginOf(err error) model.Origin { return originOf(err, model.OriginAgent) }

func originOf(err error, otherwise model.Origin) model.Origin {
	var reported *problem
	switch {
	case errors.As(err, &reported):
		return reported.origin
	case errors.Is(err, ErrSpec), errors.Is(err, ErrForbiddenEnv):
		return model.OriginJob
	case errors.Is(err, errNotStarted):
		return model.OriginAgent
	case errors.Is(err, ErrCorrupt), errors.As(err, new(hostError)), errors.Is(err, proc.ErrNoResponse), Advice(err) != "":
		return model.OriginHost
	}
	return otherwise
}

// Advice returns how to fix a lack of resources on the host; "" for other errors.
func Advice(err error) string {
	for _, h := range hostErrors {
		if errors.Is(err, h.errno) {
			return h.advice
		}
	}
	return ""
}

// advised returns the text of an error, followed by its advice if there is any.
func advised(err error) string {
	if advice := Advice(err); advice != "" {
		return err.Error() + "; " + advice
	}
	return err.Error()
}

// runFailed returns the error of a program that the kernel cannot execute. name is the program as in the
// command. named: it is a path, and was not searched in PATH.
func runFailed(name string, named bool, err error) error {
	advice := ""
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR):
		advice = "; the host lacks this file, or the interpreter in its first line"
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		advice = "; make it executable for the user that the job runs as"
	case errors.Is(err, unix.ENOEXEC):
		advice = "; it needs a first line like #!/bin/sh, or was built for another architecture"
	case errors.Is(err, unix.E2BIG):
		advice = "; command and environment are too long; pass long values in a file"
	}
	failed := fmt.Errorf("run %s: %w%s", name, err, advice)
	if named && errors.Is(err, unix.ENOENT) {
		return programMissing{failed}
	}
	return failed
}
