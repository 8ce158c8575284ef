//go:build linux

package filecopy

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"rcd/internal/disk/room"
)

// receivedFS marks the files whose contents begin with "old" as received.
type receivedFS struct{ fstest.MapFS }

type receivedInfo struct {
	fs.FileInfo
	received bool
}

func (i receivedInfo) Received() bool { return i.received }

func (r receivedFS) Stat(name string) (fs.FileInfo, error) {
	info, err := r.MapFS.Stat(name)
	data, _ := r.ReadFile(name) // a directory has none
	return receivedInfo{info, strings.HasPrefix(string(data), "old")}, err
}

func (r receivedFS) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := r.MapFS.ReadDir(name)
	for i, e := range entries {
		if e.Type().IsRegular() {
			info, _ := r.Stat(filepath.Join(name, e.Name())) // it was just listed
			entries[i] = fs.FileInfoToDirEntry(info)
		}
	}
	return entries, err
}

// filesOf returns a file system for words such as "dir/name=contents" and "link>target".
func filesOf(words string) receivedFS {
	files := fstest.MapFS{}
	for word := range strings.FieldsSeq(words) {
		if name, to, ok := strings.Cut(word, ">"); ok {
			files[name] = &fstest.MapFile{Data: []byte(to), Mode: fs.ModeSymlink}
			continue
		}
		name, data, _ := strings.Cut(word, "=")
		files[name] = &fstest.MapFile{Data: []byte(data), Mode: 0o644, ModTime: time.Unix(1e9, 0)}
		for dir := filepath.Dir(name); files[dir] == nil; dir = filepath.Dir(dir) {
			files[dir] = &fstest.MapFile{Mode: fs.ModeDir | 0o755, Sys: dir, ModTime: time.Unix(1e9, 0)}
		}
	}
	return receivedFS{files}
}

// wordsOf is the reverse of filesOf for a directory.
func wordsOf(t *testing.T, dir string) string {
	t.Helper()
	var words []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if to, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			words = append(words, name+">"+to)
			return nil
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		words = append(words, name+"="+string(data))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(words, " ")
}

// pullFS pulls from the file systems that have the source.
func pullFS(t *testing.T, from, to string, o Options, sides ...fs.FS) (Result, error) {
	t.Helper()
	var offers []*Offer
	for _, side := range sides {
		offer, err := RequestFS(t.Context(), side, from, o)
		if err == nil {
			offers = append(offers, offer)
		} else if !errors.Is(err, ErrNotFound) {
			t.Fatal(err)
		}
	}
	if len(offers) == 0 {
		return Result{}, ErrNotFound
	}
	return PullOffers(t.Context(), offers, from, to, o)
}

func TestOffersAreMerged(t *testing.T) {
	ranks := []string{
		"c/0.pt=a c/both=first c/input=old0 c/step=old c/x/below=old c/y=file last>c",
		"c/1.pt=b c/both=second c/input=old1 c/step=new c/y/below=hidden d/2.pt=c",
	}
	for _, c := range []struct {
		from, want string
		follow     bool
	}{
		{from: "c", want: "c/0.pt=a c/1.pt=b c/both=first c/input=old0 c/step=new c/x/below=old c/y=file"},
		{from: "c/step", want: "step=new"},
		{from: "c/1.pt", want: "1.pt=b"},
		{from: "c/*.pt", want: "0.pt=a 1.pt=b"},
		{from: "?/*.pt", want: "0.pt=a 1.pt=b 2.pt=c"},
		{from: "c/s*", want: "step=new"},
		{from: "c/y", want: "y=file"},
		{from: "d/", want: "2.pt=c"},
		{from: "last/x", want: "x/below=old"},
		{from: "c/../c/x/.", want: "below=old", follow: true},
		{from: "../c"}, {from: "/c"}, {from: "c/both/"},
	} {
		to := t.TempDir()
		r, err := pullFS(t, c.from, to, Options{Patterns: true, FollowLinks: c.follow}, filesOf(ranks[0]), filesOf(ranks[1]))
		if got := wordsOf(t, to); got != c.want || (err == nil) != (c.want != "") || r.Files != len(strings.Fields(c.want)) {
			t.Errorf("%s: copied %q: %+v, %v; want %q", c.from, got, r, err, c.want)
		}
	}
}

