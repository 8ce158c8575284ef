//go:build unix

package localchanges

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/filecopy"
	"rcd/internal/files/manifest"
	"rcd/internal/files/worktree"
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
func uploaded(t *testing.T, more ...string) Data {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "manifest")
	script(t, dir, "mkdir a z; printf cat | tee a/x a-b labels z/y "+strings.Join(more, " ")+"; ln -s labels link")
	source := &filecopy.VolumeSource{ID: "here", Dir: dir}
	var err error
	source.Tree, err = filecopy.ReadVolumeTree(t.Context(), dir, filecopy.Options{})
	must(t, err)
	source.Changed, err = ChangeTimes(t.Context(), dir)
	must(t, err)
	must(t, source.WriteManifest(file))
	d := Data{Project: dir, Dir: dir, Source: "here", Manifest: file}
	must(t, d.SaveSums(t.Context()))
	return d
}

func check(t *testing.T, d Data) Summary {
	t.Helper()
	found, err := d.Check(t.Context(), func() {})
	must(t, err)
	return found
}

const (
	renameKeepingTime  = "printf dog >new; touch -r labels new; mv new labels"
	rewriteKeepingTime = "touch -r labels ../time; printf dog >labels; touch -r ../time labels"
)

func TestOnlyChangesToTheDataCount(t *testing.T) {
	for _, c := range []struct{ edit, source, want string }{
		{"", "here", "0 0 "},
		{"printf dog >labels", "other", "1 0 labels"},
		{renameKeepingTime, "here", "1 0 labels"},
		{rewriteKeepingTime, "here", "1 0 labels"},
		{rewriteKeepingTime + "; chmod 600 labels", "other", "1 0 labels"},
		{"mv a/x z", "here", "2 1 z/x"},
		{"rm -r z", "here", "1 1 z/y"},
		{"ln -sf a-b link", "here", "1 0 link"},
		{"ln -sf /dev/null labels", "here", "1 0 labels"},
		{"rm -r z; ln -s .. z", "here", "2 1 z"},
		{"rm labels; mkdir labels", "here", "1 1 labels"},
		{"rm -r z; touch z", "here", "2 1 z"},

		{"touch -d 2001-01-01 labels; chmod -R go-r .", "here", "0 0 "},
		{"cp labels new; mv new labels", "other", "0 0 "},
		{"rm -r z; mkdir ../unmounted; ln -s ../unmounted z", "here", "0 0 "},
		{"mkdir a/empty", "here", "0 0 "},
		{"touch .DS_Store a/._x z/Thumbs.db", "here", "0 0 "},
		{"mkdir a/.ssh; touch a/.ssh/id_rsa .x.rc-part .rc-unfetched; mkfifo pipe", "here", "0 0 "},
		{"mkdir -p .cache/x a/__pycache__ new; touch .cache/x/y a/__pycache__/m.pyc new/labels.cache z/cache-1f.arrow a/x.lock", "here", "0 0 "},
		{"mkdir hub; touch hub/CACHEDIR.TAG hub/blob", "here", "0 0 "},
		{"mkdir cache; touch cache/features.npy cached_train_bert_128 z/train_cache.pkl", "here", "0 0 "},
		{"touch z/cachet.jpg", "here", "1 0 z/cachet.jpg"},
		{"touch z/data-1f.arrow", "here", "1 0 z/data-1f.arrow"},
		{"rm -r *; touch .gitkeep", "here", "0 0 "}, // like deleting the directory to save space
	} {
		d := uploaded(t)
		d.Source = c.source
		script(t, d.Dir, c.edit)
		for range 2 { // the second check uses the checksums of the first
			found := check(t, d)
			if got := fmt.Sprint(found.Files, found.Deleted, " ", found.Example); got != c.want {
				t.Errorf("%s: got %q, want %q", c.edit, got, c.want)
			}
		}
	}
}

func TestUploadedDesktopMetadataCountsButUploadedCachesDoNot(t *testing.T) {
	for edit, want := range map[string]string{
		"printf dog >thumbs.db":    "thumbs.db",
		"rm a/._x":                 "a/._x",
		"ln -s labels ._new":       "._new",
		"printf dog >.DS_Store":    "",
		"rm .DS_Store":             "",
		"printf dog >labels.cache": "",
		"rm labels.cache":          "",
		"printf dog >cached.npy":   "cached.npy",
	} {
		d := uploaded(t, "thumbs.db", "a/._x", ".DS_Store", "labels.cache", "cached.npy")
		script(t, d.Dir, edit)
		if found := check(t, d); found.Example != want {
			t.Errorf("%s: got %+v, want %q", edit, found, want)
		}
	}
}

