package sim

import (
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// yieldFaults returns the actions that put stoppable work in the way of other jobs. Chance alone seldom does.
func (w *World) yieldFaults() []action {
	if !w.options.yielding {
		return nil
	}
	return []action{{25, w.clients.passGuests}, {25, w.clients.serveOnReserved}}
}

// twoDevices returns the first devices of a host that has several, or nil. It needs the rules of yieldLevel.
func (c *clients) twoDevices() []*model.Device {
	v := c.w.checker.last
	devices := filter(v.DevicesOn(c.w.anyHost().name), func(d *model.Device) bool { return !d.IsSlot() })
	if v.FeatureLevel() < yieldLevel || len(devices) < 2 {
		return nil
	}
	return devices[:2]
}

// passGuests gives a host to ann, fills it with guests, and then submits a preemptible job of ann for their devices.
func (c *clients) passGuests() {
	d := c.twoDevices()
	if d == nil {
		return
	}
	c.send(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"ann"}, SetHosts: true, Hosts: []string{d[0].Host}})
	for _, each := range d {
		c.submit(model.JobSpec{Command: []string{"work"}, Submitter: "bob", Pinned: each.ID, Preemptible: true})
	}
	member := model.JobSpec{Command: []string{"work"}, Submitter: "ann", Pinned: d[0].ID, Preemptible: true}
	if c.w.rng.IntN(2) == 0 {
		member.Pinned, member.Count = d[0].ID+","+d[1].ID, 2
	}
	c.w.after(time.Second, func() { c.submit(member) })
}

// serveOnReserved lets a job reserve two devices of which one is idle, and then sets a service that needs that one.
func (c *clients) serveOnReserved() {
	d := c.twoDevices()
	if d == nil {
		return
	}
	c.submit(model.JobSpec{Command: []string{"work"}, Submitter: "ann", Pinned: d[0].ID})
	c.w.after(300*time.Millisecond, func() {
		c.submit(model.JobSpec{Command: []string{"work"}, Submitter: "ann", Pinned: d[0].ID + "," + d[1].ID, Count: 2})
	})
	c.w.after(time.Second, func() {
		c.send(&command.ServiceSet{Identity: model.UserScope("ann"), Spec: model.JobSpec{
			Command: []string{endless}, Submitter: "ann", Pinned: d[1].ID,
			Serves: &model.Serves{Service: "chat", YieldAfterMS: yieldAfter.Milliseconds()},
		}})
	})
}
