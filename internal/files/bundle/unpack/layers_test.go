package unpack

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/files/bundle"
)

// partOf returns a part with objects of 4 bytes, and lists of one entry. An entry is "dir/", "file=contents" or
// "link>target", after "~" if it is received. opened, if not nil, gets the objects with data that are opened.
func partOf(opened *[]bundle.Ref, entries string) Part {
	objects := map[bundle.Sum][]byte{}
	add := func(object []byte) bundle.Ref {
		objects[bundle.SumOf(object)] = object
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	var m bundle.Manifest
	var data []byte
	for text := range strings.FieldsSeq(entries) {
		text, received := strings.CutPrefix(text, "~")
		e := bundle.Entry{Path: []byte(strings.TrimSuffix(text, "/")), Type: bundle.Dir, Mode: 0o755, Received: received}
		if name, contents, ok := strings.Cut(text, "="); ok {
			e.Path, e.Type, e.Size = []byte(name), bundle.File, int64(len(contents))
			data = append(data, contents...)
		} else if name, target, ok := strings.Cut(text, ">"); ok {
			e.Path, e.Type, e.Target = []byte(name), bundle.Link, []byte(target)
		}
		m.Lists = append(m.Lists, add(bundle.EncodeList([]bundle.Entry{e})))
	}
	for object := range slices.Chunk(data, 4) {
		m.Data = append(m.Data, add(object))
	}
	return Part{Manifest: m, Source: func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		if opened != nil && slices.Contains(m.Data, ref) {
			*opened = append(*opened, ref)
		}
		return io.NopCloser(bytes.NewReader(objects[ref.Sum])), nil
	}}
}

// textOf returns the entries of a directory as partOf reads them.
func textOf(t *testing.T, dir string) string {
	var all []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		name := filepath.ToSlash(strings.TrimPrefix(path, dir))
		switch {
		case err != nil || name == "":
		case e.IsDir():
			all = append(all, name[1:]+"/")
		case e.Type() == fs.ModeSymlink:
			target, _ := os.Readlink(path)
			all = append(all, name[1:]+">"+target)
		default:
			contents, _ := os.ReadFile(path)
			all = append(all, name[1:]+"="+string(contents))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(all, " ")
}

func TestLaterLayersAndChangedFilesWin(t *testing.T) {
	ranks := func(parts ...string) (l Layer) {
		for _, p := range parts {
			l.Parts = append(l.Parts, partOf(nil, p))
		}
		return l
	}
	at := func(only, path string, l Layer) Layer { l.Only, l.Path = only, path; return l }
	for name, c := range map[string]struct {
		layers       []Layer
		want, hidden string
	}{
		"a later layer":           {[]Layer{ranks("a=first d/ d/x=1 z=last"), ranks("a=2 d/ d/y=2")}, "a=2 d/ d/x=1 d/y=2 z=last", "a"},
		"a file over a directory": {[]Layer{ranks("d/ d/x=1 e=2"), ranks("d=file")}, "d=file e=2", "d d/x"},
		"a directory over a link": {[]Layer{ranks("d>e e/"), ranks("d/ d/x=1")}, "d/ d/x=1 e/", "d"},
		"a link over a directory": {[]Layer{ranks("d/ d/x=1 e/"), ranks("d>e e/")}, "d>e e/", "d d/x"},
		"ranks":                   {[]Layer{ranks("~a=old b=zero ~c=zero", "a=new b=one ~c=one d=one")}, "a=new b=zero c=zero d=one", ""},
		"types of ranks":          {[]Layer{ranks("d=file d.x=0", "d/ d/x=1 d.x=1 e=1")}, "d=file d.x=0 e=1", ""},
		"paths":                   {[]Layer{ranks("from=x"), at("", "from/1", ranks("a=1")), at("", "from/2", ranks("a=2"))}, "from/ from/1/ from/1/a=1 from/2/ from/2/a=2", "from"},
		"only a directory":        {[]Layer{at("d/e", "", ranks("a=123456 d/ d/e/ d/e/x=1 d/ee=2"))}, "e/ e/x=1", ""},
		"within paths":            {[]Layer{{Parts: ranks("a=123456 d/ d/x=1 d/xx=2 e/ e/y=3").Parts, Within: []string{"a/b", "d/x", "e"}}}, "d/ d/x=1 e/ e/y=3", ""},
		"only a file":             {[]Layer{at("d/x", "to/y", ranks("a=123456 d/ d/x=12345"))}, "to/ to/y=12345", ""},
	} {
		var hidden []string
		c.layers[0].Hidden = func(e bundle.Entry) { hidden = append(hidden, string(e.Path)) }
		dir := t.TempDir()
		if err := Layers(t.Context(), c.layers, dir, Options{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got := textOf(t, dir); got != c.want || strings.Join(hidden, " ") != c.hidden {
			t.Errorf("%s: wrote %q and hid %q, want %q and %q", name, got, hidden, c.want, c.hidden)
		}
	}
}

func TestALayerOpensOnlyTheDataThatItNeeds(t *testing.T) {
	var opened []bundle.Ref
	l := Layer{Parts: []Part{partOf(&opened, "a=aaaaAAAAa d/ d/x=xx d/y=yyy z=zzZZZZ")}, Only: "d"}
	for _, err := range Entries(t.Context(), l.Parts) {
		if err != nil || len(opened) > 0 {
			t.Fatalf("the entries need %d objects with data: %v", len(opened), err)
		}
	}
	announced, err := l.Data(t.Context())
	if err == nil {
		err = Layers(t.Context(), []Layer{l}, t.TempDir(), Options{})
	}
	if want := l.Parts[0].Manifest.Data[2:4]; err != nil || !slices.Equal(opened, want) || !slices.Equal(announced[0], want) {
		t.Errorf("opened %v and announced %v, want %v: %v", opened, announced, want, err)
	}
}
