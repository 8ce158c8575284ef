package filecopy

import (
	"bytes"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"rcd/internal/room"
)

func TestListResultsReceivesTheListOfTheAgentOrTheReason(t *testing.T) {
	list := func(serve func(net.Conn)) (string, error) {
		here, there := net.Pipe()
		var host sync.WaitGroup
		defer host.Wait()
		host.Go(func() { serve(there) })
		var got bytes.Buffer
		err := ListResults(t.Context(), here, &got, Options{})
		return got.String(), err
	}
	current := func(conn net.Conn) { _ = Serve(t.Context(), conn) } // the client gets the error
	if _, err := list(current); err == nil || errors.Is(err, ErrOldHost) {
		t.Errorf("without a pipe: error %v, want the message of the host", err)
	}

	file, want := filepath.Join(t.TempDir(), "list"), strings.Repeat("entry", maxMessage)
	write(t, file, want, 0o600)
	t.Setenv(room.ResultsEnv, file)
	if got, err := list(current); err != nil || got != want {
		t.Errorf("received %d bytes, error %v; want %d", len(got), err, len(want))
	}

	t.Setenv(room.DeletedEnv, room.Deleted{Dir: "/job", All: true, Message: "deleted on Monday"}.Encode())
	if _, err := list(current); !errors.Is(err, ErrDeleted) || err.Error() != "deleted on Monday" {
		t.Errorf("a deleted directory: error %v, want when and why", err)
	}

	_, err := list(func(conn net.Conn) {
		l := newLink(conn)
		_ = l.expect(kindRequest, &request{}, nil)
		_ = l.sendValue(kindFail, failure{Text: []byte(errMessage.Error()), Revision: revisionResults - 1})
		l.close(nil)
	})
	if !errors.Is(err, ErrOldHost) {
		t.Errorf("an older host: error %v, want ErrOldHost", err)
	}
}
