package pack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"rcd/internal/files/bundle"
)

// memoryTree maps the names of files to their contents.
type memoryTree map[string]string

func (m memoryTree) list(t *testing.T, maxBytes int64) (*Listing, error) {
	t.Helper()
	return List(func(yield func(bundle.Entry, error) bool) {
		for _, name := range slices.Sorted(maps.Keys(m)) {
			if !yield(bundle.Entry{Path: []byte(name), Type: bundle.File, Mode: 0o644, Size: int64(len(m[name]))}, nil) {
				return
			}
		}
	}, func(files []bundle.Entry, offset int64, buf []byte) error {
		for _, e := range files {
			buf, offset = buf[copy(buf, m[string(e.Path)][offset:]):], 0
		}
		return nil
	}, maxBytes)
}

func (m memoryTree) hash(t *testing.T) (*Hashed, bundle.Manifest) {
	t.Helper()
	l, err := m.list(t, 0)
	if err != nil {
		t.Fatal(err)
	}
	h, err := l.Hash(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := bundle.DecodeManifest(h.Manifest)
	if err != nil {
		t.Fatal(err)
	}
	return h, manifest
}

// mixedTree has n small files, of which some are empty, and a large one among them.
func mixedTree(n int) memoryTree {
	m := memoryTree{}
	for i := range n {
		m[fmt.Sprintf("%0200d", i)] = strings.Repeat(fmt.Sprintln(i), i%1000)
	}
	var large strings.Builder
	for i := range 500_000 {
		fmt.Fprintln(&large, i)
	}
	m[fmt.Sprintf("%0200d-large", n/2)] = large.String()
	return m
}

// readTree returns the files of a bundle. Its data objects have their contents, in the order of the lists.
func readTree(t *testing.T, m bundle.Manifest, open func(context.Context, bundle.Ref) (io.ReadCloser, error)) memoryTree {
	t.Helper()
	read := func(ref bundle.Ref) []byte {
		r, err := open(t.Context(), ref)
		if err != nil {
			t.Fatal(err)
		}
		object, err := io.ReadAll(r)
		if err = errors.Join(err, r.Close()); err != nil || int64(len(object)) != ref.Size {
			t.Fatalf("%d bytes, want %d: %v", len(object), ref.Size, err)
		}
		return object
	}
	var data bytes.Buffer
	for _, ref := range m.Data {
		data.Write(read(ref))
	}
	tree := memoryTree{}
	for _, ref := range m.Lists {
		entries, err := bundle.DecodeList(read(ref))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			tree[string(e.Path)] = string(data.Next(int(e.Size)))
		}
	}
	return tree
}

func TestAListingHasTheFilesWithAndWithoutHashes(t *testing.T) {
	m := mixedTree(1100)
	h, manifest := m.hash(t)
	unhashed, open := h.Unhashed()
	hashed := func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		object, err := h.Object(ref.Sum)
		return io.NopCloser(bytes.NewReader(object)), err
	}
	if !maps.Equal(readTree(t, unhashed, open), m) || !maps.Equal(readTree(t, manifest, hashed), m) {
		t.Fatal("the objects have other files")
	}
	if len(manifest.Lists) < 2 || h.Files != int64(len(m)) || h.Bytes != manifest.Bytes() {
		t.Errorf("%d lists, %d files, %d bytes", len(manifest.Lists), h.Files, h.Bytes)
	}
	if _, err := m.list(t, h.Bytes-1); !errors.Is(err, ErrTooLarge) {
		t.Errorf("above the limit: %v", err)
	}
	second := fmt.Sprintf("%0200d", 1)
	m[second] = "2\n"
	if _, err := h.Object(manifest.Data[0].Sum); !errors.Is(err, ErrChanged) {
		t.Errorf("after a change: %v", err)
	}
}

func TestAnEditChangesFewObjectsOfAListing(t *testing.T) {
	m := mixedTree(10_000)
	_, before := m.hash(t)
	m["0"] = strings.Repeat("new", 50_000)
	large := fmt.Sprintf("%0200d-large", 5000)
	m[large] = "x" + m[large][1:]
	_, after := m.hash(t)
	added := slices.DeleteFunc(after.Objects(), func(ref bundle.Ref) bool { return slices.Contains(before.Objects(), ref) })
	if len(added) > 5 || len(after.Objects()) < 80 {
		t.Errorf("%d of %d objects are new", len(added), len(after.Objects()))
	}
}
