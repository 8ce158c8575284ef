package agent

import (
	"context"
	"fmt"
	"net"

	"rcd/internal/net/mux"
	"rcd/internal/version"
	"rcd/relay/session"
)

// dialSupported is session.Dial, but refuses a controller that reports no version. The agent has then
// sent no hello, so that controller places no job on this host and ends none.
func dialSupported(ctx context.Context, dialer *mux.Dialer, to session.Route, bulk bool) (net.Conn, error) {
	conn, err := session.Dial(ctx, dialer, to, bulk)
	if err != nil {
		return nil, err
	}
	if conn.(*mux.Conn).PeerVersion() == "" {
		_ = conn.Close() // nothing was sent
		return nil, fmt.Errorf("%w: its version is older than %s", session.ErrOldController, version.Previous)
	}
	return conn, nil
}
