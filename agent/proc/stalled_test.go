package proc

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/await"
	"rcd/jepsen/hangfs"
)

// stall makes this process wait for a file while it changes its memory. Until the file responds, no process
// can read that memory, and with it the environment.
func stall(path string) {
	var files [2]*os.File
	for i := range files {
		file, err := os.Open(path)
		if err != nil {
			panic(err)
		}
		files[i] = file
	}
	go func() { _, _ = files[0].Read(make([]byte, 1)) }()
	go func() {
		for { // until the read has begun
			memory, err := unix.Mmap(int(files[1].Fd()), 0, 4096, unix.PROT_READ, unix.MAP_PRIVATE)
			if err != nil {
				panic(err)
			}
			_ = unix.Munmap(memory)
		}
	}()
}

// A process that waits for a network share must not keep the jobs of others from ending.
func TestAProcessThatCannotBeReadStopsNoScan(t *testing.T) {
	defer func(was time.Duration) { memoryTimeout = was }(memoryTimeout)
	memoryTimeout = 100 * time.Millisecond // scans of other tests wait for this process, too
	share, cgroup := t.TempDir(), t.TempDir()
	release := hangfs.Stalled(t, share, "library")
	var stalled ID
	defer func() {
		release()
		_ = Signal(stalled, unix.SIGKILL)
	}()
	job, _ := start(t, "wait")
	stalled, _ = start(t, "stalled "+filepath.Join(share, "library"))
	await.True(t, "a stalled process", func() bool { _, err := environ(stalled.PID); return errors.Is(err, ErrNoResponse) })
	target := Target{Root: job, Marks: []string{"RC_JOB_ID=" + rand.Text()}} // other tests run jobs
	if _, err := Find(target); !errors.Is(err, ErrNoResponse) {
		t.Errorf("without a cgroup, the process may belong to the job: %v", err)
	}
	if err := os.WriteFile(filepath.Join(cgroup, "cgroup.events"), []byte("populated 0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	target.Cgroup = cgroup
	if found, err := Find(target); err != nil || len(found) != 1 || found[0].ID != job {
		t.Errorf("%+v, %v", found, err)
	}
}
