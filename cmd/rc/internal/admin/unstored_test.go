package admin

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/failure"
	"rcd/wire"
)

func TestACopyIsAdvisedOnlyWhileTheHostStays(t *testing.T) {
	list := []wire.UnstoredResults{{JobID: "j-1", Submitter: "ann"}}
	for _, retiring := range []bool{false, true} {
		text := strings.Join(UnstoredLines("box", list, "", retiring), "\n")
		if !strings.Contains(text, "ann's job j-1") || strings.Contains(text, "rc cp") == retiring {
			t.Errorf("retiring: %t:\n%s", retiring, text)
		}
		if !retiring && !strings.HasSuffix(text, "rc cp --no-clobber j-1:. j-1") {
			t.Errorf("want a copy that keeps the local files in j-1:\n%s", text)
		}
	}
}

func TestAnOverloadDoesNotHideTheHostOfARetiredDevice(t *testing.T) {
	busy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "60") // longer than the client waits
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(wire.Error{Code: wire.CodeOverloaded})
	}))
	defer busy.Close()
	c, err := client.New(client.Options{Controllers: []string{busy.URL}, RetryTimeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if host, _, err := HostOfLastDevice(t.Context(), c, "box:gpu0"); !failure.IsOverload(err) {
		t.Errorf("host %q, error %v; want overloaded", host, err)
	}
}
