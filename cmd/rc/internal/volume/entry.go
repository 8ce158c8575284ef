package volume

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/internal/files/volumedir"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file decides on the mode and location of the volume that rc volume add sets up.

// chooseEntry sets the entry, apart from hosts that the user has not named.
func (a *adder) chooseEntry(ctx context.Context) error {
	if _, err := a.state(ctx); err != nil {
		return err
	}
	if err := a.readEntry(ctx); err != nil {
		return err
	}
	if a.Mode != model.VolumeReadWrite || a.Writable {
		a.entry.Mode = a.Mode
	}
	if err := a.chooseDir(ctx); err != nil {
		return err
	}
	if a.all && a.listed != nil && a.isComplete() {
		if err := a.checkOnApplies(ctx); err != nil {
			return err
		}
		a.On = nil
	}
	if len(a.On) > 0 && !a.namesSomeListedHosts() {
		a.entry.Hosts = a.On
	}
	if err := a.entry.Validate(); err != nil {
		return &failure.Usage{Text: err.Error()}
	}
	a.dir, a.role = a.store.Expand(a.entry.Volume).Dir, a.chooseRole(ctx)
	if err := a.readOthers(ctx); err != nil {
		return err
	}
	return a.checkMountPoint(ctx)
}

// isComplete reports whether the volume's existing location, a.listed, may contain a complete
// volume. It is false only if the location was reserved for an upload that never finished.
func (a *adder) isComplete() bool {
	copies, err := a.store.Copies(a.store.Expand(*a.listed).Dir)
	return err != nil || !a.declared || !job.IsOwnDir(a.listed.Dir) || len(copies.Hosts) > 0
}

// readEntry initializes the adder from what .rc.yaml and the checkout's state record for the mount
// point.
func (a *adder) readEntry(ctx context.Context) error {
	entry := project.VolumeEntry{Profile: a.Profile, Volume: volumeentry.Declare(model.Volume{})}
	entry.Path = path.Clean(volumeentry.MountPoint(a.File.Root, a.File.Here, a.Path))
	a.local = a.localPath(entry.Path)
	if drive := filepath.VolumeName(a.Path); drive != "" && !strings.EqualFold(drive, filepath.VolumeName(a.local)) {
		return refuse("%q is on another drive than the project; link it into the project, and add that path", a.Path)
	}
	if at := slices.IndexFunc(a.File.Entries, func(e project.VolumeEntry) bool { return a.localPath(e.Path) == a.local }); at >= 0 {
		entry = a.File.Entries[at]
		a.inFile = new(entry.Volume)
	}
	// Even if .rc.yaml has no entry, the checkout's state may contain a location that was recorded
	// on another branch or by an interrupted command.
	v, err := a.locateEntry(ctx, entry)
	if err != nil {
		return err
	}
	if v.isPlaced() {
		a.listed = new(v.current())
	}
	if v.declared {
		checkout, err := a.store.Checkout(a.File.Checkout)
		if err != nil {
			return err
		}
		location, _ := checkout.Location(a.File.SourceOf(entry).Slot)
		a.role = location.Role
	}
	a.entry = project.VolumeEntry{Volume: v.current(), Profile: cmp.Or(a.Profile, entry.Profile)}
	a.declared = !a.Shared && (v.declared || a.Convert || a.Attach != "")
	if a.Convert && job.IsOwnDir(a.entry.Dir) && len(v.copies.Hosts) > 0 {
		// If the entry lists none of the hosts that this machine has recorded for the volume,
		// another checkout or branch uses the volume on those hosts. Converting would redirect it
		// to this entry's hosts, so refuse.
		if !slices.ContainsFunc(v.copies.Hosts, v.IsOn) {
			current := model.Volume{Hosts: v.copies.Hosts, Dir: v.Dir}.Location()
			return refusal(suggest.Textf("%s lists %s, but another checkout or branch uses that volume at %s",
				a.File.Name, v.Location(), current).
				With(suggest.Sequence("Use that copy", a.volumeCommand("add", entry.Path, "--attach", current))))
		}
		a.entry.Hosts = v.copies.Hosts // another branch may list more copies
		a.listed.Hosts = a.entry.Hosts
	}
	if a.Convert && a.inFile == nil {
		return failure.NotFound(fmt.Sprintf("%s has no entry for %q to convert", a.File.Name, a.Path), showVolumes)
	}
	return nil
}

