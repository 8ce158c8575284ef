package main

import (
	"context"
	"io"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

type devicesCmd struct {
	Select string     `placeholder:"SEL" help:"List only devices that match this label selector."`
	Slots  bool       `help:"List CPU slots, which run jobs that need no GPU."`
	Output bareFormat `short:"o" placeholder:"FORMAT" help:"Output format: table, wide, json, jsonl, yaml or name; -o alone means json."`
	JSON   bool       `name:"json" hidden:"" help:"The same as -o json."`
	staleFlag
	watching
}

func (v *devicesCmd) Run(a *app, c *client.Client) error {
	if v.JSON {
		v.Output = table.FormatJSON
	}
	list := c.DevicesSince
	if v.Slots {
		list = c.SlotsSince
	}
	if v.Select != "" {
		if err := a.checkRedirect(); err != nil {
			return err
		}
		list = func(ctx context.Context, since client.Since) ([]wire.DeviceView, uint64, error) {
			return a.cluster(c).MatchingDevices(ctx, v.Select, v.Slots, since)
		}
	}
	var refresh time.Duration // 0: the default of the controller
	return v.show(a, string(v.Output), func(since client.Since) (func(io.Writer) error, uint64, error) {
		since.Wait = refresh
		devices, index, err := list(a.ctx, since)
		if err != nil {
			return nil, 0, err
		}
		if v.Output != table.FormatName && slices.ContainsFunc(devices, describe.HasGPU) {
			refresh = loadRefresh(len(devices))
		}
		listing := describe.ListingOfDevices(devices)
		return func(w io.Writer) error { return listing.Print(w, string(v.Output), devices, nil) }, index, nil
	})
}

// loadRefresh returns how long --watch waits for a change before it reads the use of GPUs again, which changes
// without an event. That is the interval of heartbeats, and longer for a list that is expensive to send.
func loadRefresh(devices int) time.Duration {
	return 2 * time.Second * time.Duration(1+devices/1000)
}
