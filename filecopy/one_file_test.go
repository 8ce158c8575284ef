package filecopy

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestPullFileWritesAllBytesOnlyOfAFileThatHasNotChanged(t *testing.T) {
	dir := t.TempDir()
	file, text := filepath.Join(dir, "file"), strings.Repeat("0123456789", blockSize/4)
	write(t, file, text, 0o600)
	pull := func(from string, begun func()) (string, error) {
		here, there := net.Pipe()
		var host sync.WaitGroup
		defer host.Wait()
		host.Go(func() { _ = Serve(t.Context(), there) }) // the client gets the error
		var got bytes.Buffer
		err := PullFile(t.Context(), here, from, Options{}, func(int64) (io.Writer, error) {
			begun()
			return &got, nil
		})
		return got.String(), err
	}
	if got, err := pull(file, func() {}); err != nil || got != text {
		t.Errorf("%d bytes, error %v; want %d", len(got), err, len(text))
	}
	for from, want := range map[string]error{dir: ErrNotFile, file + "x": ErrNotFound} {
		if _, err := pull(from, func() { t.Error("a file has begun") }); !errors.Is(err, want) {
			t.Errorf("%s: error %v, want %v", from, err, want)
		}
	}

	const size = 32 << 20 // more than the host reads ahead
	if err := os.Truncate(file, size); err != nil {
		t.Fatal(err)
	}
	got, err := pull(file, func() {
		if err := os.Chtimes(file, time.Time{}, time.Unix(1, 0)); err != nil {
			t.Error(err)
		}
	})
	if !errors.Is(err, ErrChanged) || len(got) >= size {
		t.Errorf("a file that changes: %d of %d bytes, error %v", len(got), size, err)
	}
}
