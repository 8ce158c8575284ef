package job

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"rcd/client"
	"rcd/cmd/rc/internal/failure"
	"rcd/fsm/command"
	"rcd/internal/bundle"
	"rcd/internal/textfmt"
	"rcd/internal/version"
	"rcd/internal/worktree"
	"rcd/model"
	"rcd/wire"
)

// This file contains the steps of a submission with volumes.

// ExpandVolumes returns a copy of the volumes in which {user} is the name under which the cluster
// knows the submitter.
func (c Cluster) ExpandVolumes(ctx context.Context, submitter string, all model.Volumes) (model.Volumes, error) {
	all = slices.Clone(all)
	if !slices.ContainsFunc(all, func(v model.Volume) bool { return strings.Contains(v.Dir, model.VolumeUser) }) {
		return all, nil
	}
	who, err := c.Client.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(who.Name, submitter, c.Config.Submitter)
	if name == "" {
		return nil, &failure.Usage{Text: "cannot expand {user} in a volume without your name; set RC_SUBMITTER"}
	}
	for i, v := range all {
		all[i] = v.ForUser(name)
	}
	return all, nil
}

// CheckTracked returns an error if a volume would hide files that git tracks in the project at root.
func CheckTracked(ctx context.Context, root string, volumes model.Volumes) error {
	hidden := worktree.HiddenBy(ctx, root, MountPoints(volumes)...)
	if len(hidden) == 0 {
		return nil
	}
	v, _ := volumes.At(hidden[0])
	return &failure.Usage{Text: fmt.Sprintf("a volume at %q would hide %q, which git tracks; use a subdirectory without tracked files, or untrack them: git rm -r --cached %s",
		v.Path, hidden[0], pathWord(filepath.Join(realPath(root), v.Path)))}
}

// projectVolumes returns the default volumes of the synced directory.
func (r *Tracker) projectVolumes() (model.Volumes, error) {
	if r.ProjectVolumes == nil || r.Files == "" {
		return nil, nil
	}
	return r.ProjectVolumes(r.Config, realPath(r.Files))
}

// UseProjectVolumes sets Volumes for a command that supports neither --volume nor --mirror.
func (r *Tracker) UseProjectVolumes() error {
	all, err := r.projectVolumes()
	for _, v := range all {
		if v.InProject() {
			r.Volumes = append(r.Volumes, v)
		} else {
			r.emit(Warning{Text: fmt.Sprintf("volume %q is outside the synced directory, so only rc run --mirror mounts it", v.Path)})
		}
	}
	return err
}

// inheritVolumes sets Volumes for a repeat. If the project is sent again, only the entries that
// changed since the earlier job apply, so that its profile and flags remain in effect.
func (r *Tracker) inheritVolumes(a *Again, earlier *wire.Job) error {
	current, err := r.projectVolumes()
	if err != nil {
		return err
	}
	a.job, r.Volumes = earlier, earlier.Volumes
	for _, v := range current {
		if !slices.Contains(a.origin.Volumes, v.String()) {
			r.Volumes = SetVolume(r.Volumes, v)
		}
	}
	root, here := cmp.Or(r.Files, PlaceOf(earlier).Dir), "."
	if r.Elsewhere {
		here = root
	}
	if r.Volumes, err = ApplyVolumeFlags(r.Volumes, a.Volumes, root, here); err != nil {
		return err
	}
	if len(a.Volumes) > 0 && r.Files == "" && root != "" {
		return CheckTracked(r.ctx, root, r.Volumes)
	}
	return nil
}

// withVolumes returns o with Volumes, after checking the options that do not cover them.
func (r *Tracker) withVolumes(o client.SubmitOptions) (client.SubmitOptions, error) {
	if err := r.checkVolumes(); err != nil {
		return o, err
	}
	ctx, cancel := r.queueContext()
	defer cancel()
	var err error
	if o.Volumes, err = r.ExpandVolumes(ctx, r.Submitter, r.Volumes); err != nil {
		return o, err
	}
	if r.again == nil {
		o.Results = r.resultsOutsideVolumes(o.Results)
		return o, r.checkSourceVolumes(o.From, o)
	}
	changes, earlier := &r.again.Changes, r.again.job
	if volumeList(o.Volumes) != volumeList(earlier.Volumes) { // an older leader rejects the field
		changes.Volumes = new(o.Volumes)
	}
	results := *cmp.Or(changes.Results, &earlier.Results)
	if rest := r.resultsOutsideVolumes(results); len(rest) < len(results) {
		changes.Results = &rest
	}
	return o, r.checkSourceVolumes(r.again.sources, o)
}

