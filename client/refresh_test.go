package client

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/signin"
	"rcd/wire"
)

func TestARefusedStreamOfEventsTriesToRefreshTheSignIn(t *testing.T) {
	n := newNetwork() // in real time, because a refresher lasts as long as the process
	logins, record := filepath.Join(t.TempDir(), "config.yaml"), signin.Record{Issuer: "staff"}
	if err := record.Store(signin.Path(logins, "lost"), 12*3600); err != nil {
		t.Fatal(err)
	}
	n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) {
		answerError(w, http.StatusUnauthorized, wire.CodeUnauthorized)
	})
	c, _ := n.client(t, Options{LoginsFile: logins, Token: "lost"})
	if _, err := c.Events(t.Context(), EventsOptions{}, nil); !strings.Contains(err.Error(), "your sign-in") {
		t.Errorf("got %q, want the result of a refresh", err)
	}
}
