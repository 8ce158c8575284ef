package staging

import (
	"errors"
	"fmt"
	"syscall"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/text/suggest"
)

// ChangedError reports a path that no longer matches the input of the plan.
type ChangedError struct{ Path string }

func (e *ChangedError) Error() string { return localpath.Quoted(e.Path) + " changed during the fetch" }

// ErrFull indicates that the destination is out of disk space or over its quota.
var ErrFull = errors.New("the disk is full")

// quotaError is the variant of ErrFull for an exceeded disk quota.
type quotaError struct{}

func (quotaError) Error() string { return "your disk quota is exceeded" }
func (quotaError) Unwrap() error { return ErrFull }

// CannotWrite rewrites a disk space or permission error to show the destination instead of the
// staging file, and suggests a next step for the job or array id. It returns other errors, and nil,
// unchanged.
func CannotWrite(id, local string, err error) error {
	switch cause, _ := errors.AsType[syscall.Errno](err); cause {
	case syscall.EDQUOT:
		return fmt.Errorf("cannot write to %q: %w; free some space, or name only the paths that you need", local, quotaError{})
	case syscall.ENOSPC:
		return fmt.Errorf("cannot write to %q: %w; free some space, or name only the paths that you need", local, ErrFull)
	case syscall.EROFS, syscall.EACCES:
		return suggest.Textf("cannot write to %q: %v", local, cause).
			With(suggest.Template("Put the files elsewhere", "cp", id+":PATH", "NEW_DIR")).Err()
	}
	return err
}
