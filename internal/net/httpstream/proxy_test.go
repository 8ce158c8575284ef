package httpstream

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
	"time"
)

// refuser responds after the first byte of a request, and continues to read it, as http.Transport does.
type refuser struct{}

func (refuser) RoundTrip(r *http.Request) (*http.Response, error) {
	_, err := r.Body.Read(make([]byte, 1))
	go func() { _, _ = io.Copy(io.Discard, r.Body) }()
	return &http.Response{StatusCode: http.StatusConflict, ContentLength: -1, Body: io.NopCloser(strings.NewReader("no"))}, err
}

func TestAProxyEndsItsResponseWhileTheUploadIsIdle(t *testing.T) {
	proxy := httputil.ReverseProxy{Rewrite: func(*httputil.ProxyRequest) {}, Transport: refuser{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		proxy.ServeHTTP(w, KeepBody(r))
	}))
	defer server.Close()
	upload, more := io.Pipe()
	defer func() { _ = more.Close() }()
	go func() { _, _ = more.Write([]byte("x")) }()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // only a hang takes this long
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, upload)
	if err != nil {
		t.Fatal(err)
	}
	response, err := server.Client().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if body, err := io.ReadAll(response.Body); err != nil || string(body) != "no" {
		t.Errorf("the response is %q, %v; want all of it", body, err)
	}
}
