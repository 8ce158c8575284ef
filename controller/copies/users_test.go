package copies

import "testing"

func TestOneUserDoesNotDisplaceTheOutputOfOthers(t *testing.T) {
	s := open(t, t.TempDir(), 1<<20)
	s.options.User = func(job uint64) string { return map[bool]string{true: "bob", false: "ann"}[job == 1] }
	for job := range uint64(12) {
		if err := put(s, job+1, random(200<<10), int64(job+1)); err != nil {
			t.Fatal(err)
		}
	}
	for job, want := range map[uint64]bool{1: true, 2: false, 12: true} {
		if kept := s.copies[job] != nil; kept != want {
			t.Errorf("the copy of job %d is kept: %t", job, kept)
		}
	}
}
