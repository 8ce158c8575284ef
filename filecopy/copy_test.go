package filecopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// both are the ways to copy between two directories of this machine.
var both = map[string]func(context.Context, io.ReadWriteCloser, string, string, Options) (Result, error){"push": Push, "pull": Pull}

// between copies with one of both, and a Serve on the other side.
func between(t *testing.T, way, from, to string, o Options) (Result, error) {
	t.Helper()
	here, there := net.Pipe()
	served := make(chan error, 1)
	go func() { served <- Serve(t.Context(), there) }()
	if o.Note == nil {
		o.Note = func(line string) { t.Log(line) }
	}
	r, err := both[way](t.Context(), here, from, to, o)
	if other := <-served; (other == nil) != (err == nil) {
		t.Errorf("this side: %v; other side: %v", err, other)
	}
	return r, err
}

func mustCopy(t *testing.T, way, from, to string, o Options) Result {
	t.Helper()
	r, err := between(t, way, from, to, o)
	if err != nil {
		t.Fatalf("%s %s to %s: %v", way, from, to, err)
	}
	return r
}

func write(t *testing.T, path, text string, mode fs.FileMode) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
}

// describe returns everything about a directory that a copy preserves.
func describe(t *testing.T, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		fmt.Fprintf(&all, "%s %s", info.Mode(), name)
		switch info.Mode().Type() {
		case 0:
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			fmt.Fprintf(&all, " %s %x", info.ModTime(), data[:min(len(data), 100)])
		case fs.ModeDir:
			fmt.Fprintf(&all, " %s", info.ModTime())
		case fs.ModeSymlink:
			to, _ := os.Readlink(path)
			fmt.Fprintf(&all, " -> %s", to)
		}
		all.WriteByte('\n')
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// tree creates a directory with all that can be in one.
func tree(t *testing.T, dir string) {
	t.Helper()
	write(t, dir+"/a.txt", "a", 0o640)
	write(t, dir+"/empty", "", 0o600)
	write(t, dir+"/sub/run.sh", "#!/bin/sh\n", 0o755)
	write(t, dir+"/sub/deep/large", strings.Repeat("0123456789", 200_000), 0o444)
	write(t, dir+"/name \xff with/a\nline\xff", "x", 0o600)
	for name, to := range map[string]string{"link": "sub/run.sh", "sub/up": "../a.txt", "out": "/etc/hostname", "broken": "nothing"} {
		if err := os.Symlink(to, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	old := time.Date(2020, 1, 2, 3, 4, 5, 678, time.UTC)
	for _, name := range []string{"a.txt", "sub/deep", "sub", "."} {
		if err := os.Chtimes(filepath.Join(dir, name), old, old); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDirectoryArrivesWithPermissionsTimesAndLinks(t *testing.T) {
	for way := range both {
		dir := t.TempDir()
		tree(t, dir+"/src")
		r := mustCopy(t, way, dir+"/src", dir+"/new/dst", Options{})
		if got, want := describe(t, dir+"/new/dst"), describe(t, dir+"/src"); got != want {
			t.Errorf("%s: got\n%swant\n%s", way, got, want)
		}
		if r.Files != 5 || r.Bytes != r.Sent || r.Path != dir+"/new/dst" {
			t.Errorf("%+v", r)
		}
		again := mustCopy(t, way, dir+"/src/", dir+"/new/dst", Options{})
		if again.Sent != 0 || again.Bytes != r.Bytes {
			t.Errorf("unchanged files were sent again: %+v", again)
		}
		if left, _ := filepath.Glob(dir + "/new/.*"); len(left) > 2 {
			t.Errorf("left: %q", left)
		}
	}
}

func TestDestinationIsThatOfCp(t *testing.T) {
	for way := range both {
		for _, c := range []struct{ from, to, want string }{
			{"f", "new", "new"},
			{"f", "dir", "dir/f"},
			{"f", "made/", "made/f"},
			{"f", "old", "old"},
			{"f", "a/b/new", "a/b/new"},
			{"f", ".", "f"},
			{"d", "new", "new/in"},
			{"d", "dir", "dir/d/in"},
			{"d", "made/", "made/d/in"},
			{"d/", "dir", "dir/in"},
			{"d/", "new", "new/in"},
			{"d/.", "dir", "dir/in"},
			{"link", "new", "new"},
			{"dlink", "dir", "dir/dlink/in"},
		} {
			dir := t.TempDir()
			write(t, dir+"/src/f", "text", 0o600)
			write(t, dir+"/src/d/in", "text", 0o600)
			write(t, dir+"/dst/old", "old", 0o600)
			write(t, dir+"/dst/dir/other", "other", 0o600)
			_ = os.Symlink("f", dir+"/src/link")
			_ = os.Symlink("d", dir+"/src/dlink")
			to := dir + "/dst/" + c.to
			mustCopy(t, way, dir+"/src/"+c.from, to, Options{})
			if got, err := os.ReadFile(dir + "/dst/" + c.want); string(got) != "text" {
				t.Errorf("%s %s %s: %q, %v", way, c.from, c.to, got, err)
			}
			if got, _ := os.ReadFile(dir + "/dst/dir/other"); string(got) != "other" {
				t.Errorf("%s %s %s: another file is gone", way, c.from, c.to)
			}
		}
	}
}

func TestDestinationThatCannotBeReplacedIsRejected(t *testing.T) {
	for way := range both {
		dir := t.TempDir()
		write(t, dir+"/f", "text", 0o600)
		write(t, dir+"/d/in", "text", 0o600)
		write(t, dir+"/to/f/in", "", 0o600)
		write(t, dir+"/to/d", "", 0o600)
		if err := syscall.Mkfifo(dir+"/pipe", 0o600); err != nil {
			t.Fatal(err)
		}
		for name, to := range map[string]string{"stdout": "/proc/self/fd/1", "null": "/dev/null"} {
			if err := os.Symlink(to, dir+"/"+name); err != nil {
				t.Fatal(err)
			}
		}
		for _, c := range [][2]string{{"f", "to"}, {"d", "to"}, {"d", "to/d"}, {"f", "pipe"}, {"f", "stdout"}, {"f", "null"}} {
			if _, err := between(t, way, dir+"/"+c[0], dir+"/"+c[1], Options{}); !errors.Is(err, ErrTarget) {
				t.Errorf("%s %v: %v", way, c, err)
			}
		}
		if _, err := between(t, way, dir+"/nothing", dir+"/x", Options{}); !errors.Is(err, ErrNotFound) && way == "pull" {
			t.Errorf("%s: %v", way, err)
		}
	}
}

// cutting ends a connection after some bytes in one direction.
type cutting struct {
	net.Conn
	left int
}

func (c *cutting) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p[:min(len(p), c.left)])
	if c.left -= n; c.left == 0 {
		c.Close()
		return n, errors.New("connection was cut")
	}
	return n, err
}

func TestInterruptedCopyContinuesWhereItStopped(t *testing.T) {
	for way := range both {
		dir := t.TempDir()
		const size = 20_000_000
		write(t, dir+"/src/d/large", noise(size-10)+"0123456789", 0o600)
		write(t, dir+"/src/d/a", "a", 0o600)
		for _, c := range [][2]string{{"src/d/large", "file"}, {"src/d", "new"}} {
			here, there := net.Pipe()
			var conn, other net.Conn = &cutting{here, size / 2}, there
			if way == "pull" {
				conn, other = here, &cutting{there, size / 2}
			}
			served := make(chan error, 1)
			go func() { served <- Serve(t.Context(), other) }()
			_, err := both[way](t.Context(), conn, dir+"/"+c[0], dir+"/"+c[1], Options{})
			if err == nil || <-served == nil {
				t.Fatal("the copy was not interrupted")
			}
			if _, err := os.Lstat(dir + "/" + c[1]); err == nil {
				t.Errorf("%s: the destination exists after half of the copy", way)
			}
			r := mustCopy(t, way, dir+"/"+c[0], dir+"/"+c[1], Options{})
			if r.Sent < size/3 || r.Sent > size*2/3 {
				t.Errorf("%s %s: sent %d bytes of %d", way, c[0], r.Sent, r.Bytes)
			}
			if left, _ := filepath.Glob(dir + "/.*"); len(left) > 2 {
				t.Errorf("left: %q", left)
			}
		}
		if describe(t, dir+"/src/d") != describe(t, dir+"/new") {
			t.Errorf("got\n%s", describe(t, dir+"/new"))
		}
		if got, _ := os.ReadFile(dir + "/file"); len(got) != size || string(got[size-10:]) != "0123456789" {
			t.Errorf("%d bytes", len(got))
		}
	}
}

// The process on the host continues for a while when its client was killed.
func TestCopyContinuesOneThatIsStillRunning(t *testing.T) {
	dir := t.TempDir()
	const size = 4_000_000
	data := strings.Repeat("0123456789", size/10)
	write(t, dir+"/src", data, 0o600)
	write(t, dir+"/"+partName("dst", 0), data[:size/2], 0o600)
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	running, err := openPart(root, "dst")
	if err != nil {
		t.Fatal(err)
	}
	defer running.Close()
	if r := mustCopy(t, "push", dir+"/src", dir+"/dst", Options{}); r.Sent != size/2 {
		t.Errorf("%+v", r)
	}
	_, _ = running.WriteString("late data")
	if err := running.commit(root, 0o600, time.Now(), unlessForeign); !errors.Is(err, ErrTarget) {
		t.Errorf("the earlier copy has replaced the complete one: %v", err)
	}
	if got, _ := os.ReadFile(dir + "/dst"); string(got) != data {
		t.Errorf("%d bytes", len(got))
	}
	if left, _ := filepath.Glob(dir + "/.*" + partSuffix); left != nil {
		t.Errorf("left: %q", left)
	}
}

func TestOnlyNewBytesOfALogAreSent(t *testing.T) {
	dir := t.TempDir()
	text := strings.Repeat("a line of a log\n", 10_000)
	write(t, dir+"/log", text, 0o600)
	mustCopy(t, "pull", dir+"/log", dir+"/copy", Options{})
	write(t, dir+"/log", text+"more\n", 0o600)
	if r := mustCopy(t, "pull", dir+"/log", dir+"/copy", Options{}); r.Sent != 5 {
		t.Errorf("%+v", r)
	}
	if got, _ := os.ReadFile(dir + "/copy"); string(got) != text+"more\n" {
		t.Errorf("%d bytes", len(got))
	}
	now := time.Now()
	if err := os.Chtimes(dir+"/log", now, now); err != nil {
		t.Fatal(err)
	}
	if r := mustCopy(t, "pull", dir+"/log", dir+"/copy", Options{}); r.Sent != 0 {
		t.Errorf("%+v", r)
	}
	write(t, dir+"/log", "X"+text[1:]+"more\n", 0o600)
	if r := mustCopy(t, "pull", dir+"/log", dir+"/copy", Options{}); r.Sent != r.Bytes {
		t.Errorf("%+v", r)
	}
	if got, _ := os.ReadFile(dir + "/copy"); !bytes.HasPrefix(got, []byte("X line")) {
		t.Errorf("%.10s", got)
	}
}

func TestDirectoryWithThousandsOfFiles(t *testing.T) {
	dir := t.TempDir()
	const n = 3000
	for i := range n {
		write(t, fmt.Sprintf("%s/src/%d/%d", dir, i%10, i), fmt.Sprint(i), 0o600)
	}
	for way := range both {
		if r := mustCopy(t, way, dir+"/src", dir+"/"+way, Options{}); r.Files != n {
			t.Errorf("%+v", r)
		}
		if describe(t, dir+"/src") != describe(t, dir+"/"+way) {
			t.Errorf("%s: the copy differs", way)
		}
	}
}

func TestSpecialFilesAreLeftOutWithANote(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/src/f", "f", 0o600)
	if err := syscall.Mkfifo(dir+"/src/pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	for way := range both {
		var notes []string
		mustCopy(t, way, dir+"/src", dir+"/"+way, Options{Note: func(line string) { notes = append(notes, line) }})
		if len(notes) != 1 || !strings.Contains(notes[0], "pipe") {
			t.Errorf("%s: %q", way, notes)
		}
	}
}

func TestFileWithoutASizeIsCopied(t *testing.T) {
	const file = "/proc/sys/kernel/ostype"
	want, err := os.ReadFile(file)
	if err != nil {
		t.Skip(err)
	}
	to := filepath.Join(t.TempDir(), "x")
	mustCopy(t, "pull", file, to, Options{})
	if got, err := os.ReadFile(to); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestEndOfTheContextEndsTheCopy(t *testing.T) {
	for way, run := range both {
		dir := t.TempDir()
		write(t, dir+"/f", "text", 0o600)
		here, there := net.Pipe()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(10*time.Millisecond, cancel)
		if _, err := run(ctx, here, dir+"/f", dir+"/x", Options{}); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", way, err)
		}
		here, silent := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, silent) }()
		if _, err := run(t.Context(), here, dir+"/f", dir+"/x", Options{Silence: 10 * time.Millisecond}); !errors.Is(err, ErrSilent) {
			t.Errorf("%s: %v", way, err)
		}
		there.Close()
	}
}

// A program can write a larger file in the place of one that is being copied. A log only grows.
func TestFileThatIsWrittenAgainIsNotMixed(t *testing.T) {
	const size = 3 * blockSize
	earlier, later := strings.Repeat("a", size), strings.Repeat("b", size+1)
	for name, c := range map[string]struct{ during, want string }{
		"written again": {later, later},
		"appended":      {earlier + later, earlier},
	} {
		dir := t.TempDir()
		write(t, dir+"/f", earlier, 0o600)
		old := time.Now().Add(-time.Hour)
		if err := os.Chtimes(dir+"/f", old, old); err != nil {
			t.Fatal(err)
		}
		changed := false
		mustCopy(t, "push", dir+"/f", dir+"/copy", Options{Progress: func(p Progress) {
			if !changed && p.Sent > 0 {
				changed = true
				write(t, dir+"/f", c.during, 0o600)
			}
		}})
		if got, err := os.ReadFile(dir + "/copy"); err != nil || string(got) != c.want {
			t.Errorf("%s: %d bytes with %d of the earlier file, %v", name, len(got), bytes.Count(got, []byte("a")), err)
		}
	}
}

// Jobs write their results to one new directory.
func TestCopiesToOneNewDirectoryKeepTheFilesOfEachOther(t *testing.T) {
	for _, order := range [][3]int{{0, 1, 2}, {1, 0, 2}, {1, 2, 0}, {2, 1, 0}} {
		dst := t.TempDir() + "/all"
		var copies [3]*receiver
		for i := range copies {
			to, err := openTarget(dst, "", true, true)
			if err != nil {
				t.Fatal(err)
			}
			defer to.close()
			name := fmt.Sprintf("file%d", i)
			if err := to.root.WriteFile(name, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			l := &link{}
			l.sent.Store(time.Now().UnixNano())
			copies[i] = &receiver{link: l, target: to, list: []entry{{Path: []byte("."), Type: typeDir, Mode: 0o755}, {Path: []byte(name)}}}
		}
		for _, i := range order {
			if err := copies[i].finish(t.Context()); err != nil {
				t.Errorf("copy %d of %v: %v", i, order, err)
			}
		}
		if found, _ := filepath.Glob(dst + "/file?"); len(found) != 3 {
			t.Errorf("after %v: %q", order, found)
		}
	}
}

func TestAFileThatDoesNotFitLeavesSpace(t *testing.T) {
	dir := t.TempDir()
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for _, full := range []bool{false, true} {
		p, err := openPart(root, "large")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.WriteString("text"); err != nil {
			t.Fatal(err)
		}
		r := &receiver{wanted: map[int]*incoming{1: {part: p}}}
		r.closeAll(full)
		if info, err := root.Stat(p.name); err != nil || (info.Size() == 0) != full {
			t.Errorf("full: %v: %d bytes are left, %v", full, info.Size(), err)
		}
	}
}

func TestALinkInTheStagingDirectoryIsNotFollowed(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/src/sub/model", "weights", 0o644)
	write(t, dir+"/.dst.rc-part/other/planted", "x", 0o644)
	if err := os.Symlink("other", dir+"/.dst.rc-part/sub"); err != nil {
		t.Fatal(err)
	}
	mustCopy(t, "pull", dir+"/src", dir+"/dst", Options{})
	if got, want := describe(t, dir+"/dst"), describe(t, dir+"/src"); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
