package main

import (
	"context"
	"io"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/table"
	"rcd/wire"
)

type devicesCmd struct {
	Select string     `placeholder:"SEL" help:"List only devices that match this selector."`
	Slots  bool       `help:"List the slots for jobs without a GPU instead."`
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
		list = func(ctx context.Context, since client.Since) ([]wire.DeviceView, uint64, error) {
			return a.cluster(c).MatchingDevices(ctx, v.Select, v.Slots, since)
		}
	}
	return v.show(a, string(v.Output), func(since client.Since) (func(io.Writer) error, uint64, error) {
		devices, index, err := list(a.ctx, since)
		if err != nil {
			return nil, 0, err
		}
		return func(w io.Writer) error { return describe.DeviceListing.Print(w, string(v.Output), devices, nil) }, index, nil
	})
}
