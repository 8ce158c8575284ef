package session

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/wire"
)

// warnings collects log messages at warning level or above.
type warnings struct {
	mu   sync.Mutex
	text strings.Builder
}

func (w *warnings) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

func (w *warnings) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

func (w *warnings) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func TestBothSidesLogAFailedRegistration(t *testing.T) {
	for name, c := range map[string]struct {
		instance             string
		admit                error
		onHost, onController string
	}{
		"text that is not UTF-8": {instance: "\xff", onHost: "invalid UTF-8", onController: "invalid UTF-8"},
		"an error of the leader": {instance: "i1", admit: errors.New("entry too large"), onHost: "does not register", onController: "entry too large"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				var host, controller warnings
				c1 := w.node("c1")
				c1.hub.log = controller.logger()
				c1.admit = func(context.Context, wire.Hello) error { return c.admit }
				w.lead(c1, 5)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				NewLink(LinkConfig{Host: "box", Instance: c.instance, Addresses: []string{"c1"}, Logger: host.logger(), Dial: w.route}, newHost()).Run(ctx)
				if got := host.String(); !strings.Contains(got, c.onHost) {
					t.Errorf("want %q in the log of the host:\n%s", c.onHost, got)
				}
				if got := controller.String(); !strings.Contains(got, c.onController) || !strings.Contains(got, "host=box") {
					t.Errorf("want %q and the host in the log of the controller:\n%s", c.onController, got)
				}
			})
		})
	}
}
