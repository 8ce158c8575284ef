//go:build unix

package filecopy

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
)

// relayed copies between two calls of Serve. The connection named by cut breaks after 2 MB.
func relayed(t *testing.T, from, to, cut string, o Options) (Result, error) {
	var hosts sync.WaitGroup
	defer hosts.Wait()
	o.Relay = func(ctx context.Context, push func(io.ReadWriteCloser) error) error {
		here, there := net.Pipe()
		if cut == "destination" {
			here = &cutting{here, 2e6}
		}
		hosts.Go(func() { _ = Serve(ctx, there) })
		err := push(here)
		if cut == "source" && err != nil {
			t.Errorf("the destination was blamed for %v", err)
		}
		return err
	}
	here, there := net.Pipe()
	if cut == "source" {
		there = &cutting{there, 2e6}
	}
	hosts.Go(func() { _ = Serve(t.Context(), there) })
	return Pull(t.Context(), here, from, to, o)
}

func TestARelayedCopyResumesAndAppearsOnlyWhenComplete(t *testing.T) {
	from := t.TempDir()
	write(t, from+"/a", "a", 0o600)
	write(t, from+"/d/large", noise(3e6), 0o644)
	for _, cut := range []string{"source", "destination"} {
		to := t.TempDir() + "/new/parents/data"
		if _, err := relayed(t, from+"/", to, cut, Options{}); err == nil {
			t.Fatalf("cutting the %s caused no error", cut)
		}
		if _, err := os.Lstat(to); err == nil {
			t.Errorf("the directory exists after the %s was cut", cut)
		}
		var last Progress
		r, err := relayed(t, from+"/", to, "", Options{Progress: func(p Progress) { last = p }})
		must(t, err)
		resentTooMuch := cut == "destination" && r.Sent > 2e6
		if r.Files != 2 || last.Done != r.Bytes || resentTooMuch {
			t.Errorf("%s: resumed with %+v and %+v", cut, r, last)
		}
		r, err = relayed(t, from+"/", to, "", Options{})
		if err != nil || r.Sent != 0 || describe(t, from) != describe(t, to) {
			t.Errorf("%s: the repetition sent %d bytes, or changed the copy: %v", cut, r.Sent, err)
		}
	}
}

func TestARelayedCopyAcceptsOnlyRequestedNames(t *testing.T) {
	for _, list := range [][]entry{{{Name: []byte(".profile")}}, {{Several: true}, {Path: []byte(".profile")}}} {
		if _, err := relayedName(list, "*.pt", Options{Patterns: true}); !errors.Is(err, errMessage) {
			t.Errorf("%+v: got %v, want a rejection", list, err)
		}
	}
}
