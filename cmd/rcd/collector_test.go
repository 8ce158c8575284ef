package main

import "testing"

func TestOnlyASmallBusyHeapGrowsFurther(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name            string
		allocated, live uint64
		want            int
	}{
		{"idle", mib / 10, 3 * mib, 100},
		{"before the first collection", 0, 0, 100},
		{"busy", 32 * mib, 8 * mib, 400},
		{"very busy", 500 * mib, mib, 1600},
		{"large", 500 * mib, 40 * mib, 100},
	} {
		if got := gcPercent(c.allocated, c.live); got != c.want {
			t.Errorf("%s: GOGC is %d, want %d", c.name, got, c.want)
		}
	}
}

func TestGOGCOfTheOperatorEndsThePacing(t *testing.T) {
	t.Setenv("GOGC", "50")
	paceCollector(t.Context()) // would not return
}
