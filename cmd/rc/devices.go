package main

import (
	"io"
	"slices"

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

// Help is shown by rc devices --help.
func (devicesCmd) Help() string {
	return `Lists the devices with their state, holder and command. The state includes the reason for a quarantine and how long the host has been unreachable. A device is suspect after several jobs in a row failed immediately; it is used only if no other device is free. A reserved device is kept for a queued job that needs several; short jobs can use it until then.

Examples:

    rc devices
    rc devices --select 'vram>=40G'
    rc devices --slots
    rc devices -o wide
    rc devices --watch
    rc devices -o json
    rc devices --select 'vram>=40G' -o name`
}

func (v *devicesCmd) Run(a *app, c *client.Client) error {
	if v.JSON {
		v.Output = table.FormatJSON
	}
	list := c.DevicesSince
	if v.Slots {
		list = c.SlotsSince
	}
	return v.show(a, string(v.Output), func(since client.Since) (func(io.Writer) error, uint64, error) {
		devices, index, err := list(a.ctx, since)
		if err != nil {
			return nil, 0, err
		}
		if v.Select != "" {
			matching, err := c.Explain(a.ctx, client.ExplainOptions{Selector: v.Select, NoGPU: v.Slots})
			if err != nil {
				return nil, 0, err
			}
			devices = slices.DeleteFunc(devices, func(d wire.DeviceView) bool {
				return !slices.Contains(matching.Matching, d.Device.ID)
			})
		}
		return func(w io.Writer) error { return describe.DeviceListing.Print(w, string(v.Output), devices, nil) }, index, nil
	})
}