func TestLinksOfAFileSystemAreKeptOrFollowed(t *testing.T) {
	for follow, want := range map[bool]string{false: "d>../d l>../d/f", true: "d/f=1 l=1"} {
		to := t.TempDir()
		r, err := pullFS(t, "out/", to, Options{FollowLinks: follow}, filesOf("d/f=1 out/.x=2 out/l>../d/f out/d>../d"))
		if got := wordsOf(t, to); got != ".x=2 "+want || err != nil || (r.BrokenLinks == 0) != follow {
			t.Errorf("follow %v: copied %q: %+v, %v; want %q", follow, got, r, err, want)
		}
	}
	if r, err := pullFS(t, "d", t.TempDir(), Options{FollowLinks: true}, filesOf("d/f=1 d/self>.")); err != nil || r.Files != 1 || r.Unread != 1 {
		t.Errorf("a link to its own directory: %+v, %v; want it left out", r, err)
	}
}

func TestLargeFilesOfSeveralOffersArriveWholeAndOnce(t *testing.T) {
	large := strings.Repeat("0123456789", 300_000)
	to, sides := t.TempDir(), []fs.FS{filesOf("a=a" + large + " c=c" + large), filesOf("b=b" + large + " d=d" + large)}
	for _, sent := range []int{4 * (len(large) + 1), 0} {
		r, err := pullFS(t, ".", to, Options{}, sides...)
		if err != nil || r.Sent != int64(sent) || wordsOf(t, to) != strings.ReplaceAll("a=a* b=b* c=c* d=d*", "*", large) {
			t.Fatalf("got %+v, %v; want all files, and %d bytes sent", r, err, sent)
		}
	}
}

type brokenFS struct{ fs.FS }

type brokenFile struct{ openFile }

var errBroken = errors.New("broken")

func (brokenFile) Read([]byte) (int, error) { return 0, errBroken }

func (b brokenFS) Open(name string) (fs.File, error) {
	f, err := b.FS.Open(name)
	if name == "b" {
		f = brokenFile{f.(openFile)}
	}
	return f, err
}

func TestTheErrorOfAnOfferEndsThePull(t *testing.T) {
	var offers []*Offer
	for _, side := range []fs.FS{filesOf("a=1"), brokenFS{filesOf("b=2")}} {
		offer, err := RequestFS(t.Context(), side, ".", Options{})
		if err != nil {
			t.Fatal(err)
		}
		offers = append(offers, offer)
	}
	if _, err := PullOffers(t.Context(), offers, ".", t.TempDir(), Options{}); !errors.Is(err, errBroken) || offers[0].Failed() || !offers[1].Failed() {
		t.Errorf("got %v, failed: %v and %v; want the error of the second offer", err, offers[0].Failed(), offers[1].Failed())
	}
	taken := filepath.Join(t.TempDir(), "file")
	write(t, taken, "", 0o644)
	if _, err := pullFS(t, "d", taken, Options{}, filesOf("d/f=1")); !errors.Is(err, ErrTarget) {
		t.Errorf("a directory over a file: %v, want ErrTarget", err)
	}
}

// served returns a connection to Serve, which must succeed.
func served(t *testing.T) io.ReadWriteCloser {
	here, there := net.Pipe()
	ended := make(chan error)
	go func() { ended <- Serve(context.WithoutCancel(t.Context()), there) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Errorf("the host has failed: %v", err)
		}
	})
	return here
}

func TestAHostMarksTheFilesFromBeforeTheStartOfItsJob(t *testing.T) {
	from := filepath.Join(t.TempDir(), "f")
	write(t, from, "host", 0o644)
	for prepared, want := range map[string]string{"": "f=host", "1": "f=host", "9000000000000000000": "f=other"} {
		t.Setenv(room.PreparedEnv, prepared)
		host, err := Request(t.Context(), served(t), from, Options{})
		if err != nil {
			t.Fatal(err)
		}
		other, err := RequestFS(t.Context(), filesOf("f=other"), "f", Options{})
		if err != nil {
			t.Fatal(err)
		}
		to := t.TempDir()
		if _, err := PullOffers(t.Context(), []*Offer{host, other}, from, to, Options{}); err != nil || wordsOf(t, to) != want {
			t.Errorf("prepared at %q: copied %q, %v; want %q", prepared, wordsOf(t, to), err, want)
		}
	}
}
