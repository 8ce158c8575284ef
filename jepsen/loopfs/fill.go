package loopfs

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// refillInterval is how long freed space stays available on a full file system. It is well below the
// second after which a controller checks its disk again.
const refillInterval = 50 * time.Millisecond

func (f *FS) filler() string { return filepath.Join(f.dir, "filler") }

// Fill keeps the file system full until Empty. It also consumes space that is freed in the meantime:
// a controller deletes cached files when its disk runs low, which would otherwise end the fault.
func (f *FS) Fill() {
	f.t.Helper()
	Fill(f.t, f.filler())
	ctx, cancel := context.WithCancel(context.Background())
	var filling sync.WaitGroup
	filling.Go(func() {
		if err := f.keepFull(ctx); err != nil {
			f.t.Errorf("keep %s full: %v", f.dir, err)
		}
	})
	f.stopFilling = func() {
		cancel()
		filling.Wait()
	}
}

func (f *FS) keepFull(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(refillInterval):
		}
		if err := grow(f.filler()); err != nil {
			return err
		}
	}
}

// Empty ends Fill.
func (f *FS) Empty() {
	f.t.Helper()
	f.stopFilling()
	if err := os.Remove(f.filler()); err != nil {
		f.t.Error(err)
	}
}

// Fill creates a file that uses all the space that is currently free on its file system.
func Fill(t testing.TB, path string) {
	t.Helper()
	if err := grow(path); err != nil {
		t.Fatal(err)
	}
}

// grow creates or extends a file until its file system is full.
func grow(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	end, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	// Allocating is much faster than writing. The writes use the rest.
	const step = 16 << 20
	for unix.Fallocate(int(file.Fd()), 0, end, step) == nil {
		end += step
	}
	for _, size := range []int{1 << 20, 4 << 10, 1 << 10} {
		for block := make([]byte, size); err == nil; {
			_, err = file.Write(block)
		}
		if !errors.Is(err, unix.ENOSPC) {
			return err
		}
		err = nil
	}
	_ = file.Sync()
	return nil
}
