package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/internal/net/dial"
	"rcd/internal/net/pki"
)

// localController starts a server on loopback with the certificate of a cluster. It returns its port, and
// counts its requests.
func localController(t *testing.T, secret string, requests *atomic.Int32) (port string, pin Pin) {
	t.Helper()
	authority, err := pki.NewAuthority(strings.Repeat(secret, 32))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		_, _ = io.WriteString(w, `{"name":"ann"}`)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.Listener = tls.NewListener(server.Listener, pki.NewKeyring("c1", authority, func() []string { return nil }).Server())
	server.Start()
	t.Cleanup(server.Close)
	_, port, _ = net.SplitHostPort(server.Listener.Addr().String())
	return port, authority.Pin()
}

func TestOnlyAControllerOfTheClusterIsUsedOnLoopback(t *testing.T) {
	var own, other atomic.Int32
	ownPort, pin := localController(t, "own", &own)
	otherPort, _ := localController(t, "other", &other)
	for name, c := range map[string]struct {
		address string
		pin     Pin
		works   bool
	}{
		"own cluster":     {"old.invalid:" + ownPort, pin, true},
		"another cluster": {"old.invalid:" + otherPort, pin, false},
		"plain HTTP":      {"http://old.invalid:" + ownPort, pin, false},
		"no pin":          {"old.invalid:" + ownPort, Pin{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			own.Store(0)
			timeout := 300 * time.Millisecond
			if c.works {
				timeout = DefaultRetryTimeout
			}
			client, err := New(Options{Controllers: []string{c.address}, Pin: c.pin, Token: "secret", RetryTimeout: timeout})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			client.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				if !dial.IsLoopback(address) {
					return nil, errnoNoHost
				}
				return new(net.Dialer).DialContext(ctx, network, address)
			}
			_, err = client.Whoami(t.Context())
			if (err == nil) != c.works || (own.Load() > 0) != c.works || other.Load() > 0 {
				t.Fatalf("%v; %d requests to the own cluster, %d to the other", err, own.Load(), other.Load())
			}
			outage, ok := errors.AsType[*OutageError](err)
			if ok && (len(outage.Failures) != 1 || strings.Contains(outage.Hint(), "rc login HOST:PORT") != (c.pin != Pin{})) {
				t.Errorf("want only the configured address, and advice for a login: %v", err)
			}
		})
	}
}

func TestLoopbackWaitsWhileAConfiguredAddressMayRespond(t *testing.T) {
	now := time.Now()
	long := now.Add(-fallbackAfter)
	for name, c := range map[string]struct {
		configured nodeState
		waits      bool
	}{
		"distant":        {nodeState{inFlight: true, begun: now}, true},
		"slow":           {nodeState{inFlight: true, begun: long, connected: true}, true},
		"without leader": {nodeState{last: &APIError{Status: http.StatusServiceUnavailable}}, true},
		"silent":         {nodeState{inFlight: true, begun: long}, false},
		"unreachable":    {nodeState{last: errnoNoHost}, false},
	} {
		if got := postponeFallback([]nodeState{c.configured, {fallback: true}}, 1, now); got != c.waits {
			t.Errorf("%s: %v, want %v", name, got, c.waits)
		}
	}
}

func TestOutageNamesTheLogOfAControllerThatDoesNotStart(t *testing.T) {
	for name, outage := range map[string]*OutageError{
		"root":  {Failures: []Failure{{"unix:/var/lib/rcd/rc.sock", errnoRefused}}},
		"login": {Failures: []Failure{{"https://box:7420", errnoRefused}}, pinned: true},
	} {
		if hint := outage.Hint(); !strings.Contains(hint, "journalctl -u rcd-serve") {
			t.Errorf("%s: %q does not name the journal", name, hint)
		}
	}
}
