package socket

import (
	"errors"
	"io"
	"net"
	"testing"
)

func TestReadReturnsAllRecordsThatArrivedTogether(t *testing.T) {
	near, far := net.Pipe()
	client, server := secure(t, near, far)
	transfer(t, client, server, 2*bulkAfter*batchBytes)
	const size = 5 * recordBytes
	sent := make(chan error)
	go func() {
		_, err := client.Write(make([]byte, size))
		sent <- errors.Join(err, client.Close())
	}()
	p := make([]byte, batchBytes)
	if n, err := server.Read(p); n != size || err != nil {
		t.Errorf("read %d of %d bytes: %v", n, size, err)
	}
	if _, err := server.Read(p); !errors.Is(err, io.EOF) {
		t.Errorf("after the end: %v", err)
	}
	if err := errors.Join(server.Close(), <-sent); err != nil {
		t.Error(err)
	}
}
