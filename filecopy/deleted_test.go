package filecopy

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/disk/room"
)

func TestACopyReportsWhatTheHostHasDeleted(t *testing.T) {
	base := t.TempDir()
	t.Chdir(base)
	write(t, "job/out/model", "weights", 0o644)
	write(t, "elsewhere", "text", 0o644)
	dir, elsewhere := filepath.Join(base, "job"), filepath.Join(base, "elsewhere")
	t.Chdir(dir)
	const message = "deleted on Monday"
	for _, c := range []struct {
		all        bool
		way, path  string
		want       error
		says, note bool
	}{
		{true, "pull", "out", ErrDeleted, true, false},
		{true, "pull", dir + "/out", ErrDeleted, true, false},
		{true, "push", "out", ErrDeleted, true, false},
		{true, "pull", elsewhere, nil, false, false},
		{true, "pull", dir + "s", ErrNotFound, false, false},
		{false, "pull", "train.py", ErrNotFound, true, false},
		{false, "pull", "out/model", nil, false, false},
		{false, "pull", ".", nil, false, true},
	} {
		t.Setenv(room.DeletedEnv, room.Deleted{Dir: dir, All: c.all, Message: message}.Encode())
		from, to := c.path, t.TempDir()
		if c.way == "push" {
			from, to = elsewhere, c.path
		}
		var notes []string
		_, err := between(t, c.way, from, to, Options{Note: func(line string) { notes = append(notes, line) }})
		if !errors.Is(err, c.want) || errors.Is(err, ErrDeleted) != (c.want == ErrDeleted) || (c.want != nil && !errors.Is(err, ErrNotFound)) {
			t.Errorf("%+v: %v", c, err)
		}
		if says := err != nil && strings.Contains(err.Error(), message); says != c.says || slices.Contains(notes, message) != c.note {
			t.Errorf("%+v: %v, notes %q", c, err, notes)
		}
	}
}
