package volume

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"rcd/filecopy"
	"rcd/internal/textfmt"
	"rcd/model"
)

// This file decides whether a planned sync may proceed.

// commandWith returns the user's command for this volume, with further flags.
func (y *syncer) commandWith(flags ...string) string {
	if y.NoDelete {
		flags = append(flags, "--no-delete")
	}
	return y.volumeCommand("sync", y.volume.Path, flags...)
}

// describe counts files, and names one as the user would type it.
func (y *syncer) describe(files filecopy.SyncFiles) string {
	name := y.shown(path.Join(y.volume.Path, string(files.Example)))
	if files.Count == 1 {
		return fmt.Sprintf("1 file (%q)", name)
	}
	return fmt.Sprintf("%s (such as %q)", textfmt.Count(files.Count, "file"), name)
}

// deletesMost reports whether a plan deletes more than half of the uploaded files. A renamed file is
// not lost, so it does not count.
func deletesMost(p filecopy.SyncPlan) bool {
	return !p.NoManifest && 2*(p.Deleted.Count-p.Renamed) > p.Uploaded
}

// hazards returns the effects of a plan that require --force.
func (y *syncer) hazards(p filecopy.SyncPlan) (all []string) {
	if p.NoManifest && p.Deleted.Count > 0 {
		all = append(all, fmt.Sprintf("delete %s, although this volume has no record of which files you uploaded and which jobs wrote", y.describe(p.Deleted)))
	}
	if deletesMost(p) {
		all = append(all, fmt.Sprintf("delete most of the uploaded files, %s", y.describe(p.Deleted)))
	}
	if p.Foreign.Count > 0 {
		all = append(all, fmt.Sprintf("overwrite or delete %s that a job or another command changed there", y.describe(p.Foreign)))
	}
	if p.OtherSource {
		all = append(all, "change files that were last uploaded from another checkout or machine")
	}
	return all
}

// checkForce refuses plans that could destroy an only copy, unless the user has passed --force.
func (y *syncer) checkForce() error {
	for _, p := range y.plans {
		hazards := y.hazards(p.SyncPlan)
		if len(hazards) == 0 || y.Force {
			continue
		}
		text := fmt.Sprintf("syncing %q on %s would %s", y.shown(y.volume.Path), p.host, strings.Join(hazards, ", and "))
		if p.Kept.Count > 0 {
			text += fmt.Sprintf("; --force also overwrites %s that only the host changed", y.describe(p.Kept))
		}
		text += "; nothing was changed. "
		if p.Deleted.Count > 0 && !y.NoDelete {
			text += textfmt.Step + "Upload without deleting: " + y.commandWith("--no-delete")
		}
		return refuse("%s"+textfmt.Step+"Make the volume match your files: %s", text, y.commandWith("--force"))
	}
	return nil
}

// confirm shows the plans. It asks if they delete or overwrite anything but earlier uploads of edited
// files, or if they change the files of a running job.
func (y *syncer) confirm(ctx context.Context) error {
	for _, warning := range y.local.warnings {
		y.Warn(warning)
	}
	name := y.shown(y.volume.Path)
	var effects, changed []string
	for _, p := range y.plans {
		y.show(p)
		if p.Changes() > 0 {
			changed = append(changed, p.host)
		}
		hazards := y.hazards(p.SyncPlan)
		if p.Deleted.Count > 0 && !p.NoManifest && !deletesMost(p.SyncPlan) {
			hazards = slices.Insert(hazards, 0, "delete "+y.describe(p.Deleted))
		}
		for _, effect := range hazards {
			if !slices.Contains(effects, effect) {
				effects = append(effects, effect)
			}
		}
	}
	if len(changed) == 0 {
		return context.Cause(ctx)
	}
	running, err := y.runningJobs(ctx, changed)
	if err != nil {
		return err
	}
	if len(running) > 0 {
		jobs := strings.Join(running[:min(len(running), maxNamedJobs)], ", ")
		if len(running) > maxNamedJobs {
			jobs += fmt.Sprintf(" and %d more", len(running)-maxNamedJobs)
		}
		y.Warn(fmt.Sprintf("running jobs can read a mix of old and new files in %q: %s", name, jobs))
		effects = append(effects, "change the files of "+jobs)
	}
	if len(effects) == 0 {
		return nil
	}
	return y.Confirm(fmt.Sprintf("sync %q on %s, and %s", name, strings.Join(changed, ","), strings.Join(effects, ", and ")))
}

// maxNamedJobs keeps a job array from filling the screen.
const maxNamedJobs = 10

func (y *syncer) show(p hostPlan) {
	name := y.shown(y.volume.Path)
	if p.Changes() > 0 {
		y.Note(fmt.Sprintf("%q on %s: %d to add, %d to replace, %d to delete (%s to upload)", name, p.host, p.Added.Count, p.Replaced.Count, p.Deleted.Count, textfmt.Size(p.Bytes)))
	}
	if p.Kept.Count > 0 {
		y.Warn(fmt.Sprintf("keeping %s that changed on %s but not locally. "+textfmt.Step+"To overwrite such files: %s", y.describe(p.Kept), p.host, y.commandWith("--force")))
	}
	if p.Spared.Count > 0 {
		y.Note(fmt.Sprintf("keeping %s on %s that you do not have locally", y.describe(p.Spared), p.host))
	}
}

// runningJobs returns the user's jobs that have started with the volume on one of these hosts. The
// others wait for the sync.
func (y *syncer) runningJobs(ctx context.Context, hosts []string) (ids []string, _ error) {
	state, err := y.Cluster.Client.State(ctx)
	if err != nil {
		return nil, err
	}
	mounts := func(v model.Volume) bool { return strings.HasPrefix(v.Dir+"/", y.volume.Dir+"/") }
	for _, j := range state.Jobs {
		host, _, _ := strings.Cut(j.DeviceID, ":")
		if j.StartedAt != nil && slices.ContainsFunc(j.Volumes, mounts) && slices.Contains(hosts, host) {
			ids = append(ids, j.ID)
		}
	}
	return ids, nil
}
