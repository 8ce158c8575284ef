//go:build unix

package localchanges

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/filecopy"
	"rcd/internal/manifest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// script runs shell commands in dir. It sleeps first, because file timestamps have a coarse
// resolution.
func script(t *testing.T, dir, commands string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", "sleep 0.02\n"+commands)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", commands, err, out)
	}
}

// uploaded creates a directory and the manifest that uploading it would write. The names "a-b" and
// "a/x" test the ordering: "a-b" sorts first as a string, but a directory walk visits "a/x" first.
func uploaded(t *testing.T, more ...string) (dir, file string) {
	dir, file = t.TempDir(), filepath.Join(t.TempDir(), "manifest")
	script(t, dir, "mkdir a z; printf cat | tee a/x a-b labels z/y "+strings.Join(more, " ")+"; ln -s labels link")
	source := &filecopy.VolumeSource{ID: "here", Dir: dir}
	var err error
	source.Tree, err = filecopy.ReadVolumeTree(t.Context(), dir, filecopy.Options{})
	must(t, err)
	source.Changed, err = ChangeTimes(t.Context(), dir)
	must(t, err)
	must(t, source.WriteManifest(file))
	return dir, file
}

func check(ctx context.Context, t *testing.T, dir, file, source string) Summary {
	m, err := manifest.Open(file)
	must(t, err)
	return Start(ctx, m, dir, dir, source).Wait(t.Context())
}

func TestEveryKindOfLocalChangeIsNoticed(t *testing.T) {
	const keepTime = "printf dog >new; touch -r labels new; mv new labels"
	for _, c := range []struct{ edit, source, want string }{
		{"", "here", "0 0 "},
		{"printf dog >labels", "other", "1 0 labels"},
		{"touch -d 2001-01-01 labels", "other", "1 0 labels"},
		{keepTime, "here", "1 0 labels"},
		{keepTime, "other", "0 0 "}, // a copy of the checkout has other ctimes
		{"mv a/x z", "here", "2 0 a/x"},
		{"rm -r z", "here", "1 1 z/y"},
		{"mkdir a/empty", "here", "0 1 a/empty"},
		{"ln -sf a-b link", "here", "1 0 link"},
		{"rm labels; mkdir labels", "here", "0 1 labels"},
		{"touch .DS_Store a/._x z/Thumbs.db", "here", "0 0 "},
		{"mkdir a/.ssh; touch a/.ssh/id_rsa .x.rc-part .rc-unfetched; mkfifo pipe", "here", "0 0 "},
	} {
		dir, file := uploaded(t)
		script(t, dir, c.edit)
		found := check(t.Context(), t, dir, file, c.source)
		if got := fmt.Sprint(found.Files, found.Dirs, " ", found.Example); got != c.want || found.Incomplete != nil {
			t.Errorf("%s: got %q and %v, want %q", c.edit, got, found.Incomplete, c.want)
		}
	}
}

func TestUploadedFilesCountEvenIfTheyLookLikeDesktopMetadata(t *testing.T) {
	for edit, want := range map[string]string{
		"printf dog >thumbs.db": "thumbs.db",
		"rm a/._x":              "a/._x",
		"mkdir ._new":           "._new",
		"ln -s labels ._new":    "._new",
		"printf dog >.DS_Store": "",
		"rm .DS_Store":          "",
	} {
		dir, file := uploaded(t, "thumbs.db", "a/._x", ".DS_Store")
		script(t, dir, edit)
		if found := check(t.Context(), t, dir, file, "here"); found.Example != want {
			t.Errorf("%s: got %+v, want %q", edit, found, want)
		}
	}
}

func TestWithoutRecordsLaterChangesAreNoticed(t *testing.T) {
	for edit, want := range map[string]string{"": "", "touch -d 2001-01-01 labels": "labels", "rm z/y": "z", "rm labels": "."} {
		dir, file := uploaded(t)
		must(t, manifest.Write(file, manifest.Header{Since: time.Now().UnixNano()}, nil))
		script(t, dir, edit)
		if found := check(t.Context(), t, dir, file, "here"); found.Example != want {
			t.Errorf("%s: got %+v, want %q", edit, found, want)
		}
	}
}

func TestACheckSaysWhenItIsIncomplete(t *testing.T) {
	dir, file := uploaded(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if found := check(ctx, t, dir, file, "here"); found != (Summary{Incomplete: context.Canceled}) {
		t.Errorf("out of time: got %+v", found)
	}
	if found := (&Check{}).Wait(ctx); found.Incomplete == nil {
		t.Errorf("with a file system that hangs: got %+v", found)
	}
	info, err := os.Stat(file)
	must(t, err)
	must(t, os.Truncate(file, info.Size()-5))
	if found := check(t.Context(), t, dir, file, "here"); !errors.Is(found.Incomplete, manifest.ErrDamaged) {
		t.Errorf("with a truncated manifest: got %+v", found)
	}
}
