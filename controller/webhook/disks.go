package webhook

import (
	"slices"
	"time"

	"rcd/model"
	"rcd/wire"
)

// A disk has up to two problems with the same subject: wire.AlarmDiskSpace while it is merely low,
// and wire.AlarmHostDisk while it is full. The second is announced again whenever its title changes.

// diskGoneAfter replaces goneAfter for disks. Free space crosses a threshold in both directions
// whenever a job writes a checkpoint and deletes the previous one.
const diskGoneAfter = 5 * time.Minute

func isAboutDisk(p *model.Problem) bool {
	return p.Code == wire.AlarmHostDisk || p.Code == wire.AlarmDiskSpace
}

// continuesAsOneOf reports whether a stored disk problem is missing from the current ones only
// because its code or subject has changed. It must then not be reported as resolved.
func continuesAsOneOf(old *model.Problem, current []model.Problem) bool {
	if !isAboutDisk(old) {
		return false
	}
	return slices.ContainsFunc(current, func(p model.Problem) bool {
		if old.Subject == "" { // versions up to 0.9.0 raise one alarm for all low disks
			return isAboutDisk(&p)
		}
		return p.Code == wire.AlarmHostDisk && p.Subject == old.Subject
	})
}
