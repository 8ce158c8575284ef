package workdir

import (
	"strings"

	"golang.org/x/sys/unix"
)

// withMountPoints is a baseline in which the mount points of volumes and their parents are inputs,
// although they are created when the job starts.
type withMountPoints struct {
	baseline
	points []string
}

func addMountPoints(base baseline, dir string) baseline {
	points := readOrigin(dir).MountPoints
	if points == "" {
		return base
	}
	return withMountPoints{base, strings.Split(points, "\x00")}
}

func (b withMountPoints) provenanceOf(path string, s stamp) provenance {
	if s.mode&unix.S_IFMT == unix.S_IFDIR && leadsTo(path, b.points) {
		return input
	}
	return b.baseline.provenanceOf(path, s)
}
