package workdir

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"rcd/internal/disk/room"
)

func TestSpareDirectoriesGoOnlyIfThatMakesRoom(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "ann", 1, 1)
	var dirs []SpareDir
	removed := ""
	for _, name := range []string{"older", "newer"} {
		dir := filepath.Join(h.base, name)
		h.must(errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "model.pt"), contents(name, 10), 0o600)))
		dirs = append(dirs, SpareDir{dir, func(context.Context) error { removed += name; return os.RemoveAll(dir) }})
	}
	h.SetSpare(map[uint64][]SpareDir{0: dirs})
	h.fill(30)
	if err := h.free(t.Context(), h.Roots()[0], room.Space{Bytes: 60 * unit}); err == nil || removed != "" {
		t.Errorf("for files that cannot fit: removed %q, error %v", removed, err)
	}
	if err := h.free(t.Context(), h.Roots()[0], room.Space{Bytes: 28 * unit}); err != nil || removed != "older" {
		t.Errorf("for files that fit without the older one: removed %q, error %v", removed, err)
	}
}