// chooseDir sets the volume's directory on the hosts. An existing volume keeps its directory,
// unless the user passes --attach or --dir.
func (a *adder) chooseDir(ctx context.Context) error {
	switch {
	case a.Attach != "":
		return a.chooseAttached(ctx)
	case a.Dir != "":
		a.entry.Dir = path.Clean(strings.TrimPrefix(a.Dir+"/", "~/"))
	case a.listed != nil:
	case a.declared:
		name, identity := worktree.Identity(ctx, a.File.Checkout)
		a.entry.Dir = newDir(name, identity, a.slot().Path)
	default:
		name, identity := worktree.Identity(ctx, a.File.Root)
		a.entry.Dir = sharedDir(name, identity, a.entry.Path)
	}
	return nil
}

// chooseAttached sets the location from --attach. A directory that rc did not create for this user
// is treated as if it were given with --dir.
func (a *adder) chooseAttached(ctx context.Context) error {
	v, err := model.ParseVolume("path=" + a.Attach)
	own := path.Join(volumedir.Parent, model.VolumeUser)
	if rest, found := strings.CutPrefix(v.Dir, a.store.Expand(model.Volume{Dir: own}).Dir+"/"); found {
		v.Dir = path.Join(own, rest)
	}
	lacksHost := len(v.Hosts) == 0 && !path.IsAbs(v.Dir)
	if err != nil || lacksHost || v.Mode != model.VolumeReadWrite {
		return &failure.Usage{Text: fmt.Sprintf("invalid location %q; use HOST:DIR, as rc volume list --all shows it", a.Attach)}
	}
	a.entry.Hosts, a.entry.Dir = v.Hosts, v.Dir
	if !job.IsOwnDir(v.Dir) {
		a.Dir = v.Dir
		return nil
	}
	// Prefer the hosts that this machine has recorded, because the --attach value may be outdated
	// or name only one of several copies. If a recorded host no longer has the volume, it was moved
	// from another machine, so use the hosts from --attach.
	dir := a.store.Expand(v).Dir
	copies, err := a.store.Copies(dir)
	if err != nil || len(copies.Hosts) == 0 {
		return err
	}
	for _, host := range copies.Hosts {
		status, err := a.inspect(ctx, host, dir, filecopy.VolumeQuery{})
		if err != nil && slices.ContainsFunc(copies.Left, v.IsOn) {
			text := fmt.Sprintf("you have moved the volume to %s, so %s may be an old copy, and rc cannot check that: ", host, a.Attach)
			return refusal(failure.Message(err).Within(text, ""))
		}
		if !status.Exists {
			return nil
		}
	}
	a.entry.Hosts = copies.Hosts
	return nil
}

// namesSomeListedHosts reports whether --on only selects among the entry's hosts, as in the command
// that a job prints if its host lacks the volume. That must not remove the other hosts.
func (a *adder) namesSomeListedHosts() bool {
	sameVolume := a.listed != nil && a.Dir == "" && a.listed.Mode == a.entry.Mode
	return sameVolume && !slices.ContainsFunc(a.On, func(host string) bool { return !a.listed.IsOn(host) })
}

// sharedDir returns the host directory for a volume whose location is written into .rc.yaml, as
// with --shared. The result is the same in every clone. It includes a hash of the repository's
// identity, so that unrelated projects with the same name get different directories, even for a
// colleague who clones both and runs a job without rc volume add.
func sharedDir(projectName, identity, mountPoint string) string {
	return path.Join(volumedir.Parent, model.VolumeUser, volumeentry.DirName(projectName)+volumeentry.HashSuffix(identity), volumeentry.VolumeName(mountPoint))
}

// newDir returns a directory that no other volume has. It is the result of sharedDir with a random
// suffix on the project directory, so that the volumes of one repository can be recognized by name.
func newDir(projectName, identity, mountPoint string) string {
	parent, name := path.Split(sharedDir(projectName, identity, volumeentry.PortablePath(mountPoint)))
	const randomLetters = 6 // 30 bits
	return path.Join(path.Clean(parent)+"-"+strings.ToLower(rand.Text()[:randomLetters]), name)
}

// isManaged reports whether the volume's directory is one that rc manages for this user, rather
// than one that the user chose. rc may create a managed directory, or adopt an existing one without
// --dir.
func (a *adder) isManaged() bool { return a.Dir == "" && job.IsOwnDir(a.entry.Dir) }

