package rig

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"rcd/client"
	"rcd/internal/testing/await"
	"rcd/wire"
)

// Start is Open on loopback, in a temporary directory unless config has one. The controllers stop
// when the test ends.
func Start(t testing.TB, config Config) []*Node {
	t.Helper()
	config.Network = &Loopback{}
	config.Dir = cmp.Or(config.Dir, t.TempDir())
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	nodes, err := Open(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, n := range nodes {
			if err := n.Stop(); err != nil {
				t.Errorf("stop %s: %v", n.ID, err)
			}
		}
	})
	return nodes
}

// StartBox attaches the host "box" with the devices gpu0 and gpu1 to controllers on loopback, and
// waits until both are ready. It also returns the client of an administrator. Both end with the
// test. command is HostConfig.Command.
func StartBox(t testing.TB, nodes []*Node, command Command) (*Host, *client.Client) {
	t.Helper()
	const devices = 2
	var urls, addresses []string
	for _, n := range nodes {
		urls, addresses = append(urls, n.URL()), append(addresses, n.Addr)
	}
	host := StartHost(HostConfig{
		Name: "box", Instance: "i1", Devices: devices, Addresses: addresses, Token: WorkerToken,
		Logger: nodes[0].logger, Command: command,
	})
	t.Cleanup(host.Stop)
	rc, err := client.New(client.Options{Controllers: urls, Token: AdminToken})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(rc.Close)
	await.NoError(t, "two ready devices", func() error {
		views, err := rc.Devices(t.Context())
		if err != nil {
			return err
		}
		if len(views) != devices || slices.ContainsFunc(views, func(v wire.DeviceView) bool { return v.Device.State != "ready" }) {
			return fmt.Errorf("the devices are %+v", views)
		}
		return nil
	})
	return host, rc
}

// URL returns the address of the API of the node without TLS.
func (n *Node) URL() string { return "http://" + n.HTTP }