// checkVolumes rejects unusable volumes before anything is uploaded.
func (r *Tracker) checkVolumes() error {
	if r.Files == "" {
		return nil
	}
	for _, v := range r.Volumes {
		if !v.InProject() && !r.Mirror {
			return &failure.Usage{Text: fmt.Sprintf("volume %q is outside the synced directory; add --mirror, or omit it with --volume PATH=", v.Path)}
		}
	}
	return CheckTracked(r.ctx, r.Files, r.Volumes)
}

// resultsOutsideVolumes omits the result paths that are in volumes. That is only a warning, so that
// a command with --results keeps working after rc volume add.
func (r *Tracker) resultsOutsideVolumes(results []string) []string {
	for _, v := range r.Volumes {
		overlaps := func(name string) bool { return v.Contains(name) || name == "." || bundle.Within(v.Path, name) }
		if v.InProject() && slices.ContainsFunc(results, overlaps) {
			r.emit(Warning{Text: fmt.Sprintf("--results does not cover volume %q; its files stay in %s, and the cluster stores no copy", v.Path, v.Location())})
			results = slices.DeleteFunc(slices.Clone(results), v.Contains)
		}
	}
	return results
}

// checkSourceVolumes reports the files that --from and --resume cannot deliver, because they are in
// a volume of the source job or would be hidden by one of the new job.
func (r *Tracker) checkSourceVolumes(sources []string, o client.SubmitOptions) error {
	for _, source := range append(slices.Clip(sources), o.Resume) {
		id, name, _ := strings.Cut(source, ":")
		if id == "" {
			continue
		}
		name = path.Clean(name)
		var theirs model.Volumes
		if j := r.sourceJob(id); j != nil {
			theirs = j.Volumes
		}
		all := slices.Concat(theirs, o.Volumes)
		if v, found := all.At(name); found {
			return &failure.Usage{Text: fmt.Sprintf("--from %s does not cover volume %q; read the files from the volume, and use --after %s to wait for them", textfmt.Line(source), v.Path, id)}
		}
		for _, v := range all {
			same := func(other model.Volume) bool { return other.Path == v.Path && other.Dir == v.Dir }
			shared := slices.ContainsFunc(theirs, same) && slices.ContainsFunc(o.Volumes, same)
			requested := name == "." || bundle.Within(v.Path, name)
			startsEmpty := r.Members != nil && v.Mode == model.VolumeOutputs && source != o.Resume
			if requested && v.Mode != model.VolumeReadOnly && (!shared || startsEmpty) {
				r.emit(Warning{Text: fmt.Sprintf("results do not cover volumes, so what %s wrote to %q is not copied into this job", id, v.Path)})
				break
			}
		}
	}
	return nil
}

// sourceJob returns a job or a member of an array. After an error, it returns nil and leaves the
// report to the submission.
func (r *Tracker) sourceJob(id string) *wire.Job {
	if r.again != nil && r.again.job.ID == id {
		return r.again.job
	}
	ctx, cancel := context.WithTimeout(r.ctx, adviceTimeout)
	defer cancel()
	j, _ := r.Track(ctx, r.Submitter).earlier(id)
	return j
}

// checkVolumeLevel returns an error if the cluster is known not to support the job's volumes.
func (r *Tracker) checkVolumeLevel(o client.SubmitOptions) error {
	if len(o.Volumes) == 0 {
		return nil
	}
	ctx, cancel := r.queueContext()
	defer cancel()
	if cluster, err := r.Client.Members(ctx); err != nil || cluster.FeatureLevel >= command.LevelVolumes {
		return nil
	}
	return rejection(string(command.FeatureRefused), "volumes require "+version.OfLevel(command.LevelVolumes)+", which the cluster has not reached; complete the upgrade of rcd, see: rc version")
}