func (a *adder) checkMountPoint(ctx context.Context) error {
	if localpath.Within(a.File.Root, a.local) {
		return refuse("a volume at %q would hide the whole project; choose a subdirectory, such as data", a.Path)
	}
	if info, err := os.Stat(a.local); err == nil && !info.IsDir() {
		return refuse("%q is not a directory; move it into one, and add that directory", a.Path)
	}
	for _, other := range a.others {
		if dir := a.localPath(other.Path); localpath.Within(a.local, dir) || localpath.Within(dir, a.local) {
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

// readOthers sets a.others to the other volumes that a job would mount along with the new one: the
// default entries, and the entries of the same profile.
func (a *adder) readOthers(ctx context.Context) error {
	seen := map[string]bool{a.entry.Path: true}
	for _, e := range a.File.Entries {
		if applies := e.Profile == "" || e.Profile == a.entry.Profile; !applies || seen[e.Path] {
			continue
		}
		seen[e.Path] = true
		v, err := a.locateEntry(ctx, e)
		if err != nil {
			return err
		}
		a.others = append(a.others, v.Volume)
	}
	return nil
}

// chooseHosts completes a new entry if the user has not named its hosts.
func (a *adder) chooseHosts(ctx context.Context) error {
	if len(a.On) > 0 || a.listed != nil || a.Attach != "" {
		return nil
	}
	all := a.hostsOf(model.Volume{})
	candidates := all
	if shared, _ := a.others.Hosts(); len(shared) > 0 {
		candidates = shared
	}
	if len(all) > 1 {
		a.survey = a.surveyDir(ctx, all)
		having := slices.Clone(a.survey.having)
		if path.IsAbs(a.dir) && len(having) == len(all) {
			a.Note(suggest.Textf("every host has %s, so jobs can run on any; if it is not shared storage, choose a host with --on", a.dir))
			return nil
		}
		if path.IsAbs(a.dir) && len(having) > 0 && len(a.survey.lacking) == 0 && len(having) <= model.MaxVolumeHosts {
			a.entry.Hosts = having // explainOmittedHosts reports the hosts that did not answer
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
		return refusal(suggest.Text("the cluster has no hosts").With(showHosts))
	case 1:
		a.entry.Hosts = candidates
		return nil
	}
	var rest suggest.Step
	if a.all {
		rest = a.Cluster.SlotStep("Add the others", volumestate.Slot{Checkout: a.File.Checkout, Profile: a.Profile}, "add")
	}
	steps := []suggest.Step{suggest.Sequence("For example", a.commandOn(candidates[:1])).And(rest)}
	if having := a.survey.having; len(having) > 1 {
		const label = "If the directory is shared storage, use all hosts that are known to have it"
		steps = append(steps, suggest.Sequence(label, a.commandOn(having)).And(rest))
	}
	return refusal(suggest.Text("choose a host for the volume: " + strings.Join(candidates, ", ")).With(steps...))
}

// checkEntry rejects an entry that no job could use, before anything is copied.
func (a *adder) checkEntry(ctx context.Context) error {
	if err := a.checkNotLeft(); err != nil {
		return err
	}
	if a.isManaged() && len(a.entry.Hosts) > 1 && a.entry.Mode != model.VolumeReadOnly {
		if a.listed != nil && a.listed.Mode == model.VolumeReadOnly {
			return refusal(suggest.Text("writable copies on several hosts would diverge").
				With(suggest.Sequence("Keep only one", a.commandWith(func(o *AddOptions) { o.On = a.entry.Hosts[:1] }))))
		}
		return refuse("writable copies on several hosts would diverge; choose one host with --on, add --ro, or use shared storage with --dir")
	}
	if err := volumeentry.Validate(slices.Concat(a.others, model.Volumes{a.entry.Volume})); err != nil {
		switch {
		case a.listed == nil && len(a.On) > 0:
			return a.lostHostError(ctx, refusal(suggest.Of(err)), a.On[0], a.commandWith(func(*AddOptions) {}))
		case a.listed == nil:
			return refusal(suggest.Of(err))
		// Warn only if the volume has a reachable host. err advises moving volumes, which is
		// impossible otherwise.
		case !a.isStranded(*a.listed):
			// This is not an error, because a project may move its volumes one at a time.
			a.Warn(suggest.Of(err).Within("jobs cannot start yet: ", ""))
		}
	}
	written := a.entry
	if a.declared {
		written.Volume = volumeentry.Declare(written.Volume)
	}
	return a.File.Check(written)
}

// checkNotLeft refuses a host that the volume has been moved away from. Jobs would be redirected to
// the new host, and would never use this copy.
func (a *adder) checkNotLeft() error {
	if a.recordsHosts() {
		return nil
	}
	copies, err := a.store.Copies(a.dir)
	if moved := copies.Follow(a.entry.Volume); !slices.Equal(moved.Hosts, a.entry.Hosts) {
		there := a.commandWith(func(o *AddOptions) { o.On, o.Attach = moved.Hosts, "" })
		return refusal(suggest.Textf("you have moved %q to %s", a.dir, strings.Join(moved.Hosts, ", ")).With(
			suggest.Sequence("Use it there", there),
			suggest.Sequence("Move it back", there, command("volume", "move", a.entry.Hosts[0], a.shown(a.entry.Path)))))
	}
	return err
}
