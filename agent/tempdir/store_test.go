package tempdir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/testing/tiers"
	"rcd/model"
)

func TestMain(m *testing.M) { os.Exit(tiers.Run(m)) }

var first, second = model.JobRef{Job: 1, Lease: 1}, model.JobRef{Job: 2, Lease: 2}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newParent returns a directory like /tmp. The path of t.TempDir is too long.
func newParent(t *testing.T) Parent {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "p")
	must(t, err, os.Chmod(dir, 0o777|os.ModeSticky))
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	return Parent{Path: dir}
}

func load(t *testing.T, records string) *Store {
	t.Helper()
	s := &Store{}
	must(t, s.Load(records))
	return s
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func TestOnlyASafeAndShortParentIsUsed(t *testing.T) {
	s, top := load(t, t.TempDir()), newParent(t)
	other, err := s.Create(first, nil, top, "")
	in := func(name string) string { return filepath.Join(top.Path, name) }
	must(t, err, os.MkdirAll(in("open/below"), 0o700), os.Chmod(in("open"), 0o777),
		os.Symlink(other.Temp(), in("job")), os.Symlink("open/below", in("link")))
	longest := in(strings.Repeat("x", maxTempBytes-len(other.Temp())-1))
	for parent, usable := range map[Parent]bool{
		{in("new"), true}:        true,
		{longest, true}:          true,
		{longest + "x", true}:    false,
		{in("missing"), false}:   false,
		{in("laptop/tmp"), true}: false,
		{"relative", true}:       false,
		{other.Temp(), false}:    false,
		{in("job"), false}:       false,
		{in("open"), false}:      false,
		{in("open/below"), true}: false,
		{in("link"), false}:      false,
	} {
		d, err := s.Create(second, nil, parent, "")
		if (err == nil) != usable || exists(d.Temp()) != usable {
			t.Errorf("%v: got %v, %v; want usable: %v", parent, d, err, usable)
		}
		if usable && (filepath.Dir(d.Path) != parent.Path || hostenv.LeaseDirOf(d.Temp()) != d.Path) {
			t.Errorf("%v: got %v, want a lease's directory in it", parent, d)
		}
	}
	if got := len(load(t, s.records).All()); got != 3 {
		t.Errorf("%d records, want 3", got)
	}
}

func TestHostsChooseTheSameNameUnlessTheyShareTheParent(t *testing.T) {
	shared := newParent(t)
	var names []string
	for _, parent := range []Parent{shared, newParent(t), shared} {
		s := load(t, t.TempDir())
		d, err := s.Create(first, nil, parent, "seed")
		must(t, err)
		if got := load(t, s.records).All(); !slices.Equal(got, []Dir{d}) {
			t.Errorf("the records are %v, want only %v", got, d)
		}
		names = append(names, filepath.Base(d.Path))
	}
	if names[0] != names[1] || names[0] == names[2] {
		t.Errorf("got %q, want only the last one to differ", names)
	}
}

func TestAHoldTakesOverTheDirectoryOfTheLastAttempt(t *testing.T) {
	s, parent := load(t, t.TempDir()), newParent(t)
	earlier, errEarlier := s.Create(first, nil, parent, "")
	last, errLast := s.Create(model.JobRef{Job: 1, Lease: 5}, nil, parent, "")
	must(t, errEarlier, errLast)
	if d, ok := s.TakeOver(7, second, nil); ok {
		t.Errorf("took %v from a job without a directory", d)
	}
	kept, ok := s.TakeOver(1, second, nil)
	if !ok || kept.Path != last.Path || s.Withdraw(last) {
		t.Errorf("got %v, %v; want %s, which the failed job must not remove", kept, ok, last.Path)
	}
	if got := load(t, s.records).All(); !slices.Equal(got, []Dir{earlier, kept}) {
		t.Errorf("the records are %v, want %v and %v", got, earlier, kept)
	}
}

func TestRemovalFollowsNoLinkAndCopesWithClosedDirectories(t *testing.T) {
	s, parent, outside := load(t, t.TempDir()), newParent(t), t.TempDir()
	filled, errFilled := s.Create(first, nil, parent, "")
	replaced, errReplaced := s.Create(second, nil, parent, "")
	closed := filepath.Join(filled.Temp(), "closed")
	must(t, errFilled, errReplaced, os.WriteFile(outside+"/file", nil, 0o600), os.MkdirAll(closed+"/read-only", 0o700),
		os.Symlink(outside, closed+"/read-only/link"), os.Chmod(closed+"/read-only", 0o500), os.Chmod(closed, 0), os.Chmod(filled.Path, 0),
		os.RemoveAll(replaced.Path), os.Symlink(outside, replaced.Path))
	must(t, s.Remove(t.Context(), filled, nil), s.Remove(t.Context(), replaced, nil))
	if exists(filled.Path) || !exists(outside+"/file") || len(load(t, s.records).All()) > 0 {
		t.Errorf("the directory exists: %v, the file outside: %v, records: %v", exists(filled.Path), exists(outside+"/file"), load(t, s.records).All())
	}
}
