package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel compares memory.high with memory.current. Memory that the guard misses stalls the jobs early.
func TestJobsStallOnlyAfterTheirGrowthWhateverTheKernelLists(t *testing.T) {
	const gib = 1 << 30
	common := fmt.Sprintf("anon %d\nfile %d\nactive_anon %[1]d\nslab_reclaimable %[1]d\n", gib, 8*gib)
	cache := fmt.Sprintf("inactive_file %d\n", 8*gib)
	for name, c := range map[string]struct {
		stat   string
		needed uint64
	}{
		"with the line kernel": {common + cache + fmt.Sprintf("kernel %d\n", 41*gib), 41 * gib},
		"before 5.18":          {common + cache, 41 * gib},
		"during a reclaim":     {common, 41 * gib},
		"huge pages":           {common + cache + fmt.Sprintf("kernel %d\nhugetlb %d\n", gib, 40*gib), gib},
	} {
		dir := t.TempDir()
		for file, text := range map[string]string{"memory.stat": c.stat, "memory.current": fmt.Sprintln(uint64(50 * gib)), "memory.high": "max"} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		g := &guard{leases: dir, readPools: func(string) ([]pool, uint64) { return []pool{{free: 20 * gib}}, 0 }}
		_, limit := g.measure()
		g.stallAt(limit)
		if high, needed := bytesIn(filepath.Join(dir, "memory.high")), readMemoryStat(dir).needed(); high != 61*gib || needed != c.needed {
			t.Errorf("%s: stall at %d GiB, %d GiB needed; want 61 and %d", name, high/gib, needed/gib, c.needed/gib)
		}
	}
}

func TestMemoryThatIsSwappedOutDuringAReadingCountsOnce(t *testing.T) {
	dir := tree(t, map[string]string{"memory.swap.current": "0"})
	stat := filepath.Join(dir, "memory.stat")
	if err := unix.Mkfifo(stat, 0o600); err != nil {
		t.Fatal(err)
	}
	swapped := make(chan error)
	go func() { // swaps everything out before the reader reaches the end of memory.stat
		f, err := os.OpenFile(stat, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteString("active_anon 100\nkernel 0\n")
			err = errors.Join(err, writeTo(dir, "memory.swap.current", "100"), f.Close())
		}
		swapped <- err
	}()
	needed := readMemoryStat(dir).needed()
	if err := <-swapped; err != nil || needed != 100 {
		t.Errorf("%d bytes needed, want 100: %v", needed, err)
	}
}
