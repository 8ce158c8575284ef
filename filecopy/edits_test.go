package filecopy

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
)

func TestOldAndConfinedHostsRefuseEdits(t *testing.T) {
	exchange := func(serve func(net.Conn)) error {
		here, there := net.Pipe()
		var host sync.WaitGroup
		defer host.Wait()
		host.Go(func() { serve(there) })
		return ExchangeEdits(t.Context(), here, func(io.ReadWriter) error { return nil }, Options{})
	}
	err := exchange(func(conn net.Conn) {
		l := newLink(conn)
		_ = l.expect(kindRequest, &request{}, nil)
		_ = l.sendValue(kindFail, failure{Text: []byte(errMessage.Error()), Revision: revisionEdits - 1})
		l.close(nil)
	})
	if !errors.Is(err, ErrOldHost) {
		t.Errorf("old host: error %v, want ErrOldHost", err)
	}
	err = exchange(func(conn net.Conn) { _ = ServeConfined(t.Context(), conn, "vision", []string{t.TempDir()}) })
	if err == nil || !strings.Contains(err.Error(), "vision") {
		t.Errorf("confined copy: error %v, want a refusal that names the group", err)
	}
}
