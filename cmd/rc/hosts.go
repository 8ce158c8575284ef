package main

import (
	"context"
	"io"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

type hostsCmd struct {
	format
	staleFlag
	watching
}

func (v *hostsCmd) Run(a *app, c *client.Client) error {
	var shown []wire.Host
	err := v.watching.show(a, v.Output, func(since client.Since) (func(io.Writer) error, uint64, error) {
		hosts, index, err := c.HostsSince(a.ctx, since)
		if err != nil {
			return nil, 0, err
		}
		shown = hosts
		all := describe.WithStorage(hosts, a.storage(c, ""))
		return func(w io.Writer) error { return describe.PrintHosts(w, v.Output, a.now(), all) }, index, nil
	})
	if err == nil && !table.IsData(v.Output) && v.Output != table.FormatName {
		a.explainNewerContacts(shown)
	}
	return err
}

// storageTimeout limits how long a list of hosts waits for their disks.
const storageTimeout = 3 * time.Second

// storage returns the disks of a host, or of all hosts if host is "". It returns nil after an
// error, because the host list is useful even without disks.
func (a *app) storage(c *client.Client, host string) *wire.Storage {
	ctx, cancel := context.WithTimeout(a.ctx, storageTimeout)
	defer cancel()
	storage, err := c.Storage(ctx, host)
	if err != nil {
		return nil
	}
	return storage
}
