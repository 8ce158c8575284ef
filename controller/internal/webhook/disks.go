package webhook

import (
	"slices"
	"strings"
	"time"

	"rcd/model"
	"rcd/wire"
)

// A disk has a separate problem for each stage that it reaches: wire.AlarmDiskSpace while it is
// merely low, and wire.AlarmHostDisk when it is full or results are at risk. Each is announced, but
// none is resolved just because the disk has moved on to a serious stage.

// diskGoneAfter replaces goneAfter for disks. Free space crosses a threshold in both directions
// whenever a job writes a checkpoint and deletes the previous one.
const diskGoneAfter = 5 * time.Minute

// DiskSubject returns the subject of a wire.AlarmHostDisk. disk is the subject of the same disk's
// wire.AlarmDiskSpace.
func DiskSubject(disk, stage string) string { return disk + " (" + stage + ")" }

func isAboutDisk(p *model.Problem) bool {
	return p.Code == wire.AlarmHostDisk || p.Code == wire.AlarmDiskSpace
}

// diskOf returns the disk that a problem is about, or "" for the single alarm that versions up to
// 0.9.0 raise for all disks.
func diskOf(p *model.Problem) string {
	if at := strings.LastIndex(p.Subject, " ("); at >= 0 && p.Code == wire.AlarmHostDisk {
		return p.Subject[:at]
	}
	return p.Subject
}

// continuesAsOneOf reports whether the stored problem old is about a disk that has a serious problem
// among the current ones.
func continuesAsOneOf(old *model.Problem, current []model.Problem) bool {
	if !isAboutDisk(old) {
		return false
	}
	return slices.ContainsFunc(current, func(p model.Problem) bool {
		return p.Code == wire.AlarmHostDisk && (diskOf(old) == "" || diskOf(old) == diskOf(&p))
	})
}
