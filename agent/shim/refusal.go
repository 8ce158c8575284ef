package shim

import (
	"errors"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/model"
)

const (
	engineFailureName = "engine-failure.cbor" // only if the engine has not created or started the container
	kindEngineFailure = 260
)

// engineError marks an error of the container engine.
type engineError struct{ error }

func (e engineError) Unwrap() error { return e.error }

// cwdMissing marks the error of a working directory or a mount that does not exist on the host.
type cwdMissing struct{ error }

func (e cwdMissing) Unwrap() error { return e.error }

// volumeRefused marks the error of a volume that another host may be able to provide.
type volumeRefused struct{ error }

// markMissing returns the error of a directory, as a cwdMissing if the directory does not exist.
func markMissing(err error) error {
	if errors.Is(err, unix.ENOENT) {
		return cwdMissing{err}
	}
	return err
}

// RefusalOf returns why the host refuses a job that has not started because of an error, if it does.
func RefusalOf(err error) model.Refusal {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT), errors.Is(err, container.ErrNoSpace):
		return model.RefusalNoRoom
	case errors.As(err, new(engineError)), errors.Is(err, container.ErrHost):
		return model.RefusalEngine
	case errors.Is(err, container.ErrNoDigest):
		return model.RefusalImage
	}
	return model.RefusalNone
}

// setCause completes the result of a job that has not started because of an error.
func (r *Result) setCause(err error) {
	r.CwdMissing = errors.As(err, new(cwdMissing))
	if r.Refusal = RefusalOf(err); r.Refusal != model.RefusalNone {
		r.Origin = model.OriginHost
	}
	if errors.As(err, new(volumeRefused)) {
		// Do not attribute the failure to the host, because the submitter may have mistyped the
		// directory. CwdMissing makes the other jobs of an array avoid this host.
		r.Refusal, r.CwdMissing = model.RefusalDirectory, true
	}
}

// unresponsive returns the result of a job whose program has not run, because a file system hangs
// or a volume is half synced.
func (s *supervisor) unresponsive(err error) Result {
	result := startFailed(s.dir, s.order.Spec.OutputStart, err)
	result.Origin, result.Refusal, result.OnlyThisJob = model.OriginHost, model.RefusalNoResponse, true
	return result
}

// engineFailure is the record of a container that the engine has not created or started.
type engineFailure struct {
	Image string `cbor:"1,keyasint"` // its ID
}

// FailedImage returns the ID of the image of which the engine has not started a container for the job in a
// directory, or "".
func FailedImage(dir string) string {
	var f engineFailure
	if readRecord(dir, engineFailureName, kindEngineFailure, &f) != nil {
		return ""
	}
	return f.Image
}

// engineFailed records that the engine has not created or started a container of an image, and returns the error
// of the job. The agent then finds out whether the image is the cause.
func (s *supervisor) engineFailed(image container.Image, err error) error {
	if err := writeRecord(s.dir, engineFailureName, kindEngineFailure, engineFailure{Image: image.ID}, replace); err != nil {
		s.log.Error("failed to record the failure of the container engine", "err", err)
	}
	return engineError{err}
}
