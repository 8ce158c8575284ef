package workdir

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/textfmt"
)

// withMountPoints is a baseline in which the directories at, above and below mount points are inputs,
// although they are created when the job starts.
type withMountPoints struct {
	baseline
	points []string
}

func addMountPoints(base baseline, points string) baseline {
	if points == "" {
		return base
	}
	return withMountPoints{base, strings.Split(points, "\x00")}
}

func (b withMountPoints) provenanceOf(path string, s stamp) provenance {
	if s.mode&unix.S_IFMT == unix.S_IFDIR && (leadsTo(path, b.points) || covers(b.points, path)) {
		return input
	}
	return b.baseline.provenanceOf(path, s)
}

// HiddenError means that a volume would hide results that a job has requested with --from or --resume.
type HiddenError struct {
	Source     string // the job that produced the results
	MountPoint string
}

func (e *HiddenError) Error() string {
	return fmt.Sprintf("volume %q would hide results of %s; to use those results, drop the volume with --volume %s; "+
		"to use the volume, omit --from and --resume, or select other results with --from %[2]s:PATH",
		e.MountPoint, e.Source, textfmt.ShellWord(e.MountPoint+"="))
}

// hidingPoint returns the mount point that hides a file, or "". Placeholders do not count.
func hidingPoint(points []string, file string) string {
	for _, point := range points {
		if slashpath.Within(file, point) && !worktree.IsPlaceholder(file) {
			return point
		}
	}
	return ""
}

// isSeeded reports whether an inherited result is replaced by a volume; see Job.Seeded.
func (p *plan) isSeeded(e bundle.Entry) bool {
	return slices.ContainsFunc(p.job.Seeded, func(point string) bool { return slashpath.Within(string(e.Path), point) })
}

// noteHidden sets p.hidden if a volume would hide an inherited result. Later attempts do not fail
// for this; they only get a warning from HiddenFiles.
func (p *plan) noteHidden(source string, e bundle.Entry) {
	if e.Type == bundle.Dir || p.job.Attempt > 0 {
		return
	}
	if point := hidingPoint(p.job.MountPoints, string(e.Path)); point != "" {
		p.hidden = &HiddenError{Source: source, MountPoint: point}
	}
}

// HiddenFiles returns a warning for each mount point that has files in a job's directory.
func HiddenFiles(ctx context.Context, dir string, points []string) (warnings []string) {
	for _, point := range points {
		search := &hiddenSearch{points: []string{point}}
		_ = walk(ctx, dir, search) // the mount reports an unreadable directory
		if search.found != "" {
			warnings = append(warnings, fmt.Sprintf("volume %q hides files in the job's directory, such as %q; to use them, copy them to the volume with rc cp", point, search.found))
		}
	}
	return warnings
}

// hiddenSearch is a visitor that finds the first file under a mount point.
type hiddenSearch struct {
	points []string
	found  string
}

func (s *hiddenSearch) enter(n *node) (bool, error) {
	if n.isDir() {
		return leadsTo(n.path, s.points) || covers(s.points, n.path), nil
	}
	if hidingPoint(s.points, n.path) == "" {
		return false, nil
	}
	s.found = n.path
	return false, fs.SkipAll
}

func (*hiddenSearch) leave(*node) error { return nil }
