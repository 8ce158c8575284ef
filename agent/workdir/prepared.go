package workdir

import "golang.org/x/sys/unix"

// PreparedAt returns a directory's value for room.PreparedEnv, or 0 if it has no baseline. The
// value is the baseline's ctime, which writeBaseline makes later than every entry's.
func (d *Dirs) PreparedAt(j Job) int64 {
	var stat unix.Stat_t
	if unix.Stat(originFile(d.Path(j))+baselineSuffix, &stat) != nil {
		return 0
	}
	return stat.Ctim.Nano()
}
