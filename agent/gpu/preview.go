package gpu

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/agent/record"
)

// This file gives the decisions of an agent to another process. It changes nothing.

// Preview is what a job on one device would get.
type Preview struct {
	Device string
	UUID   string // "": the device is no usable GPU, and the fields below are zero
	Parent string // the UUID of the whole GPU, for a MIG instance
	Model  string
	Parts  int // as in Device
	Access
}

// Previews returns a Preview for each device that an agent would declare, in its order. Of c, it needs
// Devices, Auto, DataDir and Library. uuids is as in Request.
func Previews(ctx context.Context, c Config, uuids bool) ([]Preview, error) {
	var stored bindings
	if err := record.Read(filepath.Join(c.DataDir, bindingsFile), kindBindings, &stored); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	c.Devices, _ = offered(c.Devices, c.Root, c.Library)
	c.Log = slog.New(slog.DiscardHandler)
	d := &Devices{Config: c, bound: stored.Devices, noticed: map[string]bool{}}
	d.boot, _ = proc.BootID() // as in New
	d.canClose = sync.OnceValue(d.tryClosing)
	_, r, err := d.scan(ctx)
	if err != nil {
		return nil, err
	}
	d.bound, d.declared = r.bindings, declare(c.Devices, c.Auto, r.bindings)
	var all []Preview
	for _, device := range d.declared {
		p := Preview{Device: device.Name}
		if u, usable := r.found[device.Name]; usable {
			p = Preview{Device: device.Name, UUID: u.uuid, Parent: u.parent, Model: u.facts["model"], Parts: device.Parts}
			p.Access = d.Access(ctx, Request{Devices: []string{device.Name}, Place: OnHost, UUIDs: uuids})
		}
		all = append(all, p)
	}
	return all, nil
}

// UsedBy describes the program for which an agent would report the GPU as used outside rc, or returns "".
func (p Preview) UsedBy(use probe.Use, state probe.State) string {
	hidden := unowned(use)
	if holdsPageCache(p.Model) {
		hidden = 0
	}
	others := slices.DeleteFunc(slices.Clone(use.Processes), func(p probe.Process) bool { return system[p.Command] })
	found := findOutsider(others, hidden, use.TotalBytes, state.Utilization >= busyUtilization)
	if found == (outsider{}) {
		return ""
	}
	return found.String()
}
