package textfmt

import (
	"math"
	"testing"
)

func TestSizesUseTheirLargestUnit(t *testing.T) {
	for n, want := range map[int64]string{
		999: "999 B", 1000: "1.0 kB", 1149: "1.1 kB", 999_949: "999.9 kB", 999_950: "1.0 MB",
		2 << 30: "2.1 GB", math.MaxInt64: "9223372.0 TB",
	} {
		if got := Size(n); got != want {
			t.Errorf("%d bytes: %q, want %q", n, got, want)
		}
	}
}

func TestEstimatesAreRounded(t *testing.T) {
	for seconds, want := range map[int64]string{
		-5:                      "about 1 s",
		45:                      "about 45 s",
		10*minute + 21:          "about 10 min",
		hour - 10:               "about 1 h",
		hour + 51*minute:        "about 1 h 50 min",
		3*hour + 19:             "about 3 h",
		11*hour + 40*minute:     "about 12 h",
		3*day - minute:          "about 3 days",
		6*day + 20*hour + 20:    "about 7 days",
		2*day + hour + 2*minute: "about 49 h",
	} {
		if got := About(seconds); got != want {
			t.Errorf("%d s: %q, want %q", seconds, got, want)
		}
	}
}
