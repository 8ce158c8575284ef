package web

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/client"
	"rcd/wire"
)

// pipes is a listener for tests in virtual time.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error { close(p.closed); return nil }
func (pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

// serveInMemory serves a handler until the test ends, and returns a function that connects to it.
func serveInMemory(t *testing.T, h http.Handler) func(context.Context, string, string) (net.Conn, error) {
	listener, server := pipes{make(chan net.Conn), make(chan struct{})}, &http.Server{Handler: h}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	t.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
	return func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		listener.conns <- far
		return near, nil
	}
}

// dashboardFor returns a dashboard in which each token is the name of its user. services serves the
// only read of the page /services.
func dashboardFor(t *testing.T, services http.HandlerFunc) http.Handler {
	api := http.NewServeMux()
	api.HandleFunc("/v1/services", services)
	api.HandleFunc("/v1/whoami", func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte(`{"role":"client","name":"` + tokenOf(r) + `"}`))
	})
	dial := serveInMemory(t, api)
	return New(Config{SignIn: true, Logger: slog.New(slog.DiscardHandler), Connect: func(_ *http.Request, o client.Options) (*client.Client, error) {
		o.Controllers, o.Dial = []string{"http://controller"}, dial
		return client.New(o)
	}})
}

func servicesPage(pages http.Handler, user string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest("GET", "/services", nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+user)
	pages.ServeHTTP(w, r)
	return w
}

func isBusyPage(w *httptest.ResponseRecorder) bool {
	return w.Code == http.StatusServiceUnavailable && w.Header().Get("Refresh") != "" && strings.Contains(w.Body.String(), "The controller is busy")
}

func TestOneUsersPagesDoNotDelayThoseOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loading, busy atomic.Int64
		pages := dashboardFor(t, func(w http.ResponseWriter, r *http.Request) {
			if tokenOf(r) == "ann" {
				loading.Add(1)
				time.Sleep(2 * time.Second)
			}
			_, _ = w.Write([]byte("{}"))
		})
		var flood sync.WaitGroup
		for range 50 {
			flood.Go(func() {
				if w := servicesPage(pages, "ann"); isBusyPage(w) {
					busy.Add(1)
				} else if w.Code != http.StatusOK {
					t.Errorf("ann: %d %s", w.Code, w.Body)
				}
			})
		}
		synctest.Wait()
		if n := loading.Load(); n != userPages {
			t.Errorf("%d of ann's pages are loading, want %d", n, userPages)
		}
		begun := time.Now()
		if w := servicesPage(pages, "bob"); w.Code != http.StatusOK || time.Since(begun) > 0 {
			t.Errorf("bob: %d after %v, want his page without a wait", w.Code, time.Since(begun))
		}
		flood.Wait()
		if want := int64(50 - 3*userPages); busy.Load() != want {
			t.Errorf("%d pages were rejected, want %d", busy.Load(), want)
		}
	})
}

func TestAPageReportsAnOverloadedAPIAndReloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pages := dashboardFor(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = w.Write([]byte(`{"error":"` + wire.CodeOverloaded + `","message":"too many reads"}`))
		})
		if w := servicesPage(pages, "ann"); !isBusyPage(w) {
			t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
		}
	})
}

func TestAStalledBrowserHasNoSlotAndIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pages := dashboardFor(t, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(`{"services":[{"name":"` + strings.Repeat("x", 100_000) + `"}]}`))
		})
		var ended atomic.Bool
		conn, _ := serveInMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			pages.ServeHTTP(w, r)
			ended.Store(true)
		}))(t.Context(), "", "")
		if _, err := conn.Write([]byte("GET /services HTTP/1.1\r\nHost: rc\r\nAuthorization: Bearer ann\r\n\r\n")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if w := servicesPage(pages, "ann"); w.Code != http.StatusOK || ended.Load() {
			t.Fatalf("status %d; the stalled request has ended: %t", w.Code, ended.Load())
		}
		time.Sleep(writeTimeout + time.Second)
		if !ended.Load() {
			t.Error("the stalled browser was not cut off")
		}
	})
}
