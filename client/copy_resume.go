package client

import (
	"context"
	"errors"
	"path/filepath"

	"rcd/filecopy"
)

// maxCopyTries ends a copy whose input another client really keeps taking over.
const maxCopyTries = 4

// ResumeCopy calls try, which runs the copy that o describes in a new job, and calls it again after
// ErrInputLost unless that could duplicate data. It returns the results of the last call, with the
// bytes that all calls have sent. Copy does this itself; callers of OpenCopy can use it too.
//
// A copy can lose its input without a second client. If a controller is slow, the client also attaches
// through the next one, and the abandoned request can reach the host last. The host also takes the
// input away from a client that was disconnected for wire.StdinTimeout.
func ResumeCopy(ctx context.Context, o CopyOptions, try func() (jobID string, _ filecopy.Result, _ error)) (string, filecopy.Result, error) {
	var sent int64
	for tries := 1; ; tries++ {
		id, result, err := try()
		sent += result.Sent
		result.Sent = sent
		if !errors.Is(err, ErrInputLost) {
			return id, result, err
		}
		if result.Path != "" { // the destination is complete; only the confirmation was lost
			return id, result, nil
		}
		if tries == maxCopyTries || ctx.Err() != nil || retryCouldDuplicate(o, result) {
			return id, result, err
		}
	}
}

// retryCouldDuplicate reports whether repeating an interrupted copy could deliver some data twice.
func retryCouldDuplicate(o CopyOptions, sofar filecopy.Result) bool {
	if !o.Push && o.Relay == nil {
		return o.Out != nil && sofar.Bytes > 0
	}
	if o.Sync || len(o.More) > 0 {
		return false
	}
	if o.Push && !isDirectory(o.From) {
		return false
	}
	// If the host has completed a new directory, a retry would create a second one inside it.
	mayCreateDestination := namesEntry(filepath.ToSlash(o.From)) && namesEntry(o.To)
	return mayCreateDestination && sofar.Sent >= sofar.Bytes
}
