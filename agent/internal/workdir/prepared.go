package workdir

import "golang.org/x/sys/unix"

// PreparedAt returns the value of room.PreparedEnv for a directory, or 0 if it has no baseline. It is the time of the
// last change of the baseline, which writeBaseline moves past that of each entry.
func (d *Dirs) PreparedAt(j Job) int64 {
	var stat unix.Stat_t
	if unix.Stat(originFile(d.Path(j))+baselineSuffix, &stat) != nil {
		return 0
	}
	return stat.Ctim.Nano()
}
