package fair

import (
	"slices"
	"strconv"
	"testing"
)

func TestEachUserLeavesRoomForTheNext(t *testing.T) {
	for _, c := range []struct {
		limit, most int
		want        []int // what one user after the other gets
	}{
		{1, 0, []int{1, 1, 1, 1, 1, 0}},
		{32, 0, []int{32, 4, 2, 1, 1, 0}},
		{1000, 0, []int{1000, 125, 63, 31, 16, 8, 4, 2, 1, 0}},
		{4096, 40, []int{32, 4, 2, 1, 1, 0}},
		{4096, 2, []int{1, 1, 0}},
	} {
		s, got := NewSlots(c.limit, c.most), make([]int, len(c.want))
		for user := range got {
			for s.Acquire(strconv.Itoa(user)) {
				got[user]++
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("limit %d, at most %d: users got %v, want %v", c.limit, c.most, got, c.want)
		}
		for user, n := range got {
			for range n {
				s.Release(strconv.Itoa(user))
			}
		}
		if s.total != 0 || len(s.byUser) != 0 {
			t.Errorf("%d slots of %v are left", s.total, s.byUser)
		}
	}
}

func TestALargeArrayFitsBesideAFullQueue(t *testing.T) {
	if !Admits(100_000, 100_000, 0, 10_000) {
		t.Error("10,000 jobs of another user are refused")
	}
}
