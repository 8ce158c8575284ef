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
	onReserve := h.OnReserve && !h.Paused
	if onReserve {
		c.alarms.raise(wire.AlarmDiskFull, shown.Add(h.DiskSince.Sub(now)), c.fullDiskText())
	} else {
		c.alarms.clear(wire.AlarmDiskFull)
	}
	if h.Disk == nil || onReserve {
		c.alarms.clear(wire.AlarmDisk)
	} else {
		effect := "It is still participating in the cluster."
		if h.Paused {
			effect = "The other controllers continue without it."
		}
		c.alarms.raise(wire.AlarmDisk, shown.Add(h.DiskSince.Sub(now)),
			fmt.Sprintf("controller %s cannot use its disk: %v. %s %s", c.config.NodeID, h.Disk, effect, diskRemedy(h.Disk)))
	}
	if h.SlowWrite == 0 || h.Disk != nil {
		c.alarms.clear(wire.AlarmDiskSlow)
	} else {
		c.alarms.raise(wire.AlarmDiskSlow, shown, fmt.Sprintf("controller %s has a slow disk: each write takes %.1f s or more, which can delay every job. Check the disk that contains %s, and look for other programs that use it",
			c.config.NodeID, h.SlowWrite.Seconds(), c.config.DataDir))
	}
	if h.Snapshot == nil {
		c.alarms.clear(wire.AlarmSnapshot)
	} else {
		c.alarms.raise(wire.AlarmSnapshot, shown.Add(h.SnapshotSince.Sub(now)), fmt.Sprintf(
			"the leader %s cannot read its Raft snapshot, so another controller cannot catch up: %v. It will write a new snapshot, or transfer leadership if that fails. Check the disk of %[1]s",
			c.config.NodeID, h.Snapshot))
	}
	if h.Disk != nil || h.GivenUp.At.IsZero() || now.Sub(h.GivenUp.At) >= gaveUpShown {
		c.alarms.clear(wire.AlarmGaveUp)
		return
	}
	c.alarms.raise(wire.AlarmGaveUp, shown.Add(h.GivenUp.At.Sub(now)), fmt.Sprintf(
		"controller %s gave up leadership: %s. If this happens again, check its disk, network and logs", c.config.NodeID, h.GivenUp.Reason))
}

// diskRemedy returns what an operator does about an error of the disk.
func diskRemedy(err error) string {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "Free some disk space, and the controller will resume automatically"
	case errors.Is(err, syscall.EROFS):
		return "Stop the controller, check the file system with fsck, mount it again, and start the controller"
	}
	return "Check the disk and its connection. The controller will resume automatically once the disk works"
}
