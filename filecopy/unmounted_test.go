//go:build linux

package filecopy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/files/volumedir"
)

func TestCopiesDoNotUseTheDiskBeneathAnUnmountedShare(t *testing.T) {
	home, from := withoutLinks(volumeHome(t)), filepath.Join(t.TempDir(), "f")
	at := func(name string) string { return filepath.Join(home, name) }
	for _, file := range []string{from, at("listed/stale/f"), at("reused/f")} {
		write(t, file, "row", 0o644)
	}
	for _, err := range []error{os.Mkdir(at("manual"), 0o755), os.Symlink("manual", at(volumedir.Parent))} {
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(volumedir.UnmountedEnv, volumedir.Unmounted{at("listed"): true, at("manual"): false, at("reused"): false}.String())
	want := func(what string, err error, refused bool) {
		t.Helper()
		if refused != (err != nil) || (refused && !strings.Contains(err.Error(), "is not mounted")) {
			t.Errorf("%s: got %v, want a refusal: %v", what, err, refused)
		}
	}
	_, err := SeedVolume(t.Context(), volumeHost(t), "rc-volumes/ann/project/data", "", VolumeTree{}, Options{})
	want("seed", err, true)
	for to, refused := range map[string]bool{at("listed/new/f"): true, "~/manual": true, at("rc-volumes/x/"): true, at("reused"): false, at("listed2"): false} {
		_, err := Push(t.Context(), volumeHost(t), from, to, Options{})
		want("push to "+to, err, refused)
	}
	for dir, refused := range map[string]bool{"listed/stale": true, "listed/missing": false, "reused": false} {
		_, err := InspectVolume(t.Context(), volumeHost(t), at(dir), VolumeQuery{}, Options{})
		want("inspect "+dir, err, refused)
	}
	_, err = Pull(t.Context(), volumeHost(t), at("listed/stale"), t.TempDir(), Options{})
	want("rescue", err, false)
	if !isEmptyDir(at("manual")) {
		t.Error("the mount point has files")
	}
}
