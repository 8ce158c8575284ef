package filecopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"rcd/internal/room"
)

// revisionResults is the first protocol revision that supports opResults.
const revisionResults = 2

// ListResults writes the agent's listing of a job's results to list. The peer on conn must run
// Serve. ListResults ignores all options except o.Silence, and closes conn. The error can be a
// *RemoteError, or match ErrDeleted, ErrOldHost or ErrSilent.
func ListResults(ctx context.Context, conn io.ReadWriteCloser, list io.Writer, o Options) error {
	l := newLink(conn)
	_, stop := l.guard(ctx, o.Silence)
	err := l.sendValue(kindRequest, request{Version: version, Operation: opResults})
	if err == nil {
		err = receiveResults(l, list)
	}
	l.close(nil)
	if remote, ok := errors.AsType[*RemoteError](err); ok && remote.revision < revisionResults {
		err = ErrOldHost
	}
	return stop(err)
}

func receiveResults(l *link, list io.Writer) error {
	for {
		k, body, err := l.receive(func(string) {})
		switch {
		case err != nil:
			return err
		case k == kindDone:
			return nil
		case k != kindData:
			return fmt.Errorf("%w: type %d in a list of results", errMessage, k)
		}
		if _, err := list.Write(body); err != nil {
			return err
		}
	}
}

// sendResults forwards the result listing from the agent's named pipe to the client.
func sendResults(l *link) error {
	name := os.Getenv(room.ResultsEnv)
	if name == "" {
		return errors.New("the host's agent cannot list results; restart it if rcd was upgraded, or see its log")
	}
	pipe, err := os.Open(name) // waits for the agent
	if err != nil {
		return err
	}
	defer func() { _ = pipe.Close() }()
	for buffer := make([]byte, batchSize); ; {
		n, err := pipe.Read(buffer)
		if errors.Is(err, io.EOF) {
			return l.sendValue(kindDone, done{Revision: revision})
		}
		if err == nil {
			err = l.send(kindData, buffer[:n])
		}
		if err != nil {
			return err
		}
	}
}