func TestWithoutChecksumsADoubtfulFileCounts(t *testing.T) {
	d := uploaded(t)
	must(t, os.Remove(d.openSums().uploadedFile))
	script(t, d.Dir, rewriteKeepingTime)
	if found := check(t, d); found.Files != 1 {
		t.Errorf("got %+v, want one changed file", found)
	}
}

func TestAnEditDuringTheUploadGetsNoChecksum(t *testing.T) {
	d := uploaded(t)
	must(t, os.Remove(d.openSums().uploadedFile))
	script(t, d.Dir, rewriteKeepingTime)
	must(t, d.SaveSums(t.Context()))
	if found := check(t, d); found.Files != 1 {
		t.Errorf("got %+v, want one changed file", found)
	}
}

func TestOnlyTheNextEditIsANewDifference(t *testing.T) {
	for name, prepare := range map[string]func(Data) error{
		"manifest":     func(Data) error { return nil },
		"no manifest":  func(d Data) error { return os.Remove(d.Manifest) },
		"old manifest": func(d Data) error { return manifest.Write(d.Manifest, manifest.Header{Since: 1}, nil) },
	} {
		d := uploaded(t)
		must(t, prepare(d))
		script(t, d.Dir, "printf cow >labels")
		seen := map[string]bool{}
		for _, c := range []struct {
			edit  string
			isNew bool
		}{
			{"", true},
			{"touch labels a/x z/y.cache; chmod 600 labels", false},
			{rewriteKeepingTime, true},
			{"rm a/x", name == "manifest"},
			{"touch new", true},
			{"rm new", false},
			{"", false},
		} {
			script(t, d.Dir, c.edit)
			found := check(t, d)
			isNew := false
			for _, ids := range found.Differences {
				isNew = isNew || !slices.ContainsFunc(ids, func(id string) bool { return seen[id] })
				for _, id := range ids {
					seen[id] = true
				}
			}
			if found.Files == 0 || found.NoRecord != (name != "manifest") || isNew != c.isNew {
				t.Errorf("%s, %q: got %+v, want changes, and a new one: %v", name, c.edit, found, c.isNew)
			}
		}
	}
}

func TestALargeDirectoryIsComparedCompletely(t *testing.T) {
	d := uploaded(t, "$(seq 600)")
	script(t, d.Dir, "printf horse | tee 1 299 600; rm 77")
	if found := check(t, d); found.Files != 4 || found.Uploaded != 605 {
		t.Errorf("got %+v, want 4 of 605 files", found)
	}
}

func TestAnIncompleteCheckFails(t *testing.T) {
	d := uploaded(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := d.Check(ctx, func() {}); !errors.Is(err, context.Canceled) {
		t.Errorf("after an interruption: got %v", err)
	}
}

func TestADamagedManifestCountsAsNoRecord(t *testing.T) {
	d := uploaded(t)
	info, err := os.Stat(d.Manifest)
	must(t, err)
	must(t, os.Truncate(d.Manifest, info.Size()-5))
	if found := check(t, d); !found.NoRecord || found.Files != 5 {
		t.Errorf("got %+v, want 5 files without a record", found)
	}
}

func TestAnUnreadableDirectoryHidesNoOtherChange(t *testing.T) {
	d := uploaded(t)
	root, err := os.OpenRoot(d.Dir)
	must(t, err)
	defer func() { _ = root.Close() }()
	// Permissions do not stop the superuser, but a path that is too long does.
	must(t, root.MkdirAll("a"+strings.Repeat("/"+strings.Repeat("d", 200), 25), 0o700))
	script(t, d.Dir, "printf horse >z/y")
	if found := check(t, d); len(found.Unread) != 1 || found.Files != 1 || !slices.Equal(found.Edited, []string{"z/y"}) {
		t.Errorf("got %+v, want one unread directory and the edit", found)
	}
	changed, unread, err := FindOutputs(t.Context(), d.Dir, d.Dir, func(e worktree.Entry) bool { return e.Path == "z/y" })
	if len(changed) != 1 || len(unread) != 1 || err != nil {
		t.Errorf("got %v, %v and %v, want the edit and one unread directory", changed, unread, err)
	}
}
