package filecopy

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/internal/disk/room"
)

func TestVerifyFindsAChangeWithTheSameSizeAndTime(t *testing.T) {
	src, dst := t.TempDir(), t.TempDir()
	for file, text := range map[string]string{src + "/map": "new", dst + "/map": "old"} {
		write(t, file, text, 0o644)
		if err := os.Chtimes(file, time.Unix(1000, 0), time.Unix(1000, 0)); err != nil {
			t.Fatal(err)
		}
	}
	mustCopy(t, "pull", src+"/", dst, Options{})
	wantText(t, dst+"/map", "old")
	mustCopy(t, "pull", src+"/", dst, Options{Verify: true})
	wantText(t, dst+"/map", "new")
}

func TestOnlyFilesWithTheContentsOfTheSourceAreDelivered(t *testing.T) {
	src, dst := t.TempDir(), t.TempDir()
	for _, name := range []string{"new", "equal", "kept", ".git/config"} {
		write(t, filepath.Join(src, name), "job", 0o644)
	}
	for name, text := range map[string]string{"equal": "job", "kept": "own", ".git/config": "own"} {
		write(t, filepath.Join(dst, name), text, 0o644)
	}
	var mu sync.Mutex
	got := map[string]string{}
	o := Options{NoClobber: true, Verify: true, Delivered: func(local string, a Arrival) {
		mu.Lock()
		defer mu.Unlock()
		got[local] = a.Path
	}}
	mustCopy(t, "pull", src+"/", dst, o)
	mustCopy(t, "pull", src+"/kept", filepath.Join(dst, "renamed"), o)
	want := map[string]string{filepath.Join(dst, "new"): "new", filepath.Join(dst, "equal"): "equal", filepath.Join(dst, "renamed"): "kept"}
	if !maps.Equal(got, want) {
		t.Errorf("delivered %v, want %v", got, want)
	}
}

func TestAPullBringsOnlyAShortListOfResults(t *testing.T) {
	src, list := t.TempDir(), filepath.Join(t.TempDir(), "list")
	t.Setenv(room.ResultsEnv, list)
	want := func(want string) {
		t.Helper()
		got := "no call"
		mustCopy(t, "pull", src, t.TempDir(), Options{Results: func(listing []byte) { got = string(listing) }})
		if got != want {
			t.Errorf("the listing is %.20q, want %q", got, want)
		}
	}
	want("") // the agent has none
	write(t, list, "entries", 0o600)
	want("entries")
	write(t, list, strings.Repeat("e", maxShortResults+1), 0o600)
	want("")
}
