package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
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
		g := &guard{leases: dir}
		_, limit := g.measure(func(string) ([]pool, uint64) { return []pool{{free: 20 * gib}}, 0 })
		g.stallAt(limit)
		if high, needed := bytesIn(filepath.Join(dir, "memory.high")), readMemoryStat(dir).needed(); high != 61*gib || needed != c.needed {
			t.Errorf("%s: stall at %d GiB, %d GiB needed; want 61 and %d", name, high/gib, needed/gib, c.needed/gib)
		}
	}
}

func TestMemoryThatChangesDuringAMeasurementDoesNotDelayTheStall(t *testing.T) {
	const size = 256 * mib
	stat := func(used uint64) string { return fmt.Sprintf("active_anon %d\nkernel 0\n", used) }
	for name, c := range map[string]struct{ before, atPools, after uint64 }{
		"constant":           {100 * mib, 100 * mib, 100 * mib},
		"grows afterwards":   {100 * mib, 100 * mib, 200 * mib},
		"shrinks beforehand": {200 * mib, 100 * mib, 100 * mib},
	} {
		dir := tree(t, map[string]string{"memory.stat": stat(c.before)})
		_, high := (&guard{leases: dir}).measure(func(string) ([]pool, uint64) {
			if err := os.WriteFile(filepath.Join(dir, "memory.stat"), []byte(stat(c.after)), 0o600); err != nil {
				t.Fatal(err)
			}
			return []pool{{size: size, free: size - c.atPools}}, 0
		})
		if want := size - memoryReserve(size)*3/8; high != want {
			t.Errorf("%s: stall at %d MiB, want %d", name, high/mib, want/mib)
		}
	}
}
