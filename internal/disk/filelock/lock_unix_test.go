//go:build unix

package filelock

import (
	"os"
	"testing"
	"time"
)

// open returns a new descriptor, which competes for locks as another process would.
func open(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestALockExcludesOthersUntilItsFileIsClosed(t *testing.T) {
	dir := t.TempDir()
	holder, other := open(t, dir), open(t, dir)
	if !Try(holder) {
		t.Fatal("Try did not take a free lock")
	}
	if Try(other) || TryReadable(other) {
		t.Fatal("two files have the lock")
	}
	locked := make(chan error, 1)
	go func() { locked <- Wait(other) }()
	select {
	case err := <-locked:
		t.Fatalf("Wait returned %v while the lock was held", err)
	case <-time.After(20 * time.Millisecond): // nothing shows that a thread waits in flock
	}
	_ = holder.Close()
	if err := <-locked; err != nil {
		t.Fatal(err)
	}
	if Try(open(t, dir)) {
		t.Error("Wait did not take the lock")
	}
}

func TestOnlyTheLastUserOfASharedDirectoryCanLockIt(t *testing.T) {
	dir := t.TempDir()
	first, second := open(t, dir), open(t, dir)
	ShareDir(first)
	ShareDir(second)
	if Try(first) {
		t.Fatal("locked a directory that another file shares")
	}
	_ = first.Close()
	if !Try(second) {
		t.Error("the last user cannot lock the directory")
	}
}
