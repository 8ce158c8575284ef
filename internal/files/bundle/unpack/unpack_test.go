//go:build unix

package unpack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/files/bundle"
)

// objects is a source in memory.
type objects map[bundle.Sum][]byte

func (o objects) open(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(o[ref.Sum])), nil
}

func (o objects) add(object []byte) bundle.Ref {
	o[bundle.SumOf(object)] = object
	return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
}

// build returns a bundle with two entries in each list and three bytes in each object with data.
func build(data string, entries ...bundle.Entry) (bundle.Manifest, objects) {
	var m bundle.Manifest
	o := objects{}
	for list := range slices.Chunk(entries, 2) {
		m.Lists = append(m.Lists, o.add(bundle.EncodeList(list)))
	}
	for object := range slices.Chunk([]byte(data), 3) {
		m.Data = append(m.Data, o.add(object))
	}
	return m, o
}

func file(path string, size int64) bundle.Entry {
	return bundle.Entry{Path: []byte(path), Type: bundle.File, Mode: 0o664, Size: size, Modified: 1e9}
}

func dir(path string) bundle.Entry {
	return bundle.Entry{Path: []byte(path), Type: bundle.Dir, Mode: 0o775, Modified: 2e9}
}

func link(path, target string) bundle.Entry {
	return bundle.Entry{Path: []byte(path), Type: bundle.Link, Target: []byte(target), Modified: 3e9}
}

// describe returns a line for each entry below root.
func describe(t *testing.T, root string) string {
	t.Helper()
	var out []string
	err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == root {
			return err
		}
		mode, content := info.Mode().String(), ""
		if info.Mode().IsRegular() {
			data, _ := os.ReadFile(path) // compared below
			content = string(data)
		} else if !info.IsDir() {
			mode = "link"
			content, _ = os.Readlink(path)
		}
		out = append(out, strings.TrimSpace(fmt.Sprintf("%s %s %d %s", path[len(root)+1:], mode, info.ModTime().Unix(), content)))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(out, "\n")
}

func TestEntriesKeepTheirContentsModesAndTimes(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	readOnly, script := dir("a/b"), file("a/b/run", 4)
	readOnly.Mode, script.Mode = 0o555, 0o755
	m, o := build("1aaaaaaaecho", dir("a"), file("a.txt", 1), readOnly, file("empty", 0), file("a/long", 7), link("a/l", "/none"), script)
	onDisk := func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		path := filepath.Join(t.TempDir(), "object")
		if err := os.WriteFile(path, o[ref.Sum], 0o600); err != nil {
			return nil, err
		}
		return os.Open(path)
	}
	const want = `a drwxrwxr-x 2
a/b dr-xr-xr-x 2
a/b/run -rwxr-xr-x 1 echo
a/l link 3 /none
a/long -rw-rw-r-- 1 aaaaaaa
a.txt -rw-rw-r-- 1 1
empty -rw-rw-r-- 1`
	for _, source := range []Source{o.open, onDisk} {
		root, written := t.TempDir(), int64(0)
		err := Tree(t.Context(), m, source, root, Options{Progress: func(n int64) error { written += n; return nil }})
		if got := describe(t, root); err != nil || got != want || written != 12 {
			t.Errorf("%v, %d bytes:\n%s", err, written, got)
		}
		_ = os.Chmod(filepath.Join(root, "a/b"), 0o700) // for the removal
	}
	if size, entries, err := (Layer{Parts: []Part{{Manifest: m, Source: o.open}}}).Size(t.Context(), 4); size != 28 || entries != 7 || err != nil {
		t.Errorf("%d bytes, %d entries, %v", size, entries, err)
	}
}