// onVolumeHosts restricts a selector as the controllers do for a job with Volumes.
func (r *Tracker) onVolumeHosts(selector string) string {
	hosts, restricted := r.Volumes.Hosts()
	if !restricted {
		return selector
	}
	return strings.TrimPrefix(selector+","+model.HostLabel+" in ("+strings.Join(hosts, ",")+")", ",")
}

// findUnfinished lists the submitter's unfinished jobs while the files are uploaded, if the new job
// could share an output volume with them.
func (r *Tracker) findUnfinished(o client.SubmitOptions) (await func() []wire.Job) {
	if !o.Volumes.HasOutputs() || r.Members != nil || r.Service != nil {
		return func() []wire.Job { return nil }
	}
	await = sync.OnceValue(func() (jobs []wire.Job) {
		ctx, cancel := context.WithTimeout(r.ctx, adviceTimeout)
		defer cancel()
		owner, err := r.Config.Owner(ctx, r.Client, o.Submitter)
		if err != nil {
			return nil
		}
		states := []model.JobState{model.JobRunning, model.JobAssigned, model.JobQueued}
		pages := make([][]wire.Job, len(states))
		var requests sync.WaitGroup
		for i, state := range states {
			requests.Go(func() { // a failure costs only the warning
				pages[i], _ = r.Client.Jobs(ctx, client.JobsOptions{Submitter: owner, State: state.String(), Limit: pageSize, ByArray: true})
			})
		}
		requests.Wait()
		return slices.Concat(pages...)
	})
	go await()
	return await
}

// reportVolumes names the volumes of a submitted job, and warns if another job may write to them.
func (r *Tracker) reportVolumes(o client.SubmitOptions, unfinished []wire.Job) {
	if len(o.Volumes) == 0 {
		return
	}
	line := "volumes: " + volumeList(o.Volumes)
	if r.again != nil {
		line += "; the job sees their current contents"
	}
	outputs := slices.DeleteFunc(slices.Clone(o.Volumes), func(v model.Volume) bool { return v.Mode != model.VolumeOutputs })
	if r.Array != nil && len(outputs) > 0 && o.Resume == "" {
		line += fmt.Sprintf("; each member starts with an empty %s/, stored in the volume's %s/JOB/", strings.Join(MountPoints(outputs), "/ and "), r.Array.ID)
	}
	r.note(textfmt.Line(line))
	if r.Job == nil {
		return
	}
	related := slices.Concat([]string{r.Job.ID, r.hold, o.Resume}, client.Ranks(r.Job), o.After, o.AfterAny, model.SourceIDs(o.From))
	for _, v := range outputs {
		at := slices.IndexFunc(unfinished, func(j wire.Job) bool {
			return !slices.Contains(related, j.ID) && j.VolumeSubdir == r.Job.VolumeSubdir && writesTo(&j, v)
		})
		if at >= 0 {
			r.emit(Warning{Text: fmt.Sprintf("%s has not finished and also uses volume %q, so the jobs can overwrite each other's files; use separate subdirectories, or --after %[1]s", unfinished[at].ID, v.Path)})
		}
	}
}

func writesTo(j *wire.Job, v model.Volume) bool {
	return j.Kind == model.KindJob.String() && slices.ContainsFunc(j.Volumes, func(other model.Volume) bool {
		sameHost := len(other.Hosts) == 0 || slices.ContainsFunc(other.Hosts, v.IsOn)
		return other.Dir == v.Dir && sameHost && other.Mode != model.VolumeReadOnly
	})
}

// warnOfUnsavedVolumes tells the caller of rc save which directories were not stored.
func (c Cluster) warnOfUnsavedVolumes(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	j, err := c.Client.Job(ctx, id)
	if err != nil {
		return
	}
	for _, v := range j.Volumes {
		if v.Mode != model.VolumeReadOnly {
			c.emit(Warning{Text: fmt.Sprintf("rc save does not cover volume %q; its files stay in %s", v.Path, v.Location())})
		}
	}
}
