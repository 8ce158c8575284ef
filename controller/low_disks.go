package controller

import (
	"fmt"
	"slices"
	"strings"

	"rcd/controller/diskcause"
	"rcd/fsm"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

// lowDisk is a disk that is short of space. For a network share, it combines the reports of all
// hosts that mount it.
type lowDisk struct {
	wire.Disk
	// key identifies the disk across the cluster, and name is what messages call it.
	key, name string
	// hosts begins with the host whose report is the most urgent.
	hosts []string
	// blocksJobs is set if a host refuses jobs with files because of the disk.
	blocksJobs bool
}

// isFull is like d.IsFull, but also handles a disk for which the host has sent a cleanup warning
// and no measurement. That happens briefly after an agent starts.
func isFull(d wire.Disk) bool {
	if d.Space == nil && d.Cleanup != nil {
		return d.Cleanup.FreeBytes < fullBelow
	}
	return d.IsFull()
}

// reportLowDisks raises an alarm for each low disk of the connected hosts, and updates the warnings
// for the users who take the most space.
func (c *Controller) reportLowDisks(view *fsm.View, contacts []session.Contact) {
	disks := lowDisks(contacts, view)
	warnings := userWarnings(disks, view.Job)
	c.diskWarnings.Store(&warnings)
	alarms := map[string][]wire.Alarm{}
	for _, d := range disks {
		alarm := d.alarm(view.Job)
		alarm.Since = c.now(view)
		if isFull(d.Disk) && c.node.DiskFull() && d.is(c.node.DiskID()) {
			alarm.PartOf = c.config.NodeID // this controller's disk_full alarm reports the same disk
		}
		alarms[alarm.Code] = append(alarms[alarm.Code], alarm)
	}
	c.alarms.replace(wire.AlarmHostDisk, alarms[wire.AlarmHostDisk])
	c.alarms.replace(wire.AlarmDiskSpace, alarms[wire.AlarmDiskSpace])
}

// lowDisks lists each low disk once, the full ones first.
func lowDisks(contacts []session.Contact, state diskState) (all []*lowDisk) {
	var full, others []*lowDisk
	for _, h := range contacts {
		if !h.Attached {
			continue
		}
		for i, d := range disksOf(h, state) {
			if d.Condition() == "" {
				continue
			}
			low := &lowDisk{Disk: d, hosts: []string{h.Host}}
			low.key, low.name = identifyDisk(h.Host, d, i == 0)
			low.blocksJobs = isFull(d) && holdsResults(d) && refusesFiles(state, h.Host)
			if isFull(d) {
				full = append(full, low)
			} else {
				others = append(others, low)
			}
		}
	}
	byKey, totals := map[string]*lowDisk{}, map[string]*wire.StorageTotals{}
	for _, r := range slices.Concat(full, others) {
		first := byKey[r.key]
		if first == nil {
			first = r
			byKey[r.key], totals[r.key] = r, &wire.StorageTotals{}
			all = append(all, r)
		}
		if !slices.Contains(first.hosts, r.hosts[0]) {
			first.hosts = append(first.hosts, r.hosts[0])
		}
		first.blocksJobs = first.blocksJobs || r.blocksJobs
		totals[r.key].Add(r.Disk)
	}
	for _, d := range all {
		d.Usage, d.Partial = totals[d.key].Users(), totals[d.key].Partial
	}
	return all
}

// identifyDisk returns the key and the name of a host's disk. A share has the same key and name on
// every host. isMain is set for the disk with the job directories.
func identifyDisk(host string, d wire.Disk, isMain bool) (key, name string) {
	isShare := d.Share != "" && !strings.HasPrefix(d.Share, "/dev/")
	switch {
	case isShare && strings.Contains(d.Share, "/"):
		return d.Share, "the share " + d.Share
	case isShare: // a source such as "s3fs" is the same for all file systems of that type
		return d.Share + " " + d.Mount, "the share at " + d.Mount
	case isMain: // its mount point is unknown until the host has measured it
		return host, host + "'s disk"
	}
	return host + " " + d.Mount, host + "'s disk " + d.Mount
}

// is reports whether the disk has the given room.Disk.ID.
func (d *lowDisk) is(id string) bool { return id != "" && d.ID == id }

// alarm returns the disk's alarm, without its start time. It is addressed to operators, who do not
// own the data, so it suggests no deletion. rc describe HOST shows the details.
func (d *lowDisk) alarm(jobs func(uint64) *model.Job) wire.Alarm {
	alarm := wire.Alarm{
		Code: wire.AlarmHostDisk, Subject: d.key, Headline: d.title(), Message: d.conditionText() + d.impactText(),
		Hosts: model.ListHosts(slices.Sorted(slices.Values(d.hosts))...), Command: "rc describe " + d.hosts[0],
	}
	if !isFull(d.Disk) {
		alarm.Code = wire.AlarmDiskSpace
	}
	if len(d.hosts) == 1 {
		alarm.Host = d.hosts[0]
	}
	if cause := diskcause.Of(d.Disk, jobs).MainText(); cause != "" {
		alarm.Message += ". " + cause
	}
	return alarm
}

func (d *lowDisk) title() string {
	if d.Space == nil && isFull(d.Disk) {
		return d.name + " is full"
	}
	return d.name + " is " + d.Condition()
}

// conditionText returns the title, and adds the free space if the disk is low on bytes but not full.
func (d *lowDisk) conditionText() string {
	switch {
	case d.Space == nil:
		return fmt.Sprintf("%s (%s free)", d.title(), textfmt.Size(d.Cleanup.FreeBytes))
	case d.Space.Full, d.Space.LowInodes, d.Space.FreeBytes == 0:
		return d.title()
	}
	return fmt.Sprintf("%s (%s free)", d.title(), textfmt.Size(d.Space.FreeBytes))
}

// impactText returns the clause that follows conditionText, or "" if nothing is affected yet.
func (d *lowDisk) impactText() string {
	switch {
	case !isFull(d.Disk):
		return ""
	case d.blocksJobs:
		return ", so jobs with files cannot start"
	}
	return ", so jobs that write to it can fail"
}

// DiskWarning implements api.Backend. It returns a warning if user has the most data on
// a low disk, and "" otherwise.
func (c *Controller) DiskWarning(user string) string {
	if warnings := c.diskWarnings.Load(); warnings != nil {
		return (*warnings)[user]
	}
	return ""
}

// userWarnings returns a warning for the user with the most data on each disk, keyed by user name.
// A user who has the most on several disks is warned only about the first.
func userWarnings(disks []*lowDisk, jobs func(uint64) *model.Job) map[string]string {
	warnings := map[string]string{}
	for _, d := range disks {
		c := diskcause.Of(d.Disk, jobs)
		// Warn only if the disk was measured. Otherwise only the largest job is known, and volumes
		// or other files may use more space than that job.
		if user := c.User(); user != "" && d.Space != nil && warnings[user] == "" {
			kind, bytes := c.LargestKind()
			warnings[user] = fmt.Sprintf("%s, and you are its largest user, with %s of %s. %s",
				d.conditionText(), textfmt.Size(bytes), kind, c.OwnerAdvice(d.hosts[0]))
		}
	}
	return warnings
}
