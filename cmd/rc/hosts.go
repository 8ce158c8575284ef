package main

import (
	"io"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
)

type hostsCmd struct {
	format
	staleFlag
	watching
}

func (v *hostsCmd) Run(a *app, c *client.Client) error {
	return v.watching.show(a, v.Output, func(since client.Since) (func(io.Writer) error, uint64, error) {
		hosts, index, err := c.HostsSince(a.ctx, since)
		if err != nil {
			return nil, 0, err
		}
		return func(w io.Writer) error { return describe.HostListing(a.now(), hosts).Print(w, v.Output, hosts, nil) }, index, nil
	})
}
