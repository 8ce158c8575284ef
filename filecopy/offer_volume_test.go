//go:build linux

package filecopy

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"rcd/internal/files/volumedir"
)

func TestAVolumeIsScannedOnlyForItsUserAndNeverThroughALink(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	for _, name := range []string{"private/key", "out/a/log", "out/b"} {
		write(t, home+"/"+name, "text", 0o600)
	}
	must(t, os.Symlink("../private", home+"/out/link"), volumedir.Owner{Home: home, User: "ann"}.Save("out", volumedir.Record{}))
	out, err := os.Stat(home + "/out")
	must(t, err)
	for _, c := range []struct{ user, dir, named, scanned, want string }{
		{"ann", "out", "", ".", "a a/log b link"},
		{"ann", "out", "", "a", "a a/log"},
		{"ann", "out", "link/key ../private /", "link", "link"},
		{"ann", ".", "", ".", "not added"},
		{"ann", "out/link", "", ".", "not added"},
		{"bob", "out", "a/log", ".", "a a/log not added"},
	} {
		t.Setenv("RC_SUBMITTER", c.user)
		q := VolumeParts{Named: bytes.Fields([]byte(c.named)), Scanned: bytes.Fields([]byte(c.scanned))}
		offer, err := RequestVolume(t.Context(), served(t), c.dir, q, Options{})
		must(t, err)
		var got []string
		for f := range offer.Files() {
			got = append(got, f.Path)
		}
		if offer.NotAdded() {
			got = append(got, "not added")
		}
		if local := offer.IsLocal(out); strings.Join(got, " ") != c.want || local != (c.dir == "out") {
			t.Errorf("%+v: got %q, local: %v", c, got, local)
		}
		offer.Finish()
	}
}

func TestAVolumeListCanBeLimited(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/"+strings.Repeat("n", 200), nil, 0o600))
	all := VolumeParts{Named: [][]byte{[]byte(".")}}
	if _, err := RequestVolume(t.Context(), volumeHost(t), dir, all, Options{MaxOffer: 200}); !errors.Is(err, ErrLongOffer) {
		t.Errorf("got %v, want ErrLongOffer", err)
	}
	offer, err := RequestVolume(t.Context(), volumeHost(t), dir, all, Options{MaxOffer: 2000})
	must(t, err)
	offer.Finish()
}
