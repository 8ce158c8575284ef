package controller

import (
	"fmt"
	"strings"

	"rcd/fsm"
	"rcd/internal/bundle/store"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/session"
	"rcd/wire"
)

// reportLowDisks raises an alarm while a host in contact warns that its disk is nearly full.
func (c *Controller) reportLowDisks(view *fsm.View, contacts []session.Contact) {
	var hosts []string
	for _, h := range contacts {
		if h.Attached && h.LowDisk != nil {
			hosts = append(hosts, lowDiskText(h.Host, *h.LowDisk, view.Job))
		}
	}
	if len(hosts) == 0 {
		c.alarms.clear(wire.AlarmHostDisk)
		return
	}
	c.alarms.raise(wire.AlarmHostDisk, c.now(view), "the disk is nearly full on "+firstFew(hosts)+". Free some space there, or let the owners fetch their results with rc cp.")
}

func lowDiskText(host string, low wire.LowDisk, jobs func(uint64) *model.Job) string {
	free, when := store.Size(low.Free)+" free", "below "+store.Size(low.Reserve)
	if low.Inodes {
		free, when = "few inodes free", "when they run out"
	}
	var states []string
	switch {
	case low.Stalled:
		states = append(states, "it has stopped deleting results, because that freed no space: check for snapshots of its file system")
	case low.Jobs > 0:
		states = append(states, fmt.Sprintf("%s, it deletes results that only it has: %s of %s", when, store.Size(low.AtRisk), textfmt.Count(low.Jobs, "finished job")))
	}
	if p := low.Protected; p != nil && len(p.Largest) > 0 {
		states = append(states, protectedText(p, jobs))
	}
	if low.Dir != "" {
		free += " for " + low.Dir
	}
	if low.Largest != nil && !isNamed(low.Protected, low.Largest.Job) {
		states = append(states, largestText(low, jobs))
	}
	if len(states) == 0 {
		return fmt.Sprintf("%s (%s, and nothing left to delete)", host, free)
	}
	return fmt.Sprintf("%s (%s; %s)", host, free, strings.Join(states, "; "))
}

func isNamed(p *wire.ProtectedJobs, job uint64) bool {
	return p != nil && len(p.Largest) > 0 && p.Largest[0].Job == job
}

func protectedText(p *wire.ProtectedJobs, jobs func(uint64) *model.Job) string {
	var names []string
	for _, each := range p.Largest {
		name := fmt.Sprintf("%s (%s)", model.JobID(each.Job), store.Size(each.Bytes))
		if j := jobs(each.Job); j != nil {
			name = j.Submitter + "'s " + name
		}
		names = append(names, name)
	}
	list := strings.Join(names, ", ")
	if more := p.Jobs - len(names); more > 0 {
		list += fmt.Sprintf(" and %d more, %s in all", more, store.Size(p.Bytes))
	}
	return fmt.Sprintf("it keeps the results of jobs that have not succeeded for a day: %s; the owner or an administrator frees their room with rc files %s --delete",
		list, model.JobID(p.Largest[0].Job))
}
