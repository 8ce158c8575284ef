package volume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/filecopy"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/filename"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file runs rc volume sync for paths in an output volume, typically to restore a checkpoint.
// It overwrites what jobs wrote, so it asks for confirmation before any change. As with a data
// volume, the host keeps jobs from starting until the sync is complete.

// maxNamedFiles is the maximum number of files to list in a suggested command, which should stay
// short.
const maxNamedFiles = 8

// outputSyncer syncs selected paths in one output volume. The file names in its paths, only and
// files fields are relative to the volume's root.
type outputSyncer struct {
	*syncer
	paths []string
	only  *filecopy.SyncPaths
	files filecopy.VolumeTree // all local files that may be uploaded
}

// findOutputPath finds the output volume that contains a path that the user typed. It returns the
// volume's index in s.File.Entries, or -1 if there is none, and the path relative to that volume.
func (s *Session) findOutputPath(typed string) (entry int, below string) {
	local := s.localPath(volumeentry.MountPoint(s.File.Root, s.File.Here, typed))
	for i, e := range s.File.Entries {
		below, inside := localpath.Below(s.localPath(e.Path), local)
		if inside && e.Mode == model.VolumeOutputs && typed != "" {
			return i, below
		}
	}
	return -1, ""
}

func (s *Session) isOutputPath(typed string) bool {
	entry, _ := s.findOutputPath(typed)
	return entry >= 0
}

// syncOutputs is Sync for paths in an output volume.
func (s *Session) syncOutputs(ctx context.Context, o SyncOptions) (summary string, synced []failure.SyncedCopy, err error) {
	if o.Dereference {
		return "", nil, refuse("--dereference applies only to data volumes")
	}
	y := &outputSyncer{syncer: &syncer{Session: s, SyncOptions: o}}
	if err := y.locatePaths(ctx); err != nil {
		return "", nil, err
	}
	if o.IgnoreChanges {
		return "rc no longer checks for local changes in " + s.shown(y.volume.Path), nil, s.ignoreChanges(ctx, []located{y.volume})
	}
	for _, step := range []func(context.Context) error{s.loadHosts, y.listLocal, y.planPaths, y.confirmPaths} {
		if err := step(ctx); err != nil {
			return "", nil, err
		}
	}
	synced, err = y.applyPaths(ctx)
	return "up to date: " + strings.Join(y.typed(y.paths), ", "), synced, err
}

func (y *outputSyncer) locatePaths(ctx context.Context) (err error) {
	first, _ := y.findOutputPath(y.Paths[0])
	for _, typed := range y.Paths {
		entry, below := y.findOutputPath(typed)
		if entry != first {
			return &failure.Usage{Text: fmt.Sprintf("%q and %q are not in the same output volume; sync them with separate commands", y.Paths[0], typed)}
		}
		y.paths = append(y.paths, below)
	}
	if y.volume, err = y.locateEntry(ctx, y.File.Entries[first]); err != nil {
		return err
	}
	if !y.volume.isPlaced() {
		return y.notAddedError(ctx, y.volume)
	}
	if !volumedir.IsManaged(y.volume.Dir) {
		return y.checkSyncable(y.volume)
	}
	return nil
}

// typed converts paths relative to the volume into the paths that the user would type in the
// current directory.
func (y *outputSyncer) typed(names []string) (words []string) {
	for _, name := range names {
		words = append(words, y.shown(path.Join(y.volume.Path, name)))
	}
	return words
}

// commandFor returns the command line "rc volume VERB" for names, which are paths relative to the
// volume.
func (y *outputSyncer) commandFor(verb string, names []string, flags ...string) []string {
	if y.Profile != "" {
		flags = append(flags, "--profile", y.Profile)
	}
	return command(slices.Concat([]string{"volume", verb}, y.typed(names), flags)...)
}

