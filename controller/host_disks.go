package controller

import (
	"slices"

	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

// As in package room, a disk is full if less than fullBelow, and less than 1/fullShare of its size, is
// free. The controller applies this to a cleanup warning that is newer than the last measurement.
const (
	fullBelow = 64 << 20
	fullShare = 10
)

// diskState is the part of the cluster state that is needed to interpret a host's disk report.
type diskState interface {
	Job(number uint64) *model.Job
	Inabilities(host string) []model.Inability
}

// storageOf returns the disks of the given hosts, omitting hosts not connected to this controller.
func (c *Controller) storageOf(hosts []string) map[string]*wire.StorageReport {
	if len(hosts) == 0 {
		return nil
	}
	wanted := map[string]bool{}
	for _, host := range hosts {
		wanted[host] = true
	}
	view := c.machine.View()
	reports := map[string]*wire.StorageReport{}
	for _, h := range c.hub.Contacts() {
		if !wanted[h.Host] || !h.Attached {
			continue
		}
		if disks := disksOf(h, view); len(disks) > 0 {
			reports[h.Host] = &wire.StorageReport{Disks: disks}
		}
	}
	return reports
}

// disksOf combines all that a host reports about its disks: the measurements, the warning from its
// cleanup, and whether it refuses jobs for lack of space.
func disksOf(h session.Contact, state diskState) []wire.Disk {
	disks := reportedDisks(h)
	if e := h.LowDisk; e != nil {
		at := slices.IndexFunc(disks, func(d wire.Disk) bool { return d.ID == e.ID })
		if at < 0 {
			at = len(disks)
			disks = append(disks, wire.Disk{Mount: e.Dir, ID: e.ID, Holds: []string{wire.HoldsResults}, Partial: true})
		}
		addCleanup(&disks[at], e, state.Job)
	}
	if refusesFiles(state, h.Host) {
		markFull(disks)
	}
	return disks
}

// reportedDisks returns a copy of a host's measurements, which the caller may modify except for
// Usage and Holds.
func reportedDisks(h session.Contact) []wire.Disk {
	if h.Storage == nil {
		return nil
	}
	disks := slices.Clone(h.Storage.Disks)
	for i, d := range disks {
		if d.Space != nil {
			disks[i].Space = new(*d.Space)
		}
		disks[i].Cleanup = nil
	}
	return disks
}

// addCleanup adds the warning from a host's cleanup to its disk. The warning can arrive while the
// last measurement still shows plenty of free space. That measurement is then marked as incomplete,
// so that its largest user is not blamed for data written since.
func addCleanup(d *wire.Disk, e *wire.LowDisk, jobs func(uint64) *model.Job) {
	if d.Space != nil && !d.Space.Low {
		full := e.Free < min(fullBelow, d.Space.Bytes/fullShare)
		d.Space = &wire.DiskSpace{Bytes: d.Space.Bytes, FreeBytes: e.Free, Low: true, LowInodes: e.Inodes, Full: full}
		d.Partial = true
	}
	d.Cleanup = &wire.DiskCleanup{FreeBytes: e.Free, Outside: e.Outside, InVolumes: e.InVolumes}
	if e.Largest != nil {
		d.Cleanup.Largest = &wire.DiskJob{JobID: model.JobID(e.Largest.Job), Bytes: e.Largest.Bytes}
		if j := jobs(e.Largest.Job); j != nil {
			d.Cleanup.Largest.User = j.Submitter
		}
	}
}

func refusesFiles(state diskState, host string) bool {
	return slices.ContainsFunc(state.Inabilities(host), func(n model.Inability) bool { return n.Ability == model.AbilityFiles })
}

func holdsResults(d wire.Disk) bool { return slices.Contains(d.Holds, wire.HoldsResults) }

// markFull sets Full on the disk that makes a host refuse jobs with files. A host starts refusing
// slightly before it measures the disk as full, and continues until some more space is free.
func markFull(disks []wire.Disk) {
	var fullest *wire.DiskSpace
	for _, d := range disks {
		switch {
		case !holdsResults(d) || !d.IsLow():
		case d.IsFull():
			return
		case fullest == nil || d.Space.FreeBytes < fullest.FreeBytes:
			fullest = d.Space
		}
	}
	if fullest != nil {
		fullest.Full = true
	}
}
