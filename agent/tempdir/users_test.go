package tempdir

import (
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/files/volumedir"
	"rcd/internal/jobenv/hostenv"
)

var ann, bob = &proc.User{UID: 61001, GID: 61001}, &proc.User{UID: 61002, GID: 61002}

func needRoot(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root can act as other users: run the tests as root")
	}
}

// plant creates a directory of bob, to which all users can write.
func plant(t *testing.T, path string) {
	t.Helper()
	must(t, bob.Do(func() error { return errors.Join(os.Mkdir(path, 0o700), os.Chmod(path, 0o777|os.ModeSticky)) }))
}

func TestAnotherUserCanNeitherReadNorProvideADirectory(t *testing.T) {
	needRoot(t)
	s, parent := load(t, t.TempDir()), newParent(t)
	in := func(name string) string { return filepath.Join(parent.Path, name) }
	usualCache := in(hostenv.CacheDirPrefix + "61001")
	for _, path := range []string{in("ann"), in(nameFor("seed")), usualCache, usualCache + "-1"} {
		plant(t, path)
	}
	if d, err := s.Create(first, ann, Parent{Path: in("ann"), Create: true}, ""); err == nil {
		t.Errorf("a planted parent: got %v, %v", d, err)
	}
	if d, err := s.Create(first, ann, parent, "seed"); !errors.Is(err, ErrNameTaken) {
		t.Errorf("a planted name: got %v, %v", d, err)
	}

	d, err := s.Create(first, ann, parent, "")
	must(t, err)
	place, err := d.Enter(ann)
	must(t, err, os.Remove(place.Temp)) // as rm -r $TMPDIR does
	if bob.Do(func() error { return os.Mkdir(place.Temp, 0o777) }) == nil {
		t.Errorf("another user has replaced %s", place.Temp)
	}
	if again, err := d.Enter(ann); err != nil || again != place {
		t.Errorf("the next job got %v, %v; want %v", again, err, place)
	}
	for _, dir := range []string{place.Temp, place.Cache} {
		must(t, ann.Do(func() error { return os.WriteFile(dir+"/file", nil, 0o644) }))
		if err := bob.Do(func() error { _, err := os.ReadFile(dir + "/file"); return err }); !errors.Is(err, os.ErrPermission) {
			t.Errorf("another user reads in %s: %v", dir, err)
		}
	}
	if kept, ok := s.TakeOver(first.Job, second, bob); ok {
		t.Errorf("the hold of another account got %v", kept)
	}

	// A reboot may empty /tmp, and then the name is free.
	must(t, os.RemoveAll(d.Path))
	plant(t, d.Path)
	if place, err := d.Enter(ann); !errors.Is(err, errTaken) {
		t.Errorf("a replaced directory: got %v, %v", place, err)
	}
	if err := errors.Join(s.Remove(t.Context(), d, ann), volumedir.RemoveTree(t.Context(), d.Path, d.UID)); err != nil || !exists(d.Path) {
		t.Errorf("the other user's directory exists: %v, error %v", exists(d.Path), err)
	}
}

func TestAParentMustBeSafeFromColleagues(t *testing.T) {
	needRoot(t)
	const team = 61000
	member := &proc.User{UID: ann.UID, GID: ann.GID, Groups: []uint32{team}}
	for name, c := range map[string]struct {
		uid, gid    uint32
		mode        uint32
		top, ofUser bool // whether the directory qualifies, and the account's own one in it
	}{
		"a team's":                     {0, team, 0o2775, false, false},
		"a team's with the sticky bit": {0, team, 0o3775, true, true},
		"a colleague's":                {bob.UID, team, 0o1777, false, false},
		"root's":                       {0, 0, 0o755, false, true},
		"the account's with umask 002": {ann.UID, ann.GID, 0o775, true, true},
	} {
		top := filepath.Join(newParent(t).Path, "scratch")
		own := filepath.Join(top, "ann")
		must(t, os.MkdirAll(own, 0o700), os.Chown(own, int(ann.UID), int(ann.GID)), os.Chown(top, int(c.uid), int(c.gid)), unix.Chmod(top, c.mode))
		for path, usable := range map[string]bool{top: c.top, own: c.ofUser} {
			if _, err := load(t, t.TempDir()).Create(first, member, Parent{Path: path}, ""); (err == nil) != usable {
				t.Errorf("%s, %s: got %v, want usable: %v", name, path, err, usable)
			}
		}
	}
}

