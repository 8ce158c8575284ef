package job

import (
	"cmp"
	"context"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// Advisor returns the volume advisor for a job with these devices and volumes. It contacts the
// cluster only when it has advice to give, and also works without a Client.
func (c Cluster) Advisor(ctx context.Context, o client.SubmitOptions) mirror.Advisor {
	forLocalFiles := sync.OnceValue(func() mirror.VolumeHost { return c.volumeHost(ctx, o, "") })
	return mirror.Advisor{
		Elsewhere: c.UnknownDirectory,
		Existing:  c.defaultMountPoints,
		Limit:     sync.OnceValue(func() int64 { return c.readSizeLimit(ctx) }),
		Host: func(jobID string) mirror.VolumeHost {
			if jobID == "" {
				return forLocalFiles()
			}
			return c.volumeHost(ctx, o, jobID)
		},
	}
}

func (c Cluster) defaultMountPoints(root string) []string {
	all, _, _ := project.DefaultVolumes(c.Config, root) // rc volume add reports an invalid file
	return volumeentry.MountPoints(all)
}

// AdvisorFor returns an Advisor for future jobs that use the same device and volumes as j.
func (c Cluster) AdvisorFor(ctx context.Context, j *wire.Job) mirror.Advisor {
	return c.Advisor(ctx, client.SubmitOptions{DeviceID: j.DeviceID, Volumes: j.Volumes})
}

func (r *Tracker) advisor(o client.SubmitOptions) mirror.Advisor {
	if o.Volumes = r.located; o.Volumes == nil {
		o.Volumes = r.Volumes
	}
	if r.again != nil {
		o.DeviceID = cmp.Or(r.again.Changes.DeviceID, r.again.job.DeviceID)
	}
	a := r.Advisor(r.ctx, o)
	a.Limit = r.sizeLimit
	return a
}

// volumeHost chooses the host to suggest for a new volume. It applies preferences in order of
// priority, skipping any that no remaining host meets. writer is the job that wrote the files, or
// "".
func (c Cluster) volumeHost(ctx context.Context, o client.SubmitOptions, writer string) mirror.VolumeHost {
	if c.Client == nil {
		return mirror.VolumeHost{}
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	hosts, err := c.Client.Hosts(ctx)
	if err != nil || len(hosts) == 0 {
		return mirror.VolumeHost{}
	}
	if len(hosts) == 1 {
		return mirror.VolumeHost{Local: IsThisMachine(hosts[0])}
	}
	prefer := func(suits func(wire.Host) bool) {
		if slices.ContainsFunc(hosts, suits) {
			hosts = slices.DeleteFunc(hosts, func(h wire.Host) bool { return !suits(h) })
		}
	}
	preferDevices := func(ids ...string) {
		prefer(func(h wire.Host) bool {
			return slices.ContainsFunc(ids, func(id string) bool { return strings.HasPrefix(id, h.Name+":") })
		})
	}
	withVolumes, _ := o.Volumes.Hosts()
	prefer(func(h wire.Host) bool { return slices.Contains(withVolumes, h.Name) })
	preferDevices(o.DeviceID)
	if id := cmp.Or(o.Hold, o.Job, writer); id != "" {
		if j, err := c.Client.Job(ctx, id); err == nil {
			preferDevices(j.DeviceID)
		}
	}
	request := client.ExplainOptions{Selector: cmp.Or(o.Selector, describe.GPULabel), Count: o.Count, MemoryBytes: o.MemoryBytes, CPUs: o.CPUs, VRAMBytes: o.VRAMBytes}
	if e, err := c.Client.Explain(ctx, request); err == nil {
		preferDevices(e.Matching...)
	}
	prefer(func(h wire.Host) bool { return len(h.Devices)-h.Parts >= o.Count || o.Count <= 1 })
	prefer(func(h wire.Host) bool { return h.State == wire.HostReady })
	prefer(IsThisMachine)
	prefer(func(h wire.Host) bool { return h.Group == "" })
	return mirror.VolumeHost{Name: hosts[0].Name, Local: IsThisMachine(hosts[0])}
}

// IsThisMachine reports whether a host has the name of this machine.
func IsThisMachine(h wire.Host) bool {
	name, _ := os.Hostname() // on error, "" matches no host
	short, _, _ := strings.Cut(name, ".")
	return strings.EqualFold(h.Name, name) || strings.EqualFold(h.Name, short)
}

// adviseOnLinks finds the steps that warnOfFile adds to the tree's notes about symlinks that point
// outside the project.
func (r *Tracker) adviseOnLinks(a mirror.Advisor, tree *worktree.Tree) {
	r.linkSteps = map[string][]suggest.Step{}
	for _, e := range tree.Entries {
		if e.Target == "" || e.Ignored { // an ignored link is sent on purpose
			continue
		}
		if note := e.LinkNote(); slices.Contains(tree.Notes, note) {
			r.linkSteps[note] = a.ForLink(tree, e.Path)
		}
	}
}

// warnOfFile reports one of the notes of a tree.
func (r *Tracker) warnOfFile(note string) { r.emit(Warning{Text: note, Steps: r.linkSteps[note]}) }

// ResultsAdvice suggests volumes that would keep the named results on the host in later jobs. It
// returns nil if it has no advice.
func (c Cluster) ResultsAdvice(ctx context.Context, j *wire.Job, names []string) []suggest.Step {
	dir := PlaceOf(j).Dir
	hasProject := dir != "" && (j.Bundle != nil || j.Files)
	if !hasProject || len(names) == 0 {
		return nil
	}
	tree, err := worktree.ListExcept(ctx, dir, nil, volumeentry.MountPoints(j.Volumes))
	if err != nil {
		return nil
	}
	return c.AdvisorFor(ctx, j).ForResults(tree, j.ID, names)
}

// adviseOnUnsaved suggests volumes for --results that the controllers had no space for.
func (c Cluster) adviseOnUnsaved(ctx context.Context, j *wire.Job) {
	sizeLimits := []model.Unsaved{model.UnsavedTooLarge, model.UnsavedShareUsed, model.UnsavedNoRoom}
	if j.Work == nil || !slices.Contains(sizeLimits, model.ParseUnsaved(j.Work.Unsaved)) {
		return
	}
	var names []string
	for _, name := range j.Results {
		if path.Ext(name) == "" { // probably a directory
			names = append(names, name+"/")
		} else if name != "." {
			names = append(names, name)
		}
	}
	if advice := c.ResultsAdvice(ctx, j, names); advice != nil {
		c.emit(Noted{JobID: j.ID, Text: "volumes have no size limit", Steps: advice})
	}
}
