package filecopy

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/room"
)

// ErrDeleted means that the host no longer has the directory of the job. The text of the error states when and why
// it was deleted. Such an error also matches ErrNotFound.
var ErrDeleted = errors.New("the host has deleted the directory of the job")

// deletion is what the host has deleted of the directory in which Serve works. The zero value is nothing.
type deletion room.Deleted

// covers reports whether a path of a request is in the directory of the job.
func (d deletion) covers(name string) bool {
	if d.Dir == "" || name == "~" || strings.HasPrefix(name, "~/") {
		return false
	}
	return !filepath.IsAbs(name) || strings.HasPrefix(filepath.Clean(name)+"/", d.Dir+"/")
}

func (d deletion) coversAny(r *request) bool {
	return d.covers(string(r.Path)) || slices.ContainsFunc(r.More, func(name []byte) bool { return d.covers(string(name)) })
}

// refuses reports whether a request names a directory that is gone.
func (d deletion) refuses(r *request) bool { return d.All && d.coversAny(r) }

func (d deletion) refusal() error { return &userError{d.Message, errors.Join(ErrDeleted, ErrNotFound)} }

// explain adds the deletion to the error of a missing source, or to the notes of a pull that may lack files.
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
