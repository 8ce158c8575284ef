package agent

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"

	"rcd/internal/net/mux"
	"rcd/internal/version"
	"rcd/relay/session"
)

// fieldOfPrevious is a field of the API that version 0.10.0 added. That version sends agents the same
// messages as 0.9.0, and an agent's token cannot read its version. Its public OpenAPI document is
// therefore the only way to tell it from older versions.
const fieldOfPrevious = `"failed_elections"`

// errOldController is the reason why the agent does not register with a controller.
var errOldController = fmt.Errorf("%w: its version is older than %s", session.ErrOldController, version.Previous)

// versionCheck rejects controllers that are older than version.Previous. It is safe for concurrent use.
type versionCheck struct {
	passed sync.Map // by mux.Identity, so that a failover causes no further requests
}

// dial is session.Dial, but returns errOldController instead of a connection to an old controller. The
// agent has then sent no hello, so that controller places no job on this host and ends none.
func (v *versionCheck) dial(ctx context.Context, dialer *mux.Dialer, to session.Route, bulk bool) (net.Conn, error) {
	conn, err := session.Dial(ctx, dialer, to, bulk)
	if err != nil {
		return nil, err
	}
	controller := conn.(*mux.Conn)
	if _, passed := v.passed.Load(controller.Peer()); passed || controller.PeerVersion() != "" {
		return conn, nil
	}
	address := to.Addr
	if to.Through != "" {
		address = to.Through // the only one that this host can reach
	}
	if err := readDocument(ctx, dialer, address); err != nil {
		_ = conn.Close() // nothing was sent
		return nil, err
	}
	if to.Through == "" { // otherwise, the document was that of another controller
		v.passed.Store(controller.Peer(), true)
	}
	return conn, nil
}

// readDocument reads the OpenAPI document of a controller up to fieldOfPrevious.
func readDocument(ctx context.Context, dialer *mux.Dialer, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/openapi.json", nil)
	if err != nil {
		return err
	}
	// With https, the transport would send a server name, for which the controller may have another certificate.
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		conn, err := dialer.Connect(ctx, address)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, dialer.TLS), nil
	}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("check the controller's version: %w", err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("check the controller's version: status %s", response.Status)
	}
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		if bytes.Contains(lines.Bytes(), []byte(fieldOfPrevious)) {
			return nil
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("check the controller's version: %w", err)
	}
	return errOldController
}
