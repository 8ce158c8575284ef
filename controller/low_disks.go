package controller

import (
	"fmt"

	"rcd/fsm"
	"rcd/internal/bundle/store"
	"rcd/internal/textfmt"
	"rcd/session"
	"rcd/wire"
)

// reportLowDisks raises an alarm while a host in contact warns that its disk is nearly full.
func (c *Controller) reportLowDisks(view *fsm.View, contacts []session.Contact) {
	var hosts []string
	for _, h := range contacts {
		if h.Attached && h.LowDisk != nil {
			hosts = append(hosts, lowDiskText(h.Host, *h.LowDisk))
		}
	}
	if len(hosts) == 0 {
		c.alarms.clear(wire.AlarmHostDisk)
		return
	}
	c.alarms.raise(wire.AlarmHostDisk, c.now(view), "the disk is nearly full on "+firstFew(hosts)+". Free some space there, or let the owners fetch their results with rc cp.")
}

func lowDiskText(host string, low wire.LowDisk) string {
	free, when := store.Size(low.Free)+" free", "below "+store.Size(low.Reserve)
	if low.Inodes {
		free, when = "few inodes free", "when they run out"
	}
	if low.Stalled {
		return fmt.Sprintf("%s (%s; it has stopped deleting results, because that freed no space: check for snapshots of its file system)", host, free)
	}
	if low.Jobs == 0 {
		return fmt.Sprintf("%s (%s, and nothing left to delete)", host, free)
	}
	return fmt.Sprintf("%s (%s; %s, it deletes results that only it has: %s of %s)", host, free, when, store.Size(low.AtRisk), textfmt.Count(low.Jobs, "finished job"))
}
