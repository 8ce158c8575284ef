package filecopy

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// hooked calls a function before the first want reaches the sender.
type hooked struct {
	io.ReadWriteCloser
	before func()
}

func (h hooked) Write(p []byte) (int, error) {
	if kind(p[0]) == kindWant {
		h.before()
	}
	return h.ReadWriteCloser.Write(p)
}

// pullWhile pulls a source that changes after it was listed.
func pullWhile(t *testing.T, from string, change func()) (Result, error) {
	t.Helper()
	here, there := net.Pipe()
	var served sync.WaitGroup
	defer served.Wait()
	served.Go(func() { _ = Serve(t.Context(), there) })
	return Pull(t.Context(), hooked{here, sync.OnceFunc(change)}, from, t.TempDir(), Options{})
}

func TestTheResultCountsTheFilesThatHaveArrived(t *testing.T) {
	from := t.TempDir()
	for _, name := range []string{"deleted", "grown", "kept"} {
		write(t, filepath.Join(from, name), "1234", 0o644)
	}
	r, err := pullWhile(t, from, func() {
		_ = os.Remove(filepath.Join(from, "deleted"))
		write(t, filepath.Join(from, "grown"), "123456", 0o644)
	})
	if err != nil || r.Files != 2 || r.Bytes != 10 || r.Sent != 10 {
		t.Errorf("got %+v, %v; want 2 files with 10 bytes", r, err)
	}
	only := filepath.Join(from, "kept")
	if r, err := pullWhile(t, only, func() { _ = os.Remove(only) }); !errors.Is(err, ErrNotFound) {
		t.Errorf("the only source was deleted: got %+v, %v; want ErrNotFound", r, err)
	}
}
