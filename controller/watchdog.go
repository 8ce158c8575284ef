package controller

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"rcd/raftnode"
	"rcd/wire"
)

// gaveUpShown is how long an alarm reports that this controller gave up leadership.
const gaveUpShown = 10 * time.Minute

// reportHealth raises the alarms about this controller that its part in Raft causes, and clears them.
func (c *Controller) reportHealth(h raftnode.Health, now time.Time) {
	shown := c.now(c.machine.View())
	self := "controller " + c.config.NodeID
	onReserve := h.OnReserve && !h.Paused
	if onReserve {
		c.alarms.put(c.fullDiskAlarm(shown.Add(h.DiskSince.Sub(now))))
	} else {
		c.alarms.clear(wire.AlarmDiskFull)
	}
	if h.Disk == nil || onReserve {
		c.alarms.clear(wire.AlarmDisk)
	} else {
		effect := ""
		if h.Paused {
			effect = ", so the other controllers continue without it"
		}
		c.alarms.raise(wire.AlarmDisk, shown.Add(h.DiskSince.Sub(now)), self+" cannot use its disk",
			fmt.Sprintf("%s: %v. %s", effect, h.Disk, diskRemedy(h.Disk)))
	}
	if h.SlowWrite == 0 || h.Disk != nil {
		c.alarms.clear(wire.AlarmDiskSlow)
	} else {
		c.alarms.raise(wire.AlarmDiskSlow, shown, self+" has a slow disk", fmt.Sprintf(
			": each write takes %.1f s or more, which can delay every job. Check the disk that contains %s, and look for other programs that use it",
			h.SlowWrite.Seconds(), c.config.DataDir))
	}
	if h.Snapshot == nil {
		c.alarms.clear(wire.AlarmSnapshot)
	} else {
		c.alarms.raise(wire.AlarmSnapshot, shown.Add(h.SnapshotSince.Sub(now)), "the leader "+c.config.NodeID+" cannot read its Raft snapshot",
			fmt.Sprintf(", so another controller cannot catch up: %v. Check the disk of %s", h.Snapshot, c.config.NodeID))
	}
	if h.Disk != nil || h.GivenUp.At.IsZero() || now.Sub(h.GivenUp.At) >= gaveUpShown {
		c.alarms.clear(wire.AlarmGaveUp)
		return
	}
	c.alarms.raise(wire.AlarmGaveUp, shown.Add(h.GivenUp.At.Sub(now)), self+" gave up leadership",
		": "+h.GivenUp.Reason+". If this happens again, check its disk, network and logs")
}

// diskRemedy returns what an operator does about an error of the disk.
func diskRemedy(err error) string {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "Free some disk space, and the controller will resume automatically"
	case errors.Is(err, syscall.EROFS):
		return "Stop the controller, check the file system with fsck, mount it again, and start the controller"
	}
	return "Repair the disk or its connection, and the controller will resume automatically"
}
