package auth

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm"
)

// TestReplacedTokensLoseAccess checks that reloading the configured tokens (RC_TOKENS) cancels the
// open requests of any token that was removed or given a different role.
func TestReplacedTokensLoseAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parsed := func(text string) Tokens {
			tokens, err := ParseTokens(text)
			if err != nil {
				t.Fatal(err)
			}
			return tokens
		}
		access := NewAccess(parsed("ann:client,bob:client,eve:admin"), fsm.New(fsm.Options{}).View, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); access.Run(ctx) }()
		var mu sync.Mutex
		var closed []string
		for _, secret := range []string{"ann", "bob", "eve"} {
			who, ok := access.Identify(secret)
			if !ok {
				t.Fatalf("%s is unknown", secret)
			}
			who.Address = "10.0.0.7"
			defer access.Watch(who, func() { mu.Lock(); defer mu.Unlock(); closed = append(closed, secret) })()
		}
		time.Sleep(time.Minute)
		access.SetTokens(parsed("ann:client,eve:client,new:client"))
		time.Sleep(2 * checkEvery)
		cancel()
		<-ended
		slices.Sort(closed)
		if !slices.Equal(closed, []string{"bob", "eve"}) {
			t.Errorf("%q were closed", closed)
		}
		if _, ok := access.Identify("bob"); ok {
			t.Error("a removed token is valid")
		}
		if _, ok := access.Identify("new"); !ok {
			t.Error("an added token is invalid")
		}
	})
}

// TestRefusedCredentialsAreSlow checks that repeated authentication failures from one IP address
// are answered after a delay, while the first few failures, and failures from other addresses, are
// answered at once.
func TestRefusedCredentialsAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text strings.Builder
		access := NewAccess(Tokens{}, fsm.New(fsm.Options{}).View, slog.New(slog.NewTextHandler(&text, nil)))
		began := time.Now()
		for range freeRefusals {
			access.Refused(t.Context(), "10.0.0.1")
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("typing errors took %v", took)
		}
		results := make(chan bool)
		for range 2 * maxDelayed {
			go func() { results <- access.Refused(t.Context(), "10.0.0.1") }()
		}
		closed := 0
		for range 2 * maxDelayed {
			if !<-results {
				closed++
			}
		}
		if took := time.Since(began); closed != maxDelayed || took != refusedDelay {
			t.Errorf("%d connections closed, the others after %v", closed, took)
		}
		access.Refused(t.Context(), "10.0.0.2")
		access.Refused(t.Context(), "2001:db8::1")
		access.Refused(t.Context(), "2001:db8::2")
		if took := time.Since(began); took != refusedDelay {
			t.Errorf("another address waited for %v", took-refusedDelay)
		}
		time.Sleep(refusedMemory)
		access.Refused(t.Context(), "10.0.0.1")
		if lines := strings.Count(text.String(), "refused a credential"); lines != 4 {
			t.Errorf("%d lines:\n%s", lines, text.String())
		}
	})
}
