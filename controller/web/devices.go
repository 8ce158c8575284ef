package web

import (
	"context"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

// hostGroup is a host with its devices.
type hostGroup struct {
	wire.Host
	DiskTrouble string // see wire.HostStorage.Trouble
	Devices     []wire.DeviceView
	Inventory   string // the hardware of all its devices
	Uniform     bool   // they are all the same
	Groups      []deviceGroup
}

// show sets the groups of the devices.
func (h *hostGroup) show(a activity, now time.Time) {
	h.Groups = a.groupsOf(h.Devices, now)
}

type devicesPage struct {
	Racks            []rackGroup
	HasRacks         bool
	Free, Total      int
	Foreign          int // those that would be free, but are for other groups
	FreeParts, Parts int // of divided GPUs; they are not in the other counts
	Text             string
	OnlyFree         bool
	MayHold          bool
	Partial          bool // the use of some GPUs was not requested
}

// devices lists the devices by rack and host, with a filter for a text in their names, labels and jobs.
func (v *visit) devices() (any, error) {
	v.title = "Devices"
	q := v.r.URL.Query()
	p := devicesPage{Text: strings.TrimSpace(q.Get("q")), OnlyFree: q.Get("free") != "", MayHold: v.mayHold()}
	var hosts, shown []hostGroup
	var timeline *wire.Timeline
	var troubles map[string]string
	err := inParallel(
		into(v, &troubles, v.diskTroubles),
		into(v, &hosts, func(context.Context) ([]hostGroup, error) { return v.groups("") }),
		into(v, &timeline, func(ctx context.Context) (*wire.Timeline, error) { return v.Timeline(ctx, "0s", "") }),
	)
	if err != nil {
		return nil, err
	}
	var devices []wire.DeviceView
	var whole, parts wire.DeviceCounts
	divided := map[string][]deviceGroup{} // by host
	for _, h := range hosts {
		p.HasRacks = p.HasRacks || h.Rack != ""
		h.DiskTrouble = troubles[h.Name]
		all := h.Devices
		h.Devices = nil
		for _, d := range all {
			a := wire.AvailabilityOf(&d)
			if d.PartOf != "" {
				parts.Add(a)
			} else {
				whole.Add(a)
			}
			if (a == wire.DeviceFree || !p.OnlyFree) && matches(&d, p.Text) {
				h.Devices = append(h.Devices, d)
			}
		}
		unfiltered := p.Text == "" && !p.OnlyFree
		if len(h.Devices) > 0 || unfiltered {
			divided[h.Name], h.Devices = splitDivided(h.Devices)
			shown, devices = append(shown, h), append(devices, h.Devices...)
		}
	}
	p.Free, p.Total, p.Foreign = whole.Of(wire.DeviceFree), whole.Total, whole.Foreign
	p.FreeParts, p.Parts = parts.Of(wire.DeviceFree), parts.Total
	a := v.activityOf(devices, timeline)
	for i := range shown {
		shown[i].showWith(divided[shown[i].Name], a, v.now())
	}
	p.Partial = a.partial
	p.Racks = byRack(shown, hosts)
	return p, nil
}

// whyNoHold returns why the person cannot hold a device now, or "".
func (v *visit) whyNoHold() string {
	switch {
	case v.readOnly():
		return "A token with the " + v.me.Role + " role cannot hold devices. Ask an administrator for a token with the client role."
	case v.name == "":
		return "Your token has no name, so a hold would have no owner. Ask an administrator for a token with your name."
	case v.stale:
		return "Devices cannot be held until the controllers have a leader."
	}
	return ""
}

func (v *visit) mayHold() bool { return v.whyNoHold() == "" }

// canTake reports whether the dashboard suggests a hold on a device.
func canTake(d *wire.DeviceView) bool {
	a := wire.AvailabilityOf(d)
	if a == wire.DeviceFree {
		return true
	}
	usable := a == wire.DeviceUsedOutside || (a == wire.DeviceDisplay && !d.Full)
	return usable && !d.Foreign && d.ReservedFor == ""
}

func matches(d *wire.DeviceView, text string) bool {
	if text == "" {
		return true
	}
	words := []string{d.Device.ID, d.Holder, d.JobID, d.Kind, d.Reason, d.QuarantineReason, d.Group}
	for _, l := range d.Device.Labels {
		words = append(words, l.Key+"="+l.Value)
	}
	return strings.Contains(strings.ToLower(strings.Join(words, " ")), strings.ToLower(text))
}

// groups returns the hosts, each with its devices whose IDs start with prefix.
func (v *visit) groups(prefix string) ([]hostGroup, error) {
	var hosts []wire.Host
	var devices []wire.DeviceView
	selected := func(ctx context.Context) ([]wire.DeviceView, error) {
		list, _, err := v.SelectDevices(ctx, wire.DeviceQuery{Prefix: prefix}, client.Since{})
		return list, err
	}
	if err := inParallel(into(v, &hosts, v.Hosts), into(v, &devices, selected)); err != nil {
		return nil, err
	}
	all := make([]hostGroup, len(hosts))
	at := map[string]*hostGroup{}
	for i, h := range hosts {
		all[i] = hostGroup{Host: h}
		at[h.Name] = &all[i]
	}
	for _, d := range devices {
		if g := at[d.Device.Host]; g != nil {
			g.Devices = append(g.Devices, d)
		}
	}
	for i := range all {
		all[i].Inventory, all[i].Uniform = inventory(all[i].Devices)
	}
	return all, nil
}

type devicePage struct {
	*wire.Describe
	whatHappened
	Lanes                template.HTML
	Out                  []wire.Period // the last times out of service, newest first
	Groups               []deviceGroup // one, with this device
	Jobs                 []jobRow
	Free, MayHold, Admin bool
}

func (v *visit) device() (any, error) {
	id := v.r.PathValue("id")
	v.title = id
	p := devicePage{Admin: v.admin() && !v.stale, MayHold: v.mayHold()}
	var timeline *wire.Timeline
	err := inParallel(
		into(v, &p.Describe, func(ctx context.Context) (*wire.Describe, error) { return v.Describe(ctx, id) }),
		into(v, &timeline, func(ctx context.Context) (*wire.Timeline, error) { return v.Timeline(ctx, "7d", id) }),
	)
	if err != nil {
		return nil, err
	}
	p.whatHappened = v.lastSteps(id, 10)
	for _, d := range timeline.Devices {
		for _, period := range slices.Backward(d.Periods) {
			if period.Kind == wire.PeriodOut {
				p.Out = append(p.Out, period)
			}
		}
	}
	p.Free, p.Device.Labels = canTake(&p.DeviceView), p.Labels
	for i := range p.RecentJobs {
		p.Jobs = addRow(p.Jobs, jobRow{Job: &p.RecentJobs[i], AtLeast: true}, client.JobsOptions{})
	}
	p.Jobs = v.joinRanks(v.ctx, p.Jobs, "")
	only := []wire.DeviceView{p.DeviceView}
	p.Groups = v.activityOf(only, timeline).groupsOf(only, v.now())
	if timeline, err = v.Timeline(v.ctx, "24h", id); err != nil {
		return nil, err
	}
	if p.UsedOutside != "" {
		markUsedOutside(timeline, id)
	}
	fitToActivity(timeline)
	p.Lanes = lanes(timeline, v.name)
	return p, nil
}

type hostPage struct {
	hostGroup
	Storage hostDisks
	Jobs    []wire.Job
	Plan    *wire.DrainPlan // nil unless the host is being drained
	Lanes   template.HTML
	Admin   bool
}

// Account returns model.AccountShared if that is the policy of one of the host's devices, or else "".
func (p hostPage) Account() string {
	for _, d := range p.Devices {
		if kind := labelValues(d.Device.Labels)[model.AccountLabel]; kind == string(model.AccountShared) {
			return kind
		}
	}
	return ""
}

func (v *visit) host() (any, error) {
	name := v.r.PathValue("name")
	v.title = name
	groups, err := v.groups(model.DeviceID(name, ""))
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(groups, func(g hostGroup) bool { return g.Name == name })
	if at < 0 {
		return nil, &client.APIError{Status: 404, Code: wire.CodeNotFound, Message: fmt.Sprintf("There is no host %q.", name)}
	}
	p := hostPage{hostGroup: groups[at], Storage: v.hostDisks(name), Admin: v.admin() && !v.stale}
	p.DiskTrouble = p.Storage.Trouble
	timeline, err := v.Timeline(v.ctx, "24h", name)
	if err != nil {
		return nil, err
	}
	p.show(v.activityOf(p.Devices, timeline), v.now())
	for _, d := range p.Devices {
		if d.UsedOutside != "" {
			markUsedOutside(timeline, d.Device.ID)
		}
	}
	fitToActivity(timeline)
	p.Lanes = lanes(timeline, v.name)
	if p.Drain != nil {
		p.Plan, _ = v.DrainPlan(v.ctx, name) // the page is useful without it
	}
	for _, id := range p.Host.Jobs {
		if j, err := v.Job(v.ctx, id); err == nil { // it may have been deleted since
			p.Jobs = append(p.Jobs, *j)
		}
	}
	return p, nil
}