func TestLinksAreNeverFollowed(t *testing.T) {
	outside := t.TempDir()
	if err := os.WriteFile(filepath.Join(outside, "old"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	before := describe(t, outside)
	for name, c := range map[string]struct {
		entries []bundle.Entry
		want    error
	}{
		"file below a link":        {[]bundle.Entry{link("l", outside), file("l/new", 0)}, bundle.ErrInvalid},
		"link below a link":        {[]bundle.Entry{link("l", outside), link("l/new", "x")}, bundle.ErrInvalid},
		"directory below a link":   {[]bundle.Entry{dir("d"), link("d/l", outside), dir("d/l/new")}, bundle.ErrInvalid},
		"below a link in the tree": {[]bundle.Entry{dir("d"), link("l", "d"), file("l/new", 0)}, bundle.ErrInvalid},
		"below a file":             {[]bundle.Entry{file("f", 0), file("f/new", 0)}, bundle.ErrInvalid},
		"without a parent":         {[]bundle.Entry{file("d/new", 0)}, bundle.ErrInvalid},
		"file over a link":         {[]bundle.Entry{link("l", outside+"/old"), file("l", 0)}, fs.ErrExist},
		"file over a broken link":  {[]bundle.Entry{link("l", "new"), file("l", 0)}, fs.ErrExist},
		"directory over a link":    {[]bundle.Entry{link("l", outside), dir("l")}, fs.ErrExist},
		"link over a directory":    {[]bundle.Entry{dir("d"), link("d", outside)}, fs.ErrExist},
		"only a link":              {[]bundle.Entry{link("l", outside+"/old")}, nil},
	} {
		m, o := build("", c.entries...)
		if err := Tree(t.Context(), m, o.open, t.TempDir(), Options{}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
		if after := describe(t, outside); after != before {
			t.Fatalf("%s changed another directory:\n%s", name, after)
		}
	}
}

func TestDataThatDoesNotMatchTheFilesIsAnError(t *testing.T) {
	for _, data := range []string{"", "123", "12345", "1234567"} {
		m, o := build(data, file("f", 4))
		if err := Tree(t.Context(), m, o.open, t.TempDir(), Options{}); !errors.Is(err, bundle.ErrInvalid) {
			t.Errorf("%d bytes: %v", len(data), err)
		}
	}
	m, o := build("123", file("f", 3))
	o[m.Data[0].Sum] = []byte("1")
	if err := Tree(t.Context(), m, o.open, t.TempDir(), Options{}); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a short object: %v", err)
	}
}

func TestTreeStopsWithinAFile(t *testing.T) {
	m, o := build("123456", file("f", 6))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for want, progress := range map[error]func(int64) error{
		syscall.ENOSPC:   func(int64) error { return syscall.ENOSPC },
		context.Canceled: func(int64) error { cancel(); return nil },
	} {
		root, ctx := t.TempDir(), ctx
		if want != context.Canceled {
			ctx = t.Context()
		}
		err := Tree(ctx, m, o.open, root, Options{Progress: progress})
		if got, _ := os.ReadFile(filepath.Join(root, "f")); !errors.Is(err, want) || string(got) != "123" {
			t.Errorf("%q, %v; want %v", got, err, want)
		}
	}
}

func TestADirectoryWithoutATimeGetsThatOfItsNewestFile(t *testing.T) {
	layerOf := func(entries ...bundle.Entry) Layer {
		m, o := build("", entries...)
		return Layer{Parts: []Part{{Manifest: m, Source: func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(o[ref.Sum])), nil
		}}}}
	}
	at := func(seconds int64, e bundle.Entry) bundle.Entry { e.Modified = seconds * 1e9; return e }
	submit := layerOf(at(0, dir("old")), at(3, file("old/a", 0)), at(0, dir("old/sub")), at(5, file("old/sub/w", 0)), at(4, file("old/z", 0)))
	results := layerOf(at(7, dir("new")), at(9, file("new/w", 0)))
	root := t.TempDir()
	if err := Layers(t.Context(), []Layer{submit, results}, root, Options{}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int64{"old": 5, "old/sub": 5, "new": 7} {
		info, err := os.Stat(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.ModTime().Unix(); got != want {
			t.Errorf("%s has the time %d, want %d", name, got, want)
		}
	}
}
