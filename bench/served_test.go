package main

import (
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var servedBytes = flag.Int64("bench.served", 0, "the size of the results whose move between hosts is measured; 0 measures nothing")

// writeRandom returns a script for a file that does not compress.
func writeRandom(bytes int64) string {
	return fmt.Sprintf(`head -c 64M /dev/urandom >block; while cat block; do :; done | head -c %d >model; rm block; sync`, bytes)
}

// diskUse returns the bytes that the files below a directory take.
func diskUse(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, file fs.DirEntry, err error) error { // files can vanish meanwhile
		if err != nil {
			return nil
		}
		if info, err := file.Info(); err == nil {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return bytes
}

// TestServed compares the fetch of results that the controllers cannot store with rc cp down and up.
func TestServed(t *testing.T) {
	if *servedBytes == 0 {
		t.Skip("measures only with -bench.served BYTES")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("machine: %s", machine(t))
	c := twoHosts{e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, OneFileSystem: true}), t}
	c.Timeout = 30 * time.Minute
	c.AddHost("other", 2)
	c.WaitHosts()
	source := c.run(writeRandom(*servedBytes), "-d", "box:gpu0", "--results", ".")
	c.MustRC("wait", source)

	var controllers []*e2e.Proc
	for _, n := range c.Nodes {
		controllers = append(controllers, n.Proc)
	}
	all, term := slices.Concat(controllers, c.Hosts), c.Term()
	var memory, disk []int64
	for _, p := range all {
		memory, disk = append(memory, counter(t, p, "status", "VmRSS")), append(disk, diskUse(p.DataDir))
	}
	begun := time.Now()
	reader := fmt.Sprintf("%s; test $(stat -c %%s model) = %d; rm model", printTime, *servedBytes)
	id := c.run(reader, "-d", "other:gpu0", "--from", source)
	fetch := c.printed(id).Sub(begun)
	c.MustRC("wait", id)
	for i, p := range all {
		grown, written := (counter(t, p, "status", "VmHWM")-memory[i])>>10, (diskUse(p.DataDir)-disk[i])>>10
		t.Logf("%s grows by %d MiB, and its directory by %d KiB", p.ID, grown, written)
		t.Log(report.Goal("the memory growth in MiB", float64(grown), 128))
		if i < len(controllers) && written > 1024 {
			t.Error("want a controller to store only Raft log entries")
		}
	}
	if now := c.Term(); now != term {
		t.Errorf("there was an election: the term was %d and is %d", term, now)
	}

	local := filepath.Join(t.TempDir(), "model")
	begun = time.Now()
	c.MustRC("cp", source+":model", local)
	c.MustRC("cp", local, id+":model")
	copies := time.Since(begun)
	t.Logf("the fetch takes %v, and rc cp down and up %v", fetch, copies)
	t.Log(report.Goal("the time relative to rc cp", fetch.Seconds()/copies.Seconds(), 1))
}
