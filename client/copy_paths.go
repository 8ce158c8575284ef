package client

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"rcd/filecopy"
)

// Errors of a copy, for use with errors.Is.
var (
	// ErrCopySilent means that the transfer stalled for longer than CopyOptions.Silence.
	ErrCopySilent = filecopy.ErrSilent
	// ErrCopyTarget means that the destination exists and cannot be replaced.
	ErrCopyTarget = filecopy.ErrTarget
)

// CopyProgress is the argument of CopyOptions.Progress.
type CopyProgress = filecopy.Progress

// CopyStep is the current step of a copy.
type CopyStep = filecopy.Step

// The steps of a copy, in order. CopyStarting and CopyEnding are reported only by CopyTo and
// CopyFrom.
const (
	CopyStarting CopyStep = "starting"
	CopyChecking          = filecopy.StepChecking
	CopyMoving            = filecopy.StepCopying
	CopyEnding   CopyStep = "finishing"
)

// CopyResult describes a successful copy.
type CopyResult struct {
	JobID string // the file transfer job
	Hold  string // always empty, because a copy does not reserve a GPU
	Path  string // the final destination
	// Bytes is the total size of the files. ResumedFrom is how much of that was already at the
	// destination.
	Bytes, ResumedFrom int64
	SHA256             string // of the local file, in hex; empty for a directory, or if it cannot be read
	Took               time.Duration
}

// CopyTo copies the file or directory Local to Remote on a host. If Remote ends with a slash, the
// source is copied into that directory. Otherwise Remote is the new name.
//
// CopyTo returns the same errors as Copy, and also a *CopyError if any file was unreadable.
func (c *Client) CopyTo(ctx context.Context, o CopyOptions) (CopyResult, error) {
	info, err := os.Stat(o.Local)
	if err != nil {
		return CopyResult{}, err
	}
	o.Push, o.To = true, o.Remote
	if o.From, err = filepath.Abs(o.Local); err != nil { // resolves . and .. to real names
		return CopyResult{}, err
	}
	if info.IsDir() && namesEntry(o.Remote) {
		o.From += "/" // copy the contents, even if Remote already exists
	}
	return c.copyPaths(ctx, o)
}

// CopyFrom copies o.Remote on a host to o.Local, following the rules of CopyTo. If o.Local is a
// directory, the source is copied into it. A symlink that points outside a copied directory causes
// filecopy.ErrOutsideLink, unless o.OutsideLinks is set. Downloading a directory never modifies an
// existing local .git; see filecopy.Pull.
func (c *Client) CopyFrom(ctx context.Context, o CopyOptions) (CopyResult, error) {
	o.Push, o.From, o.To, o.ConfineLinks = false, withoutFinalSlash(o.Remote), o.Local, !o.OutsideLinks
	if !namesEntry(o.From) && isDirectory(o.Local) {
		return CopyResult{}, fmt.Errorf("%q has no name to use in %q; copy it to a new directory", o.Remote, o.Local)
	}
	return c.copyPaths(ctx, o)
}

// isDirectory reports whether a local path is an existing directory, is empty, or ends with a
// slash.
func isDirectory(local string) bool {
	info, err := os.Stat(local)
	if err == nil && info.IsDir() {
		return true
	}
	return local == "" || strings.HasSuffix(local, "/")
}

// withoutFinalSlash removes trailing slashes, so that Copy copies a directory itself rather than
// its contents.
func withoutFinalSlash(source string) string { return cmp.Or(strings.TrimRight(source, "/"), source) }

// namesEntry reports whether a remote path ends in a file or directory name, unlike "dir/", ".",
// ".." and "~".
func namesEntry(remote string) bool {
	_, name := path.Split(remote)
	return name != "" && name != "." && name != ".." && remote != "~"
}

// copyPaths is the shared implementation of CopyTo and CopyFrom.
func (c *Client) copyPaths(ctx context.Context, o CopyOptions) (CopyResult, error) {
	begun := time.Now()
	if o.Progress != nil {
		o.Progress(CopyProgress{Step: CopyStarting})
	}
	id, copied, err := c.Copy(ctx, o)
	if err != nil {
		return CopyResult{}, err
	}
	if copied.Unread > 0 {
		return CopyResult{}, &CopyError{JobID: id, Err: fmt.Errorf("%d files or directories could not be copied", copied.Unread)}
	}
	result := CopyResult{JobID: id, Path: copied.Path, Bytes: copied.Bytes, ResumedFrom: max(copied.Bytes-copied.Sent, 0)}
	if o.Progress != nil {
		o.Progress(CopyProgress{Step: CopyEnding, Done: copied.Bytes, Total: copied.Bytes, Sent: copied.Sent, Resumed: result.ResumedFrom})
	}
	local := copied.Path
	if o.Push {
		local = o.Local
	}
	result.SHA256, result.Took = filecopy.Checksum(ctx, local), time.Since(begun)
	return result, ctx.Err()
}
