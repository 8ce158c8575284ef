package volume

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/text/suggest"
	"rcd/model"
)

func TestForgettingAVolumeNeedsNoHost(t *testing.T) {
	const dir = "rc-volumes/{user}/p/out"
	for _, entry := range []string{"out:outputs", "out=dead:" + dir + ":outputs"} {
		for _, name := range []string{"HOME", "XDG_CACHE_HOME", "XDG_STATE_HOME"} {
			t.Setenv(name, t.TempDir())
		}
		root := t.TempDir()
		file := filepath.Join(root, project.FileName)
		if err := os.WriteFile(file, []byte("defaults:\n  volume:\n    - "+entry+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		var notes string
		declined := errors.New("declined")
		s := &Session{Note: func(m suggest.Message) { notes += m.Line() }, Confirm: func(string) error { return declined }}
		var errFile, errStore error
		s.File, errFile = project.OpenVolumeFile(root, "")
		s.store, errStore = volumestate.Open("cluster", "ann")
		if err := errors.Join(errFile, errStore); err != nil {
			t.Fatal(err)
		}
		err := s.store.UpdateCheckout(t.Context(), s.File.Checkout, func(c *volumestate.Checkout) {
			c.Place(volumestate.Slot{Path: "out"}, model.Volume{Hosts: []string{"dead"}, Dir: dir}, volumestate.Created)
		})
		if err != nil {
			t.Fatal(err)
		}

		// Forget asks for confirmation only if it must edit .rc.yaml, which is the case for an
		// entry that names a directory.
		if strings.Contains(entry, "=") {
			if _, err := s.Forget(t.Context(), "out"); !errors.Is(err, declined) {
				t.Errorf("%s: got %v, want a question", entry, err)
			}
			s.Confirm = func(string) error { return nil }
		}
		if _, err := s.Forget(t.Context(), "out"); err != nil {
			t.Fatalf("%s: %v", entry, err)
		}
		if all, err := s.locate(t.Context()); err != nil || len(all) > 0 {
			t.Errorf("%s: the checkout still has %v (%v)", entry, all, err)
		}
		if data, _ := os.ReadFile(file); !strings.HasSuffix(string(data), "- out:outputs\n") {
			t.Errorf("%s became %s", entry, data)
		}
		if want := "--attach dead:rc-volumes/ann/p/out"; !strings.Contains(notes, want) {
			t.Errorf("%s: got the notes %q, want %s", entry, notes, want)
		}
	}
}
