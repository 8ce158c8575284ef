package filecopy

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/disk/room"
	"rcd/internal/text/slashpath"
)

// ErrDeleted means that the host has deleted the job's directory. Errors that match it also match
// ErrNotFound, and their message says when and why the directory was deleted.
var ErrDeleted = errors.New("the host has deleted the directory of the job")

// deletion describes what the host has deleted from the job's directory. The zero value means that
// nothing was deleted.
type deletion room.Deleted

// covers reports whether a requested path is inside the affected job directory.
func (d deletion) covers(name string) bool {
	if d.Dir == "" || name == "~" || strings.HasPrefix(name, "~/") {
		return false
	}
	return !filepath.IsAbs(name) || slashpath.Within(filepath.Clean(name), d.Dir)
}

func (d deletion) coversAny(r *request) bool {
	return d.covers(string(r.Path)) || slices.ContainsFunc(r.More, func(name []byte) bool { return d.covers(string(name)) })
}

// refuses reports whether r requests a path in a job directory that was deleted entirely.
func (d deletion) refuses(r *request) bool { return d.All && d.coversAny(r) }

func (d deletion) refusal() error { return &userError{d.Message, errors.Join(ErrDeleted, ErrNotFound)} }

// explain tells the user about a partial deletion. It appends the explanation to a not-found error,
// or sends it as a note if the pull may be missing files.
func (d deletion) explain(r *request, s *source, err error) error {
	switch {
	case !d.coversAny(r):
	case errors.Is(err, ErrNotFound):
		return &userError{err.Error() + "; " + d.Message, ErrNotFound}
	case err != nil:
	case s.unread > 0, slices.ContainsFunc(s.origins, func(o *origin) bool { return o.info.IsDir() }):
		s.note(d.Message)
	}
	return err
}
