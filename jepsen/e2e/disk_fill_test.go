package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/jepsen/loopfs"
)

func TestAFilledDiskStaysFullWhenFilesAreDeleted(t *testing.T) {
	t.Parallel()
	const cacheSize, nearlyFull = 20 << 20, 1 << 20
	dir := t.TempDir()
	disk := loopfs.Mount(t, dir, diskSize)
	free := func() int64 {
		info, err := room.Stat(dir)
		if err != nil {
			t.Fatal(err)
		}
		return info.Free.Bytes
	}
	cache := filepath.Join(dir, "cache")
	if err := os.WriteFile(cache, make([]byte, cacheSize), 0o600); err != nil {
		t.Fatal(err)
	}
	disk.Fill()
	if err := os.Remove(cache); err != nil {
		t.Fatal(err)
	}
	for giveUp := time.After(time.Minute); free() >= nearlyFull; {
		select {
		case <-giveUp:
			t.Fatalf("%d bytes are still free, want a full disk", free())
		case <-time.After(10 * time.Millisecond):
		}
	}
	disk.Empty()
	if got := free(); got < cacheSize {
		t.Errorf("%d bytes are free after Empty, want at least %d", got, cacheSize)
	}
}