func (y *outputSyncer) listLocal(ctx context.Context) (err error) {
	if y.local, err = y.listUpload(ctx, y.volume.Path); err != nil {
		return err
	}
	y.files = y.local.files
	for _, name := range ledger.ConflictCopies(y.localPath(y.volume.Path), y.files) {
		delete(y.files, name)
	}
	maps.DeleteFunc(y.files, func(name string, _ filecopy.VolumeEntry) bool { return filename.IsDesktopMetadata(name) })
	y.source = &filecopy.VolumeSource{Dir: y.local.dir}
	if y.source.ID, err = y.sourceID(ctx, y.volume.Path); err != nil {
		return err
	}
	return y.confirmUpload(ctx, y.volume.Path, y.local, true)
}

// selectPaths limits the sync to y.paths. It sets y.only, and fills y.source.Tree with the local
// files under those paths and their parent directories.
func (y *outputSyncer) selectPaths() {
	y.only, y.source.Tree = &filecopy.SyncPaths{}, filecopy.VolumeTree{}
	for _, name := range y.paths {
		y.only.Paths = append(y.only.Paths, []byte(name))
	}
	for _, name := range y.local.skipped {
		y.only.Keep = append(y.only.Keep, []byte(name))
	}
	for name := range y.files {
		for selected := y.only.Covers(name); selected && name != "."; name = path.Dir(name) {
			y.source.Tree[name] = y.files[name]
		}
	}
}

// planPaths asks each host what would change, and refuses to continue if the sync could destroy
// model weights or mix two checkpoints (see checkLargeFiles).
func (y *outputSyncer) planPaths(ctx context.Context) error {
	y.selectPaths()
	for _, host := range y.hostsOf(y.volume.Volume) {
		plan, _, err := y.syncPathsOn(ctx, host, nil)
		if err != nil {
			return err
		}
		var unfinished []string
		for _, name := range plan.Unfinished {
			unfinished = append(unfinished, string(name))
		}
		// When an interrupted sync blocks a job, the job's error suggests syncing the whole volume,
		// because it does not know which paths were being synced. So if the user names the whole
		// volume, sync only the unfinished paths.
		if len(unfinished) > 0 && slices.Equal(y.paths, []string{"."}) && !slices.Equal(y.paths, unfinished) {
			y.Note(suggest.Text("finishing the interrupted sync of " + strings.Join(y.typed(unfinished), ", ")))
			y.paths, y.plans = unfinished, nil
			return y.planPaths(ctx)
		}
		named := filecopy.SyncPaths{Paths: y.only.Paths}
		if slices.ContainsFunc(unfinished, func(name string) bool { return !named.Covers(name) }) {
			return refusal(suggest.Textf("an earlier sync was interrupted, so jobs cannot use volume %q", y.shown(y.volume.Path)).
				With(suggest.Sequence("Finish it first", y.commandFor("sync", unfinished))))
		}
		if err := y.checkPathsExist(unfinished); err != nil {
			return err
		}
		// This listing can become outdated before the sync runs. That is safe, because the host
		// rejects the approved plan if it would overwrite or delete more files, or newer ones, than
		// planned.
		there, err := y.readCopy(ctx, host, y.volume.Dir)
		if err != nil {
			return err
		}
		if err := y.checkLargeFiles(there, plan.Interrupted); err != nil {
			return err
		}
		y.warnOfMixtures(there)
		y.plans = append(y.plans, hostPlan{host: host, SyncPlan: plan})
	}
	if len(y.plans) == 0 {
		return refusal(suggest.Text("the cluster has no hosts").With(showHosts))
	}
	return nil
}

// checkPathsExist refuses a path that is missing locally or excluded from uploads, unless an
// interrupted sync left that path unfinished and cannot be completed without it.
func (y *outputSyncer) checkPathsExist(unfinished []string) error {
	for _, name := range y.paths {
		_, exists := y.files[name]
		if exists || (name == "." && y.local.dir != "") || slices.Contains(unfinished, name) {
			continue
		}
		if y.hasLocalDir(path.Join(y.volume.Path, name)) {
			shown := y.typed([]string{name})[0]
			return refuse("rc does not upload %q, because it is a credential, desktop metadata, a copy of the volume's version, or behind a symbolic link", shown)
		}
		return failure.NotFound(fmt.Sprintf("%q does not exist on this machine", y.typed([]string{name})[0]),
			suggest.Sequence("Delete it on the host", y.commandFor("clear", []string{name})))
	}
	return nil
}

