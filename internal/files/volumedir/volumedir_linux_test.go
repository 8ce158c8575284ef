package volumedir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	project = "rc-volumes/ann/yolo/"
	retired = ".out.retired-20270101T000000Z"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// homeWith returns an owner whose home has these files, of four bytes each.
func homeWith(t *testing.T, files ...string) Owner {
	t.Helper()
	o := Owner{Home: t.TempDir(), User: "ann"}
	for _, name := range files {
		must(t, os.MkdirAll(filepath.Dir(o.at(name)), 0o755), os.WriteFile(o.at(name), []byte("data"), 0o644))
	}
	return o
}

func (o Owner) at(name string) string { return Resolve(o.Home, name) }

func (o Owner) has(name string) bool {
	_, err := os.Lstat(o.at(name))
	return err == nil
}

func stored(name string) Stored {
	s, _ := ParseStored(project + name)
	return s
}

func TestListFindsEveryKindOfVolumeAndNothingElse(t *testing.T) {
	o := homeWith(t, project+"out/a", project+retired+"/a", project+".data.rc-part/a", project+".old.rc-deleted/a", project+".out.rc/manifest",
		project+"file", project+"\xff/a", "rc-volumes/bob/net/out/a", "private/x/y/z")
	must(t, os.Symlink(o.at("private"), o.at(project+"link")), os.Symlink(o.at("private"), o.at("rc-volumes/ann/link")), os.Symlink(o.at("private"), o.at("rc-volumes/eve")))
	own := []Stored{
		{project + ".data.rc-part", Incomplete, project + "data"}, {project + ".old.rc-deleted", Deleting, project + "old"},
		{project + retired, Retired, project + "out"}, {project + "out", Live, project + "out"},
	}
	bobs := Stored{"rc-volumes/bob/net/out", Live, "rc-volumes/bob/net/out"}
	for user, want := range map[string][]Stored{"ann": own, "": append(slices.Clone(own), bobs), "eve": nil, "zoe": nil} {
		found, err := o.List(user, 100)
		if err != nil || !slices.EqualFunc(found, want, func(f Found, s Stored) bool { return f.Stored == s }) {
			t.Errorf("user %q: got %v, %v; want %v", user, found, err, want)
		}
	}
	if found, _ := o.List("", 2); len(found) != 2 {
		t.Errorf("got %d volumes despite a limit of 2", len(found))
	}
}

func TestOnlyAMissingParentIsEmpty(t *testing.T) {
	o := homeWith(t, "large/ann/yolo/out/a")
	found, err := o.List("", 100)
	must(t, err, os.Symlink("large", o.at(Parent)))
	if linked, err := o.List("", 100); len(found) != 0 || len(linked) != 1 || err != nil {
		t.Errorf("got %v without a link, and %v, %v with one", found, linked, err)
	}

	// The kernel would follow this link to the open directory, although that has no path.
	open, err := os.Open(o.at("large"))
	must(t, err, os.RemoveAll(o.at("large")))
	defer func() { _ = open.Close() }()
	for _, target := range []string{"large", "/proc/self/fd/" + strconv.Itoa(int(open.Fd()))} {
		must(t, os.Remove(o.at(Parent)), os.Symlink(target, o.at(Parent)))
		if _, err := o.List("", 100); err == nil {
			t.Errorf("a broken link to %s was listed as empty", target)
		}
	}
}

func TestSizeAndUseIgnoreLinks(t *testing.T) {
	o := homeWith(t, project+"out/a", project+"out/run/b", "private/key")
	long := time.Now().Add(-time.Hour)
	must(t, os.Symlink(o.at("private"), o.at(project+"out/link")), os.Chtimes(o.at(project+"out"), long, long), os.Chtimes(o.at("private/key"), long, long))
	if size, err := o.Measure(t.Context(), stored("out")); err != nil || size.Files != 2 || size.Bytes != 8 || size.Partial {
		t.Errorf("got %+v, %v; want 2 files with 8 bytes", size, err)
	}
	must(t, os.Mkdir(o.at(project+".out.rc"), 0o755), os.Symlink(o.at("private/key"), o.at(project+".out.rc/used")), o.MarkUsed(stored("out")))
	if key, _ := os.Stat(o.at("private/key")); !key.ModTime().Equal(long) {
		t.Error("MarkUsed followed a link")
	}
	must(t, os.RemoveAll(o.at(project+".out.rc")), o.MarkUsed(stored("out")))
	if found, _ := o.List("ann", 100); time.Since(found[0].Used) > time.Minute {
		t.Errorf("last used at %v, want now", found[0].Used)
	}
	if o.MarkUsed(stored("gone")) == nil || o.has(project+".gone.rc") {
		t.Error("MarkUsed recorded a missing volume")
	}
}

func TestRemoveDeletesOneDirectoryAndItsRecords(t *testing.T) {
	o := homeWith(t, project+"out/run/a", project+".out.rc/manifest", project+retired+"/a", project+".out.rc-deleted/a", "private/key")
	must(t, os.Symlink(o.at("private"), o.at(project+"out/link")), os.Chmod(o.at(project+"out/run"), 0), o.Save(project+"out", Record{Created: true}))
	must(t, o.Remove(t.Context(), stored(retired)))
	if o.has(project+retired) || !o.has(project+"out/link") || !o.has(project+".out.rc/manifest") {
		t.Fatal("removing a retired copy must leave exactly the live volume")
	}
	syncing, err := TryLockSync(o.at(project + "out"))
	if err != nil || o.Remove(t.Context(), stored("out")) == nil {
		t.Fatalf("removed a volume during a sync (%v)", err)
	}
	must(t, syncing.Close(), o.Remove(t.Context(), stored("out")))
	if record, _ := o.Lookup(project + "out"); record != nil || o.has(project) || !o.has("private/key") {
		t.Errorf("record: %v, project exists: %v, link target exists: %v", record, o.has(project), o.has("private/key"))
	}
	if err := o.Remove(t.Context(), stored("out")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a repeated removal: got %v, want fs.ErrNotExist", err)
	}
}

