package main

import (
	"fmt"
	"slices"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

type describeCmd struct {
	Device string `arg:"" help:"Device ID or unique prefix, job ID, array ID, host, service, or 'last' for your most recent job or array."`
	Output string `short:"o" default:"table" enum:"table,text,wide,json,jsonl,yaml,name,csv" placeholder:"FORMAT" help:"Output format: table, wide, json, jsonl, yaml or name. Job arrays also support csv."`
	staleFlag
}

func (v *describeCmd) Run(a *app, c *client.Client) error {
	if done, err := v.ofArray(a, c); done {
		return err
	}
	if describe.JobID.MatchString(v.Device) {
		return v.job(a, c)
	}
	d, err := a.cluster(c).DescribeDevice(a.ctx, v.Device)
	service, err := a.cluster(c).ServiceNamed(a.ctx, v.Device, err)
	switch {
	case err != nil:
		return v.hostOr(a, c, err)
	case service != nil:
		return a.showService(c, format{v.Output}, service)
	}
	// The name of a host with one device selects that device, and must still show the host's disks.
	var disks *wire.HostStorage
	if d.Device.Host == v.Device {
		disks = describe.WithStorage([]wire.Host{{Name: v.Device}}, a.storage(c, v.Device))[0].Storage
	}
	document := struct {
		*wire.Describe
		Storage *wire.HostStorage `json:"storage,omitempty"`
	}{d, disks}
	return format{v.Output}.show(a.stdout, document, d.Device.ID, func() error {
		wide := v.Output == table.FormatWide
		if err := describe.PrintDevice(a.stdout, d, a.now(), wide); err != nil {
			return err
		}
		return describe.PrintDisks(a.stdout, disks, a.now(), wide)
	})
}

// hostOr shows the host with exactly that name, and its devices. Without one, it returns the error of the other searches.
func (v *describeCmd) hostOr(a *app, c *client.Client, notFound error) error {
	if code := failure.CodeOf(notFound); code != failure.ExitNotFound && code != failure.ExitUsage {
		return notFound
	}
	hosts, _, err := c.HostsSince(a.ctx, client.Since{})
	at := slices.IndexFunc(hosts, func(h wire.Host) bool { return h.Name == v.Device })
	if err != nil || at < 0 {
		return notFound
	}
	host := describe.WithStorage(hosts[at:at+1], a.storage(c, v.Device))
	return format{v.Output}.show(a.stdout, host[0], v.Device, func() error {
		devices, _, err := c.SelectDevices(a.ctx, wire.DeviceQuery{Prefix: v.Device + ":"}, client.Since{})
		if err != nil {
			return err
		}
		if err := describe.PrintHosts(a.stdout, v.Output, a.now(), host); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(a.stdout); err != nil {
			return err
		}
		if err := describe.ListingOfDevices(devices).Print(a.stdout, v.Output, devices, nil); err != nil {
			return err
		}
		return describe.PrintDisks(a.stdout, host[0].Storage, a.now(), v.Output == table.FormatWide)
	})
}

func (v *describeCmd) job(a *app, c *client.Client) error {
	d, err := a.cluster(c).DescribeJob(a.ctx, v.Device, !a.stale)
	if err != nil {
		return err
	}
	return format{v.Output}.show(a.stdout, d, d.Job.ID, func() error { return describe.PrintJob(a.stdout, d, a.now(), v.Output == table.FormatWide) })
}
