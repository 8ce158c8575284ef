package diagnosis

import (
	"context"
	"fmt"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/files/worktree"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// format returns the hint for a diagnosis, or "". root is the job's project, and tree lists its files.
func (c Finder) format(ctx context.Context, r *report, root string, d Diagnosis, tree func() *worktree.Tree) string {
	advisor := c.AdvisorFor(ctx, r.job)
	switch d.Cause {
	case ReadOnlyVolume:
		return c.writableAdvice(root, d.Volume)
	case EmptyOutputs:
		return c.wholeVolumeAdvice(r, root, d.Volume)
	case IgnoredPath:
		return fmt.Sprintf("%q is ignored, so the job did not get it. %s", d.Path, advisor.ForIgnored(tree(), d.Path, "Send it"))
	case LocalEnvironment:
		return mirror.EnvironmentAdvice(root, d.Path)
	case OutsidePath:
		return fmt.Sprintf("%q is outside the project, so the job did not get it. %s", d.Path, advisor.ForOutside(root, d.MountPoint, d.Source))
	case OutsideArgument:
		problem := fmt.Sprintf("%q is outside the project, so rc did not upload it, and the host may not have it", d.Path)
		if d.NeedsFlag != "" {
			problem += "; add a volume, then run with " + d.NeedsFlag
		}
		return problem + ". " + advisor.ForOutside(root, d.MountPoint, d.Source)
	case ReadOnlyHome:
		return fmt.Sprintf("the job cannot create %q outside the project. To allow that, use --mirror-home, or add mirror-home: true to .rc.yaml", d.Path)
	case ReadOnlyParent:
		return fmt.Sprintf("the job cannot create %q outside the project. %s", d.Path, advisor.ForNew(root, d.MountPoint))
	}
	return d.Advice
}

func (c Finder) writableAdvice(root string, v model.Volume) string {
	problem := fmt.Sprintf("the job tried to write to volume %q, which is read-only. ", v.Path)
	if root != "" {
		defaults, _, _ := project.DefaultVolumes(c.Config, root) // an invalid file only affects which advice is given
		if entry, _ := defaults.At(v.Path); entry.Path == v.Path && entry.Mode == model.VolumeReadOnly {
			return problem + textfmt.Step + "Make it writable: rc volume add " + c.MountPointWord(root, v) + " --rw"
		}
	}
	v.Mode = model.VolumeReadWrite
	return problem + "To make it writable, use " + c.VolumeFlag(root, v)
}

func (c Finder) wholeVolumeAdvice(r *report, root string, v model.Volume) string {
	again := r.job.ID
	if r.facts.Array != nil {
		again = "--failed " + r.facts.Array.ID
	}
	v.Mode = model.VolumeReadWrite // only output volumes have a subdirectory for each member
	return fmt.Sprintf("each array member starts with an empty %s/. With this flag, which rc run also accepts, members share the whole volume, "+
		"and rc does not fetch what they write there. "+textfmt.Step+"Run again: rc again %s %s", textfmt.Line(v.Path), again, c.VolumeFlag(root, v))
}
