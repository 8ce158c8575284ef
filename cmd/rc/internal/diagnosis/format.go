package diagnosis

import (
	"context"
	"fmt"

	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// format returns the hint for a diagnosis, if any. root is the job's project, and tree lists its files.
func (c Finder) format(ctx context.Context, r *report, root string, d Diagnosis, tree func() *worktree.Tree) suggest.Message {
	advisor := c.AdvisorFor(ctx, r.job)
	switch d.Cause {
	case ReadOnlyVolume:
		return c.writableAdvice(root, d.Volume)
	case EmptyOutputs:
		return c.wholeVolumeAdvice(r, root, d.Volume)
	case IgnoredPath:
		return suggest.Textf("%q is ignored, so the job did not get it", d.Path).With(advisor.ForIgnored(tree(), d.Path, "Send it")...)
	case LocalEnvironment:
		return mirror.EnvironmentAdvice(root, d.Path)
	case OutsidePath:
		return suggest.Textf("%q is outside the project, so the job did not get it", d.Path).
			With(advisor.ForOutside(root, d.MountPoint, d.Source)...)
	case OutsideArgument:
		problem := fmt.Sprintf("%q is outside the project, so rc did not upload it, and the host may not have it", d.Path)
		if d.NeedsFlag != "" {
			problem += "; add a volume, then run with " + d.NeedsFlag
		}
		return suggest.Text(problem).With(advisor.ForOutside(root, d.MountPoint, d.Source)...)
	case ReadOnlyHome:
		return suggest.Textf("the job cannot create %q outside the project. To allow that, use --mirror-home, or add mirror-home: true to .rc.yaml", d.Path)
	case ReadOnlyParent:
		return suggest.Textf("the job cannot create %q outside the project", d.Path).With(advisor.ForNew(root, d.MountPoint)...)
	}
	return d.Advice
}

func (c Finder) writableAdvice(root string, v model.Volume) suggest.Message {
	problem := suggest.Textf("the job tried to write to volume %q, which is read-only", v.Path)
	if root != "" {
		defaults, _, _ := project.DefaultVolumes(c.Config, root) // an invalid file only affects which advice is given
		if entry, _ := defaults.At(v.Path); entry.Path == v.Path && entry.Mode == model.VolumeReadOnly {
			return problem.With(suggest.RC("Make it writable", "volume", "add", c.MountPointArgument(root, v), "--rw"))
		}
	}
	v.Mode = model.VolumeReadWrite
	return problem.Within("", ". To make it writable, use "+textfmt.ShellLine(c.VolumeFlag(root, v)))
}

func (c Finder) wholeVolumeAdvice(r *report, root string, v model.Volume) suggest.Message {
	v.Mode = model.VolumeReadWrite // only output volumes have a subdirectory for each member
	return suggest.Textf("each array member starts with an empty %s/. With this flag, which rc run also accepts, "+
		"members share the whole volume, and rc does not fetch what they write there", textfmt.Line(v.Path)).
		With(againStep("Run again", subjectID(r.job, r.facts.Array), c.VolumeFlag(root, v)...))
}

// subjectID returns the ID of the array, or of the job if array is nil.
func subjectID(j *wire.Job, array *wire.Array) string {
	if array != nil {
		return array.ID
	}
	return j.ID
}

// againStep returns the step that reruns a job, or the failed members of an array, with more flags.
func againStep(label, id string, flags ...string) suggest.Step {
	args := []string{"again", id}
	if describe.IsArrayID(id) {
		args = []string{"again", "--failed", id}
	}
	return suggest.RC(label, append(args, flags...)...)
}
