package peer

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"rcd/relay"
	"rcd/wire"
)

func TestACopyArrivesInTheResponseBody(t *testing.T) {
	const output = "result\n"
	source := relay.NewConduit(0)
	for _, record := range []relay.Record{relay.Data{Stream: wire.StreamStdout, Bytes: []byte(output)}, relay.End{Length: int64(len(output))}} {
		if err := source.Take(t.Context(), record); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = relay.SendBody(r.Context(), w, 0, source)
	}))
	defer server.Close()
	c := NewClient(func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	})
	defer c.Close()
	conn, err := c.Copy(t.Context(), "c1", CopyRequest{Job: 1, Lease: 1, InBody: true})
	if err != nil {
		t.Fatal(err)
	}
	var got []byte
	_, _, err = relay.Receive(t.Context(), conn, 0, relay.SinkFunc(func(_ context.Context, record relay.Record) error {
		if data, ok := record.(relay.Data); ok {
			got = append(got, data.Bytes...)
		}
		return nil
	}))
	if err != nil || string(got) != output {
		t.Errorf("received %q, %v", got, err)
	}
}
