package client

import (
	"context"
	"errors"
	"path/filepath"

	"rcd/filecopy"
)

// maxCopyTries limits how often ResumeCopy runs a transfer. Transfers send their data through a
// job's stdin, which only one client can hold, and another client might keep taking it over.
const maxCopyTries = 4

// ResumeCopy calls try, which must run the file transfer that o describes in a new job. It calls
// try again if the host stops accepting this client's input to that job (ErrInputLost), unless a
// retry could duplicate data. It returns the last call's results, with Sent summed over all calls.
// Copy already does this; callers of OpenCopy can use it too.
//
// ErrInputLost does not always mean that a second client took over stdin. If a controller is slow,
// the client also attaches through the next one, and the abandoned request can reach the host last.
// The host also revokes stdin from a client that was disconnected for wire.StdinTimeout.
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
	// The last attempt may have sent everything and created the destination directory. A retry
	// would then find that directory, and put a second copy inside it.
	mayCreateDestination := namesEntry(filepath.ToSlash(o.From)) && namesEntry(o.To)
	return mayCreateDestination && sofar.Sent >= sofar.Bytes
}
