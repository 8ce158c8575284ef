package volume

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/internal/volumedir"
	"rcd/internal/worktree"
	"rcd/model"
)

// This file decides on the entry that rc volume add writes to .rc.yaml.

// chooseEntry sets the entry, apart from hosts that the user has not named.
func (a *adder) chooseEntry(ctx context.Context) (err error) {
	a.entry = project.VolumeEntry{Profile: a.Profile}
	a.entry.Path = path.Clean(job.MountPoint(a.File.Root, a.File.Here, a.Path))
	a.local = a.localPath(a.entry.Path)
	if at := slices.IndexFunc(a.File.Entries, func(e project.VolumeEntry) bool { return a.localPath(e.Path) == a.local }); at >= 0 {
		a.listed = &a.File.Entries[at].Volume
		a.entry = a.File.Entries[at]
		a.entry.Profile = cmp.Or(a.Profile, a.entry.Profile)
	}
	a.entry.Mode = cmp.Or(a.Mode, a.entry.Mode)
	if a.Dir != "" {
		a.entry.Dir = path.Clean(strings.TrimPrefix(a.Dir+"/", "~/"))
	} else if a.listed == nil {
		name, identity := worktree.Identity(ctx, a.File.Root)
		a.entry.Dir = managedDir(name, identity, a.entry.Path)
	}
	if len(a.On) > 0 && !a.namesSomeListedHosts() {
		a.entry.Hosts = a.On
	}
	if err := a.entry.Validate(); err != nil {
		return &failure.Usage{Text: err.Error()}
	}
	if err := a.checkMountPoint(ctx); err != nil {
		return err
	}
	a.dir, err = a.dirOf(ctx, a.entry.Volume)
	return err
}

// namesSomeListedHosts reports whether --on only selects among the entry's hosts, as in the command
// that a job prints if its host lacks the volume. That must not remove the other hosts.
func (a *adder) namesSomeListedHosts() bool {
	sameVolume := a.listed != nil && a.Dir == "" && a.listed.Mode == a.entry.Mode
	return sameVolume && !slices.ContainsFunc(a.On, func(host string) bool { return !a.listed.IsOn(host) })
}

// managedDir returns the directory for a new volume. The hash keeps unrelated projects with the same
// name apart, including for a colleague who clones both and runs a job without rc volume add.
func managedDir(projectName, identity, mountPoint string) string {
	name := plainName(mountPoint)
	if name != mountPoint {
		name += hashSuffix(mountPoint)
	}
	return path.Join(volumedir.Parent, model.VolumeUser, plainName(projectName)+hashSuffix(identity), name)
}

// plainName returns a short path element that needs no quoting.
func plainName(text string) string {
	const maxBytes = 40
	name := strings.Trim(regexp.MustCompile(`[^\w.-]+`).ReplaceAllString(text, "-"), ".-")
	return cmp.Or(name[:min(len(name), maxBytes)], "dir")
}

func hashSuffix(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("-%x", sum[:3])
}

// isManaged reports whether rc may create the directory, or adopt it without --dir. On a shared
// account, an entry without {user} could name a colleague's volume.
func (a *adder) isManaged() bool {
	isOwn := strings.HasPrefix(a.entry.Dir, path.Join(volumedir.Parent, model.VolumeUser)+"/")
	return a.Dir == "" && isOwn && volumedir.IsManaged(a.entry.Dir)
}

func (a *adder) checkMountPoint(ctx context.Context) error {
	if isWithin(a.File.Root, a.local) {
		return refuse("a volume at %q would hide the whole project; choose a subdirectory, such as data", a.Path)
	}
	if info, err := os.Stat(a.local); err == nil && !info.IsDir() {
		return refuse("%q is not a directory; move it into one, and add that directory", a.Path)
	}
	for _, other := range a.otherVolumes() {
		if dir := a.localPath(other.Path); isWithin(a.local, dir) || isWithin(dir, a.local) {
			return refuse("%q overlaps the volume %q; use that volume, or remove it from %s", a.Path, a.shown(other.Path), a.File.Name)
		}
	}
	for parent := path.Dir(a.entry.Path); a.entry.InProject() && parent != "."; parent = path.Dir(parent) {
		if info, err := os.Lstat(a.localPath(parent)); err == nil && !info.IsDir() {
			return refuse("a volume cannot be mounted below %q, which is a symbolic link or a file; add that path instead", a.shown(parent))
		}
	}
	return job.CheckTracked(ctx, a.File.Root, model.Volumes{a.entry.Volume})
}

// otherVolumes returns the volumes that jobs get together with the new one.
func (a *adder) otherVolumes() (others model.Volumes) {
	seen := map[string]bool{a.entry.Path: true}
	for _, e := range a.File.Entries {
		if applies := e.Profile == "" || e.Profile == a.entry.Profile; applies && !seen[e.Path] {
			seen[e.Path] = true
			others = append(others, e.Volume)
		}
	}
	return others
}

// chooseHosts completes a new entry if the user has not named its hosts.
func (a *adder) chooseHosts(ctx context.Context) error {
	if len(a.On) > 0 || a.listed != nil {
		return nil
	}
	all := a.hostsOf(model.Volume{})
	candidates := all
	if shared, _ := a.otherVolumes().Hosts(); len(shared) > 0 {
		candidates = shared
	}
	if len(all) > 1 {
		having := a.hostsWithDir(ctx, all)
		if path.IsAbs(a.dir) && len(having) == len(all) {
			a.Note(fmt.Sprintf("every host has %s, so jobs can run on any; if it is not shared storage, choose a host with --on", a.dir))
			return nil
		}
		if having = slices.DeleteFunc(having, func(host string) bool { return !slices.Contains(candidates, host) }); len(having) > 0 {
			candidates = having
		}
	}
	if len(candidates) > 1 && a.isManaged() {
		seed, err := a.contents()
		if err != nil {
			return err
		}
		if newest := seed.sources(); len(newest) > 0 {
			candidates = []string{newest[0].host}
		}
	}
	switch len(candidates) {
	case 0:
		return refuse("the cluster has no hosts. See: rc hosts")
	case 1:
		a.entry.Hosts = candidates
		return nil
	}
	return refuse("choose a host for the volume: %s. For example: %s", strings.Join(candidates, ", "), a.commandWith(func(o *AddOptions) { o.On = candidates[:1] }))
}

// hostsWithDir returns the hosts that are known to have the directory of --dir.
func (a *adder) hostsWithDir(ctx context.Context, hosts []string) []string {
	if a.Dir == "" {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		status, err := a.inspect(ctx, host, a.dir, filecopy.VolumeQuery{})
		if err != nil {
			return true
		}
		return !status.Exists && !status.Denied
	})
}

// checkEntry rejects an entry that no job could use, before anything is copied.
func (a *adder) checkEntry() error {
	if a.isManaged() && len(a.entry.Hosts) > 1 && a.entry.Mode != model.VolumeReadOnly {
		return refuse("writable copies on several hosts would diverge; choose one host with --on, add --ro, or use shared storage with --dir")
	}
	if err := append(a.otherVolumes(), a.entry.Volume).Validate(); err != nil {
		if a.listed == nil {
			return refuse("%v", err)
		}
		a.Warn("jobs cannot start yet: " + err.Error()) // a project moves one volume at a time
	}
	return a.File.Check(a.entry)
}
