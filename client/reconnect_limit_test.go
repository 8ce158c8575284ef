package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestWaitForNetworkOutlastsTheRetryTimeout(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer server.Close()
	c, err := New(Options{Controllers: []string{server.URL}, LongRetryTimeout: time.Millisecond, WaitForNetwork: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for name, wait := range map[string]func(context.Context) error{
		"output": func(ctx context.Context) error { return c.Logs(ctx, "j-1", io.Discard, true) },
		"result": func(ctx context.Context) error { _, err := c.WaitTerminal(ctx, "j-1", 0); return err },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		err := wait(ctx)
		if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			t.Errorf("the wait for the %s has ended by itself: %v", name, err)
		}
		cancel()
	}
}
