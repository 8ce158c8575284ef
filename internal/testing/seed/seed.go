// Package seed provides reproducible random numbers for tests. The seed is fixed unless the RC_SEED
// environment variable overrides it, as in ./scripts/test --long.
//
// Tests must derive random behavior from this package or a constant seed, never from the clock or
// the global math/rand functions. Names and addresses that only need to be unique are exempt.
package seed

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Of returns the value of RC_SEED, or 1 without it. It logs the seed at once, because a test that
// panics cannot do so afterwards.
func Of(t testing.TB) uint64 {
	t.Helper()
	text := os.Getenv("RC_SEED")
	if text == "" {
		return 1
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("RC_SEED=%s is not a whole number", text)
	}
	t.Logf("run again with RC_SEED=%d", seed)
	return seed
}

// Rand returns a generator for the seed of Of. Each stream has other numbers. The generator is not
// safe for concurrent use.
func Rand(t testing.TB, stream uint64) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Of(t), stream))
}