func TestAHalfDeletedRetiredCopyCannotBeRestored(t *testing.T) {
	o := homeWith(t, project+retired+"/a", project+retired+"/b")
	ctx := &endsWhenGone{Context: t.Context(), files: []string{o.at(project + retired + "/a"), o.at(project + retired + "/b")}}
	if err := o.Remove(ctx, stored(retired)); err == nil || o.has(project+retired) {
		t.Fatalf("after an interruption: got %v, and the copy still has its name: %v", err, o.has(project+retired))
	}
	must(t, o.Remove(t.Context(), stored(retired)))
	if o.has(project) {
		t.Error("a repeated removal has left files")
	}
}

// endsWhenGone is a context that ends when one of its files disappears.
type endsWhenGone struct {
	context.Context
	files []string
}

// Value hides the parent context, which context.Cause would otherwise consult instead of Err.
func (c *endsWhenGone) Value(any) any { return nil }

func (c *endsWhenGone) Err() error {
	for _, name := range c.files {
		if _, err := os.Lstat(name); err != nil {
			return context.Canceled
		}
	}
	return nil
}

func TestAMarkerIsNeverReadThroughALink(t *testing.T) {
	for link, target := range map[string]string{".out.rc": "private/.out.rc", ".out.rc/moved": "private/.out.rc/moved"} {
		o := homeWith(t, project+retired+"/a")
		must(t, WriteMarker(o.at("private/out"), Marker{To: []string{"far"}, Retired: retired}))
		must(t, os.MkdirAll(filepath.Dir(o.at(project+link)), 0o755), os.Symlink(o.at(target), o.at(project+link)))
		if marker, err := ReadMarker(o.at(project + "out")); marker != nil || err == nil {
			t.Errorf("a link at %s: got %+v, %v; want an error", link, marker, err)
		}
	}
}

func TestADeletionNeverFollowsALink(t *testing.T) {
	for link, target := range map[string]string{"ann": "bob", "ann/yolo": "bob/yolo", "ann/yolo/out": "bob/yolo/out"} {
		const theirs = "rc-volumes/bob/yolo/out/best.pt"
		o := homeWith(t, theirs)
		must(t, os.MkdirAll(filepath.Dir(o.at(Parent+"/"+link)), 0o755), os.Symlink(o.at(Parent+"/"+target), o.at(Parent+"/"+link)))
		s := stored("out")
		for _, err := range []error{o.Clear(t.Context(), s, "."), o.Clear(t.Context(), s, "best.pt"), o.Remove(t.Context(), s)} {
			if !errors.Is(err, errLink) || !o.has(theirs) {
				t.Errorf("a link at %s: got %v, and their file exists: %v", link, err, o.has(theirs))
			}
		}
	}
}

func TestADeletionNeverEntersAMount(t *testing.T) {
	runtime.LockOSThread() // the new mount namespace belongs to this thread, and ends with it
	if unix.Unshare(unix.CLONE_NEWNS) != nil {
		t.Skip("only root can mount: run the tests as root")
	}
	must(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	const theirs = "theirs/out/run/best.pt"
	for point, source := range map[string]string{"": "theirs", "out": "theirs/out", "out/run": "theirs/out/run", "out/run/best.pt": theirs} {
		o, s := homeWith(t, theirs, project+"out/run/best.pt", project+"out/log"), stored("out")
		must(t, unix.Mount(o.at(source), o.at(project+point), "", unix.MS_BIND, ""))
		t.Cleanup(func() { _ = unix.Unmount(o.at(project+point), unix.MNT_DETACH) })
		for _, err := range []error{o.Clear(t.Context(), s, "."), o.Clear(t.Context(), s, "run/best.pt"), o.Remove(t.Context(), s)} {
			if !errors.Is(err, errMount) {
				t.Errorf("a mount at %q: got %v, want a refusal", point, err)
			}
		}
		if err := o.Remove(t.Context(), s); !IsRefusal(err) {
			t.Errorf("a mount at %q: %v does not count as a refusal", point, err)
		}
		if point == "out/run" {
			if size, _ := o.Measure(t.Context(), s); size.Files != 1 {
				t.Errorf("measured %d files, want only the one outside the mount", size.Files)
			}
		}
		// The mount can also appear after the search for mounts.
		parent, err := o.openParent()
		must(t, err)
		if err := parent.remove(t.Context(), "ann"); err == nil || !o.has(theirs) {
			t.Errorf("a late mount at %q: got %v, and their file exists: %v", point, err, o.has(theirs))
		}
		parent.close()
	}
}

func TestOlderKernelsAlsoCompareMounts(t *testing.T) {
	o := homeWith(t, "sub/file")
	open := func(name string) int {
		fd, err := unix.Open(name, unix.O_PATH, 0)
		must(t, err)
		t.Cleanup(func() { _ = unix.Close(fd) })
		return fd
	}
	for other, want := range map[string]bool{o.at("sub"): true, "/proc": false} {
		if same, err := sameMountByRename(open(o.Home), open(other)); err != nil || same != want {
			t.Errorf("%s: got %v, %v; want %v", other, same, err, want)
		}
	}
}
