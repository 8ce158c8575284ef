package client

import (
	"context"
	"crypto/tls"
	"net"

	"rcd/internal/net/progress"
	"rcd/internal/net/socket"
)

// dialTLS opens a TLS connection for HTTP/1.1, which the upgrades of streams require.
func (c *Client) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	if c.dialController != nil {
		ctx, cancel := progress.WithTimeout(ctx, connectTimeout)
		defer cancel()
		return c.dialController(ctx, address)
	}
	raw, err := c.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(address) // valid, because the address was dialed
	config := &tls.Config{ServerName: host}
	if c.pinned != nil {
		config = c.pinned.Clone()
	}
	config.NextProtos = []string{"http/1.1"}
	progress.Report(ctx)
	ctx, cancel := progress.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn := socket.Client(raw, config)
	defer conn.OnReceive(func() { progress.Report(ctx) })()
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}
