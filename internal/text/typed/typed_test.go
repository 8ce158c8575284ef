package typed

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/internal/testing/seed"
)

// check tests the values of good texts, and that the error of each bad one names its cause.
func check[T comparable](t *testing.T, parse func(string) (T, error), good map[string]T, bad map[string]string) {
	t.Helper()
	for text, want := range good {
		if got, err := parse(text); err != nil || got != want {
			t.Errorf("%q: %v, %v, want %v", text, got, err, want)
		}
	}
	for text, cause := range bad {
		if got, err := parse(text); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v, %v, want an error with %q", text, got, err, cause)
		}
	}
}

func TestAllUnitsOfSizesArePowersOf1024(t *testing.T) {
	check(t, Size, map[string]int64{
		"0": 0, "010": 10, "+5": 5, "512B": 512, "1k": 1 << 10, "80G": 80 << 30, "80GB": 80 << 30, "80 GiB": 80 << 30, "80\u00a0gb": 80 << 30,
		"81920MiB": 80 << 30, "80Gi": 80 << 30, "1.5T": 3 << 39, ".5K": 512, "0.1K": 102, "1PB": 1 << 50, "1e3": 1000, "9223372036854775807": math.MaxInt64,
	}, map[string]string{
		"": "not a size", "G": "not a size", "1,5G": "not a size", "0x10": "not a size", "1/2": "not a size", "1g.10gb": "not a size", "1e999": "not a size",
		"40GX": "unknown unit", "40 gigs": "unknown unit", "4iB": "unknown unit", "4BB": "unknown unit", "20%": "unknown unit",
		"-1G": "negative", "1.5": "whole number", "8192P": "too large",
	})
}

func TestDurationsOfGoSlurmAndPlainEnglish(t *testing.T) {
	check(t, Duration, map[string]time.Duration{
		"0": 0, "7d": 7 * day, "90min": 90 * time.Minute, "2H": 2 * time.Hour, "1.5d": 36 * time.Hour, "1d+12h": 36 * time.Hour, "-1h": -time.Hour,
		"1 hour 30 mins": 90 * time.Minute, "1w2d": 9 * day, "300MS": 300 * time.Millisecond, "010s": 10 * time.Second,
		"2:00:00": 2 * time.Hour, "100:00:08": 100*time.Hour + 8*time.Second, "1-00:00:00": day, "1-12": 36 * time.Hour, "0-01:09": 69 * time.Minute,
	}, map[string]string{
		"24:00": "ambiguous", "1:30": "ambiguous", "90": "no unit", "1h30": "no unit", "200000d": "too long",
		"": "not a", "-": "not a", "h": "not a", "1mo": "not a", "1d1d": "not a", "1d-1h": "not a", "1d+": "not a", "1:60:00": "not a", "1-25": "not a",
		"2026-12": "not a", "2026-12-01": "not a", "1,5h": "not a", "1 2h": "not a", "--1h": "not a",
	})
}

func TestTimeOfDayIsNoDurationWhereATimeIsPossible(t *testing.T) {
	check(t, DurationNotTime, map[string]time.Duration{"2:00:00": 2 * time.Hour, "48:00:00": 2 * day, "2H": 2 * time.Hour},
		map[string]string{"14:30:00": "ambiguous", "14:30": "ambiguous"})
}

func TestBooleansAreWordsInAnyCase(t *testing.T) {
	check(t, Bool, map[string]bool{"true": true, "Yes": true, "ON": true, " 1 ": true, "FALSE": false, "no": false, "Off": false, "0": false},
		map[string]string{"": "not a boolean", "2": "not a boolean", "nope": "not a boolean"})
}

// respell joins the parts with random spaces, in random letter case.
func respell(r *rand.Rand, parts ...string) string {
	var text strings.Builder
	for _, part := range append(parts, "") {
		text.WriteString([]string{"", "", " ", "\t", "\u00a0"}[r.IntN(5)])
		for _, c := range strings.Split(part, "") {
			text.WriteString([]string{c, strings.ToUpper(c)}[r.IntN(2)])
		}
	}
	return text.String()
}

func TestEverySpellingGivesTheCleanValue(t *testing.T) {
	r := seed.Rand(t, 0)
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	for range 1000 {
		n, power := r.Int64N(8192), r.IntN(5)
		size := respell(r, strconv.FormatInt(n, 10), "kmgtp"[power:power+1]+pick("", "b", "i", "ib"))
		check(t, Size, map[string]int64{size: n << (10 * (power + 1))}, nil)

		d, h, m, s := r.IntN(1000), r.IntN(24), r.IntN(60), r.IntN(60)
		want := time.Duration(((d*24+h)*60+m)*60+s) * time.Second
		words := respell(r, strconv.Itoa(d), pick("d", "days"), strconv.Itoa(h), pick("h", "hr", "hours"),
			strconv.Itoa(m), pick("m", "min", "minutes"), strconv.Itoa(s), pick("s", "sec", "seconds"))
		precise := time.Duration(r.Uint64()) >> r.IntN(64)
		check(t, Duration, map[string]time.Duration{
			words: want, fmt.Sprintf("%d-%02d:%02d:%02d", d, h, m, s): want, fmt.Sprintf("%d:%02d:%02d", d*24+h, m, s): want, precise.String(): precise,
		}, map[string]string{fmt.Sprintf("%d:%02d", h, m): "ambiguous"})

		check(t, Bool, map[string]bool{respell(r, pick("true", "yes", "on")): true, respell(r, pick("false", "no", "off")): false}, nil)
	}
}

func FuzzSize(f *testing.F) {
	for _, text := range []string{"80 GiB", "1.5t", "-1", "1e400K", "007", "4090Ti"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Size(text)
		if want, plain := strconv.ParseInt(text, 10, 64); plain == nil && want >= 0 && len(text) <= maxLength && (err != nil || got != want) {
			t.Fatalf("%q: %d, %v, want %d", text, got, err, want)
		}
		if err == nil {
			check(t, Size, map[string]int64{strings.ToUpper(text): got, fmt.Sprint(got, " B"): got}, nil)
		}
	})
}

func FuzzDuration(f *testing.F) {
	for _, text := range []string{"1h30m", "-.5s", "1.h", "1-00:00:00", "24:00", "2 days", "1\u00b5s", "-2562047h47m16.854775808s"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Duration(text)
		// Go rounds each fraction with a float, and lets a sum of exactly 2^64 wrap around.
		if want, inGo := time.ParseDuration(text); inGo == nil && len(text) <= maxLength && !strings.Contains(text, "9223372036854775808") {
			if err != nil || (got-want).Abs() > time.Duration(strings.Count(text, ".")) {
				t.Fatalf("%q: %v, %v, but Go reads %v", text, got, err, want)
			}
		}
		if err == nil {
			check(t, Duration, map[string]time.Duration{got.String(): got, " " + text + " ": got}, nil)
		}
	})
}

func FuzzBool(f *testing.F) {
	for _, text := range []string{"T", "False", " yes", "2"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Bool(text)
		if want, inGo := strconv.ParseBool(text); inGo == nil && (err != nil || got != want) {
			t.Fatalf("%q: %v, %v, but Go reads %v", text, got, err, want)
		}
	})
}