func TestRemovalDeletesOnlyWhatTheAccountCan(t *testing.T) {
	needRoot(t)
	s, parent := load(t, t.TempDir()), newParent(t)
	d, err := s.Create(first, bob, parent, "")
	project, moved := parent.Path+"/project", d.Temp()+"/project"
	plant(t, project)
	must(t, err, ann.Do(func() error {
		return errors.Join(os.Mkdir(project+"/ann", 0o700), os.WriteFile(project+"/ann/thesis", nil, 0o600))
	}))
	must(t, bob.Do(func() error { return errors.Join(os.WriteFile(project+"/own", nil, 0o600), os.Rename(project, moved)) }))
	for _, u := range []*proc.User{bob, nil} {
		if err := s.Remove(t.Context(), d, u); err == nil || !exists(moved+"/ann/thesis") || exists(moved+"/own") {
			t.Errorf("as %v: error %v, the other user's file exists: %v, the account's: %v", u, err, exists(moved+"/ann/thesis"), exists(moved+"/own"))
		}
	}
}

func TestAModelExpiresBesideAFileThatTheAccountCannotDelete(t *testing.T) {
	needRoot(t)
	s := load(t, t.TempDir())
	d, err := s.Create(first, bob, newParent(t), "")
	model, foreign := d.Temp()+"/model.pt", d.Temp()+"/of-root/other.pt"
	must(t, err, os.Mkdir(filepath.Dir(foreign), 0o700), os.WriteFile(foreign, nil, 0o600), os.WriteFile(model, nil, 0o600))
	if err := s.Clean(t.Context(), d, bob); err == nil || !exists(model) {
		t.Fatalf("error %v, the model exists: %v", err, exists(model))
	}
	for _, k := range s.AllKept() {
		_ = s.RemoveKept(t.Context(), k) // it fails again
	}
	if exists(model) || !exists(foreign) {
		t.Errorf("the model exists: %v, the other user's file: %v", exists(model), exists(foreign))
	}
}

func TestRemovalAfterARestartHasTheGroupsOfTheAccount(t *testing.T) {
	needRoot(t)
	entry, err := user.Lookup("daemon")
	if err != nil {
		t.Skipf("the test needs the account daemon: %v", err)
	}
	uid, errUID := strconv.Atoi(entry.Uid)
	gid, errGID := strconv.Atoi(entry.Gid)
	s, parent := load(t, t.TempDir()), newParent(t)
	must(t, errUID, errGID, os.Chown(parent.Path, 0, gid), unix.Chmod(parent.Path, 0o1770))
	d, err := s.Create(first, &proc.User{UID: uint32(uid), GID: uint32(gid)}, parent, "")
	must(t, err)
	if err := s.Remove(t.Context(), d, nil); err != nil || exists(d.Path) {
		t.Errorf("the directory exists: %v, error %v", exists(d.Path), err)
	}
}

func TestRemovalWithoutRootCopesWithClosedDirectories(t *testing.T) {
	needRoot(t)
	d, err := load(t, t.TempDir()).Create(first, ann, newParent(t), "")
	must(t, err, ann.Do(func() error {
		return errors.Join(os.MkdirAll(d.Temp()+"/a/b", 0o700), os.Chmod(d.Temp()+"/a", 0o500), os.Chmod(d.Path, 0),
			volumedir.RemoveTree(t.Context(), d.Path, d.UID))
	}))
	if exists(d.Path) {
		t.Error("the directory is left")
	}
}

func TestRemovalEntersNoMountAndSucceedsLater(t *testing.T) {
	runtime.LockOSThread() // the new mount namespace belongs to this thread, and ends with it
	if unix.Unshare(unix.CLONE_NEWNS) != nil {
		t.Skip("only root can mount: run the tests as root")
	}
	s, dataset := load(t, t.TempDir()), t.TempDir()
	d, err := s.Create(first, nil, newParent(t), "")
	point := d.Temp() + "/mounted"
	must(t, err, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	must(t, os.WriteFile(dataset+"/file", nil, 0o600), os.WriteFile(d.Temp()+"/own", nil, 0o600), os.Mkdir(point, 0o700),
		unix.Mount(dataset, point, "", unix.MS_BIND, ""))
	err = s.Remove(t.Context(), d, nil)
	must(t, unix.Unmount(point, 0))
	if err == nil || !exists(dataset+"/file") || exists(d.Temp()+"/own") {
		t.Errorf("error %v, the mounted file exists: %v, the job's: %v", err, exists(dataset+"/file"), exists(d.Temp()+"/own"))
	}
	for _, left := range load(t, s.records).All() {
		must(t, s.Remove(t.Context(), left, nil))
	}
	if exists(d.Path) {
		t.Error("the directory is left after the unmount")
	}
}