// differs reports whether the host lacks the local version of a file. It ignores time differences
// below a microsecond, because Windows stores times less precisely.
func differs(local, there filecopy.VolumeEntry) bool {
	if local.Target != "" {
		return local.Target != there.Target
	}
	return local.Size != there.Size || time.Duration(local.Modified-there.Modified).Abs() >= time.Microsecond
}

// checkLargeFiles refuses if the paths contain weights or large files that exist only on the host.
// Deleting them could destroy their only copy, and keeping them would mix two checkpoints.
func (y *outputSyncer) checkLargeFiles(there hostCopy, interrupted bool) error {
	var lacking, changed []string
	for _, name := range slices.Sorted(maps.Keys(there.tree)) {
		e := there.tree[name]
		isLarge := e.Size > checkpoint.SmallFile || checkpoint.IsWeights(name, e.Size)
		if local, exists := y.files[name]; e.IsFile() && isLarge && y.only.Covers(name) && (!exists || !local.IsFile()) {
			lacking = append(lacking, name)
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(y.source.Tree)) {
		if e := y.source.Tree[name]; !e.Mode.IsDir() && differs(e, there.tree[name]) {
			changed = append(changed, name)
		}
	}
	text := fmt.Sprintf("%s has weights or large files that are not on this machine: %s; nothing was changed",
		there.host, y.describeNames(lacking))
	var steps []suggest.Step
	switch {
	case len(changed) == 0 || interrupted:
	case len(changed) <= maxNamedFiles:
		steps = append(steps, suggest.Sequence("Keep them, and upload single files",
			y.commandFor("sync", changed)))
	default:
		steps = append(steps, suggest.Sequence("Keep them, and upload single files, for example",
			y.commandFor("sync", changed[:1])))
	}
	if len(lacking) > maxNamedFiles {
		lacking = y.paths
	}
	return refusal(suggest.Text(text).With(steps...).
		With(suggest.Sequence("Delete them permanently, and then sync again", y.commandFor("clear", lacking))))
}

func (y *outputSyncer) describeNames(names []string) string {
	return y.describe(filecopy.SyncFiles{Count: len(names), Example: []byte(names[0])})
}

// warnOfMixtures warns if the sync replaces only part of a directory that has weights, while the
// host's other files there may come from another run.
func (y *outputSyncer) warnOfMixtures(there hostCopy) {
	changes, hasWeights := map[string]bool{}, map[string]bool{}
	for name, e := range y.source.Tree {
		if e.IsFile() && !checkpoint.IsReport(name) && differs(e, there.tree[name]) {
			changes[path.Dir(name)] = true
			hasWeights[path.Dir(name)] = hasWeights[path.Dir(name)] || checkpoint.IsWeights(name, e.Size)
		}
	}
	var staying []string
	for name, e := range there.tree {
		if !e.IsFile() || !changes[path.Dir(name)] || checkpoint.IsReport(name) {
			continue
		}
		hasWeights[path.Dir(name)] = hasWeights[path.Dir(name)] || checkpoint.IsWeights(name, e.Size)
		_, isUploaded := y.source.Tree[name]
		isDeleted := y.only.Covers(name) && !y.NoDelete
		if !isUploaded && !isDeleted && differs(e, y.files[name]) {
			staying = append(staying, name)
		}
	}
	staying = slices.DeleteFunc(staying, func(name string) bool { return !hasWeights[path.Dir(name)] })
	if len(staying) > 0 {
		slices.Sort(staying)
		y.Warn(suggest.Textf("%s keeps its own version of %s beside the uploaded files, so jobs can read a mix of two checkpoints", there.host, y.describeNames(staying)))
	}
}

// confirmPaths shows the plans, and asks for confirmation if they change anything.
func (y *outputSyncer) confirmPaths(ctx context.Context) error {
	var hosts []string
	var replaced, deleted filecopy.SyncFiles
	for _, p := range y.plans {
		y.show(p)
		if p.Changes() > 0 {
			hosts = append(hosts, p.host)
			replaced = slices.MaxFunc([]filecopy.SyncFiles{replaced, p.Replaced}, fewerFiles)
			deleted = slices.MaxFunc([]filecopy.SyncFiles{deleted, p.Deleted}, fewerFiles)
		}
	}
	if len(hosts) == 0 {
		return context.Cause(ctx)
	}
	if slices.ContainsFunc(y.local.skipped, (&filecopy.SyncPaths{Paths: y.only.Paths}).Covers) {
		for _, warning := range y.local.warnings {
			y.Warn(suggest.Text(warning))
		}
	}
	action := fmt.Sprintf("sync %s on %s", strings.Join(y.typed(y.paths), ", "), strings.Join(hosts, ","))
	if replaced.Count > 0 {
		action += ", and permanently overwrite " + y.describe(replaced)
	}
	if deleted.Count > 0 {
		action += ", and permanently delete " + y.describe(deleted)
	}
	before, err := y.checkJobs(ctx, hosts)
	if err != nil {
		return err
	}
	effects := y.warnOfJobs(before, hosts)
	if err := y.Confirm(strings.Join(slices.Insert(effects, 0, action), ", and ")); err != nil {
		return err
	}
	after, err := y.checkJobs(ctx, hosts) // a job may have started during the prompt
	if y.nameUses(after.inState(wire.UseRunning)) != y.nameUses(before.inState(wire.UseRunning)) {
		y.warnOfJobs(after, hosts)
	}
	return err
}

func fewerFiles(a, b filecopy.SyncFiles) int { return a.Count - b.Count }

// checkJobs returns the jobs and services that use the volume. It requires --force if a job is
// running, because that job could read or write a mix of two checkpoints.
func (y *outputSyncer) checkJobs(ctx context.Context, hosts []string) (uses, error) {
	all, err := y.usesOf(ctx, y.volume.Volume)
	running := y.affected(all, hosts).inState(wire.UseRunning)
	if err != nil || len(running) == 0 || y.Force {
		return all, err
	}
	flags := []string{"--force"}
	if y.NoDelete {
		flags = append(flags, "--no-delete")
	}
	return nil, refusal(suggest.Textf("running jobs could overwrite your files in %q, or read a mix of old and new ones: %s; nothing was changed. Wait for them, or stop them",
		y.shown(y.volume.Path), y.nameUses(running)).
		With(suggest.Sequence("Sync anyway", y.commandFor("sync", y.paths, flags...))))
}

// syncPathsOn carries out an approved plan on a host. If approved is nil, it changes nothing and
// returns the host's plan.
func (y *outputSyncer) syncPathsOn(ctx context.Context, host string, approved *filecopy.SyncPlan) (plan filecopy.SyncPlan, sent int64, _ error) {
	how := filecopy.SyncOptions{Only: y.only, NoDelete: y.NoDelete, Approved: approved}
	plan, sent, err := y.transfer(ctx, host, how)
	if errors.Is(err, filecopy.ErrNotFound) {
		err = refusal(suggest.Textf("volume %q does not exist on %s", y.shown(y.volume.Path), host).
			With(suggest.Sequence("Create it", y.volumeCommand("add", y.volume.Path))))
	}
	return plan, sent, err
}

// applyPaths carries out the plans, and then records that both sides have the same files.
func (y *outputSyncer) applyPaths(ctx context.Context) (synced []failure.SyncedCopy, _ error) {
	commit := ledger.PrepareSync(ctx, y.localPath(y.volume.Path), y.volume.Dir, y.paths, y.source.Tree)
	for _, p := range y.plans {
		_, sent, err := y.syncPathsOn(ctx, p.host, &p.SyncPlan)
		if err != nil {
			if sent > 0 {
				y.Warn(suggest.Textf("jobs cannot use volume %q until this sync is complete", y.shown(y.volume.Path)))
			}
			return synced, err
		}
		synced = append(synced, failure.SyncedCopy{Path: y.volume.Path, Host: p.host, Added: p.Added.Count, Replaced: p.Replaced.Count, Deleted: p.Deleted.Count, SentBytes: sent})
	}
	commit()
	store, err := y.state(ctx)
	if err != nil {
		return synced, err
	}
	return synced, store.SetIgnoresChanges(ctx, y.volume.Dir, y.source.ID, false)
}
