package fetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/internal/files/bundle/resultfs"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file updates the local copies of output volumes. Each volume is a separate transfer, which
// handles conflicts file by file, like --fetch without --mirror. A volume's transfer never touches
// the project's mirror.Record, and does not notify the host of the download (see sendReceipts).
//
// In the volume_*.go files, a path is "named" or "fetched by name" if the user passed it to rc
// fetch. Other files are downloaded automatically only if they are small.

// runWithVolumes fetches the job's results, and then its output volumes.
func (f *Fetcher) runWithVolumes(ctx context.Context) (report *Report, err error) {
	s, err := f.selection()
	if err != nil {
		return nil, err
	}
	if len(s.scanned) > 0 {
		results := *f
		results.Paths = s.results
		report, err = results.runResults(ctx)
		// Stop only for errors that would also affect the volumes. An evicted job directory, for
		// example, does not.
		hopeless := ctx.Err() != nil || files.IsNotStarted(err) || errors.Is(err, client.ErrUnreachable) || errors.As(err, new(*failure.Usage))
		if hopeless || f.Saved || !f.job.Volumes.HasOutputs() {
			return report, err
		}
	}
	if report == nil {
		report = &Report{Fetched: failure.Fetched{Written: []string{}}, ID: f.id, here: f.Here}
	}
	report.none = f.id + " has no files to fetch"
	return report, cmp.Or(f.fetchVolumes(ctx, s, report), err)
}

// fetchVolumes fetches the selected parts of all output volumes, and adds them to a report.
func (f *Fetcher) fetchVolumes(ctx context.Context, s selection, report *Report) (failed error) {
	ranks, ended, err := f.startedRanks(ctx)
	if err != nil {
		return err
	}
	report.ended = ended
	open := f.openDestination
	if f.origin.Dir != "" { // even an array's volumes go into the project
		open = func() (*os.Root, error) { return os.OpenRoot(f.origin.Dir) }
		f.markCheckout(ctx)
	}
	root, err := open()
	if err != nil {
		return f.cannotWrite(f.Here, err)
	}
	defer func() { _ = root.Close() }()
	found := map[string]bool{}
	var trash, displaced string // all volumes share these directories; see makeBin
	for _, v := range f.job.Volumes {
		scope, err := s.scopeOf(ctx, v, ranks, f.locateVolume)
		failed = cmp.Or(failed, err)
		if err != nil || len(scope.requests) == 0 {
			continue
		}
		// The checkout may have switched this volume to another directory since the job ran. Do not
		// fetch automatically from the old directory, because its files would replace newer local
		// ones.
		hasMoved, err := f.cluster.VolumeMoved(ctx, f.job, scope.Volume)
		if err != nil {
			failed = cmp.Or(failed, fmt.Errorf("volume %q is not fetched: %w", v.Path, err))
			continue
		}
		if hasMoved {
			moved := fmt.Sprintf("%s used %s, which is no longer this project's volume %q", f.id, scope.Location(), v.Path)
			if len(scope.named) == 0 {
				report.Warnings = append(report.Warnings,
					suggest.Text(moved+", so it is not fetched; fetch a newer job, or name a path to read that directory"))
				continue
			}
			report.Warnings = append(report.Warnings,
				suggest.Text(moved+", so the files may be outdated; for current files, fetch a newer job"))
		}
		_, _, err = client.ResumeCopy(ctx, client.CopyOptions{}, func() (string, filecopy.Result, error) {
			t := f.newVolumeTransfer(ctx, root, scope, report.Bytes)
			t.ended, t.finishedAt = ended, lastFinish(ranks)
			t.report.Trash, t.report.DisplacedTo = trash, displaced
			err := t.run(ctx)
			trash, displaced = t.report.Trash, t.report.DisplacedTo
			maps.Copy(found, t.found)
			report.include(t.report)
			return "", filecopy.Result{}, err
		})
		failed = cmp.Or(failed, err)
	}
	for _, name := range s.named {
		if v, _ := f.job.Volumes.At(name); failed == nil && !found[name] && name != v.Path {
			return &absentError{files.NotInVolume(f.id, v, name)}
		}
	}
	return failed
}

// volumeTransfer is the transfer of one volume.
type volumeTransfer struct {
	*transfer
	volume volumeScope
	found  map[string]bool // the entries of selection.named that exist

	listedAt time.Time         // when the listing began, on the local clock
	inodes   map[string]uint64 // the inode number of the volume's directory, by host
	complete bool              // every requested path was listed on every host

	listed listing
	saved  downloads
	// namedWeights contains the directories of the weights files that the user named directly,
	// rather than through a directory.
	namedWeights map[string]bool
	neighbors    map[string]bool // the files that are fetched along with those weights

	omitted        []*result // changed files that were skipped because the user did not name them
	unverified     []string  // backups that were fetched while the job could still write them
	incompleteDirs []string  // checkpoints that stay unchanged, because some files did not arrive
}

// newVolumeTransfer prepares the transfer of one volume. written is the number of bytes fetched so
// far, which count against f.Limit.
func (f *Fetcher) newVolumeTransfer(ctx context.Context, root *os.Root, scope volumeScope, written int64) *volumeTransfer {
	plain := *f
	plain.origin.Mirror, plain.Force, plain.Backup = false, f.forcesVolumes, false
	if f.Limit > 0 {
		plain.Limit = max(f.Limit-written, 1) // 0 would be unlimited
	}
	t := &transfer{Fetcher: &plain, fromVolume: true, report: &Report{ID: f.id, here: f.Here}}
	t.report.Directory = root.Name()
	t.to = newDestination(ctx, root, f.ledger, f.mountPoints()...)
	t.to.Submit = f.submitID()
	t.to.sent = func() *resultfs.Results { return nil }
	v := &volumeTransfer{transfer: t, volume: scope, found: map[string]bool{}, neighbors: map[string]bool{}, listedAt: time.Now()}
	t.isNamed, t.sourceOf = v.isRequested, v.newSource
	return v
}

func (t *volumeTransfer) run(ctx context.Context) error {
	local := t.to.Absolute(t.volume.Path)
	before, _ := os.Stat(local)
	silence := t.watchSilence(slices.Sorted(maps.Keys(t.volume.requests)))
	v, widened := t.open(ctx)
	defer v.Close()
	silence.Stop()
	t.inodes, t.complete = v.Inodes, v.Err == nil && v.Unread == 0 && !v.NotAdded
	for _, f := range v.Files {
		for _, name := range t.volume.namesFor(f.Path) {
			t.found[name] = true
		}
	}
	if after, _ := os.Stat(local); v.IsLocal(before) || v.IsLocal(after) {
		t.tell("volume %q is your local directory, so its files are already here", v.Path)
		return v.Err
	}
	if v.NotAdded {
		t.warn(suggest.Textf("output volume %q is not fetched, because you have not added it", v.Path).
			With(t.addStep("If "+v.Location()+" is yours, run", v.Volume)))
	} else if v.Err == nil {
		t.tell("showing the current contents of volume %q, which other jobs may have changed", v.Path)
	}
	if errors.Is(v.Err, filecopy.ErrNotFound) && len(t.volume.named) == 0 {
		// The job's own failure already reports a missing volume.
		t.tell("%v", v.Err)
		v.Err = nil
	}
	t.copy = func(ctx context.Context, wanted []*result) { t.pullFrom(ctx, v, wanted) }
	err := t.update(ctx, v.Files)
	if err == nil && t.report.Missing+v.Unread > 0 {
		t.report.Warnings = append(t.report.Warnings, suggest.Texts(t.notes)...)
		// Another job may be deleting its old checkpoints, so missing files are an error only if
		// the user requested specific paths. Unreadable entries are not an error if open has
		// widened the listing to whole directories, which include files that the user did not
		// request.
		if len(t.volume.named) > 0 && (t.report.Missing > 0 || !widened) {
			err = &failure.State{Exit: failure.ExitFailed, Code: "incomplete", Text: fmt.Sprintf("some files in volume %q could not be fetched", v.Path)}
		}
	}
	return cmp.Or(err, v.Err)
}

// open lists the requested paths in the volume. If the user has named a weights file, open also
// lists that file's directory to find the rest of the checkpoint, and sets widened.
func (t *volumeTransfer) open(ctx context.Context) (v *files.Volume, widened bool) {
	o := client.CopyOptions{Submitter: t.Submitter, Options: filecopy.Options{Note: t.note}}
	dirs := map[string]bool{}
	for name := range t.volume.named {
		if checkpoint.HasModelExtension(name) && name != t.volume.Path {
			dirs[path.Dir(name)] = true
		}
	}
	v = files.OpenVolume(ctx, t.owner, t.volume.Volume, t.volume.requestsWith(dirs), o)
	// Weights with an unknown extension are recognized by their size, which only the listing shows.
	// If there are any, list again with their directories.
	expected := len(dirs)
	maps.Copy(dirs, t.volume.findNamedWeights(indexOf(v.Files)))
	if len(dirs) > expected {
		v.Close()
		v = files.OpenVolume(ctx, t.owner, t.volume.Volume, t.volume.requestsWith(dirs), o)
	}
	return v, len(dirs) > 0
}

// update brings the local copy up to date with a listing of the volume.
func (t *volumeTransfer) update(ctx context.Context, listed []files.File) error {
	// With a file or symlink at or above the mount point, the planner would save the whole volume
	// under an alternative name, and the next submission would upload it.
	if obstacle := t.to.ObstacleTo(t.volume.Path); obstacle != "" {
		if len(listed) == 0 {
			return nil
		}
		message := suggest.Textf("output volume %q is not fetched, because your %s is a link or a file; make it a directory",
			t.volume.Path, t.report.shown(obstacle)).
			With(suggest.Template("Copy the volume elsewhere", "cp", job.CopyArgument(t.job, t.volume.Path), "NEW_DIR"))
		if len(t.volume.named) > 0 {
			return message.Err()
		}
		t.warn(message)
		return nil
	}
	t.ledger.Reload()
	if t.to.Exists(ledger.InstallDir) { // clean up after a crash, even if nothing needs downloading
		unlock, err := t.journal().Lock(ctx)
		if err != nil {
			return err
		}
		unlock()
	}
	expireTrash(t.to.root, time.Now())
	t.rememberWeights(listed)
	deleted := t.outputDir().DeletedWeights()
	t.listed = indexOf(listed)
	t.namedWeights = t.volume.findNamedWeights(t.listed)
	t.findDownloads()
	listed = t.addNeighbors(listed)
	t.selectChanged(listed)
	leftovers := t.findLeftovers(listed)
	t.ledger.Save() // show concurrent fetches which files are protected; see isBackup
	err := t.deliver(ctx, leftovers.candidates)
	if err == nil {
		t.noteKept(leftovers.gone)
	}
	t.noteBackups()
	t.warnOfMixtures()
	t.rememberRuns(listed, deleted)
	t.forgetRemovedWeights(listed)
	t.ledger.Save()
	if t.report.Trash != "" {
		t.report.TrashBytes = trashSize(t.to.root)
	}
	return err
}

// deliver downloads t.results and moves them into place. It also removes the obsolete local files
// among leftovers.
func (t *volumeTransfer) deliver(ctx context.Context, leftovers []fetchplan.Leftover) error {
	if len(t.results)+len(leftovers) == 0 {
		return nil
	}
	name := staging.VolumeMark
	if slices.ContainsFunc(t.results, func(r *result) bool { return r.Bytes > smallFile && !r.follows }) {
		name = staging.LargeStage
	}
	var err error
	if t.stage, err = staging.Open(ctx, t.to.root, name, t.noteWaiting); err != nil {
		return t.cannotWrite(t.to.root.Name(), err)
	}
	defer func() {
		t.ledger.Save()
		t.stage.Close(t.failed != nil || ctx.Err() != nil || name == staging.LargeStage)
	}()
	t.ledger.Reload() // another fetch may have held the stage
	t.fillStage(ctx, t.choose())
	t.dropKnownVersions()
	t.dropRewritten()
	defer t.count()
	unlock, err := t.journal().Lock(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), t.failed, err)
	}
	defer unlock()
	t.findDownloads()
	t.dropNewlyHeld()
	t.dropIncomplete()
	if err := cmp.Or(context.Cause(ctx), t.prepareInput(ctx)); err != nil {
		return err
	}
	if !t.input.Job.Interrupted { // the old files stay until the new ones have arrived
		t.input.Leftovers = t.recheck(leftovers)
	}
	if err := t.install(t.planAroundOwnWeights()); err != nil {
		t.failed = t.cannotWrite(t.to.Absolute(t.volume.Path), err)
	}
	t.ledger.Save() // before unlocking, so that the next fetch sees the new checkpoints
	for _, name := range t.replaced {
		t.pruneTrash(name)
	}
	slices.Sort(t.report.Deleted)
	return t.failed
}

func (t *volumeTransfer) noteWaiting() { t.Note("waiting for another fetch from a volume") }

func (t *volumeTransfer) pullFrom(ctx context.Context, v *files.Volume, wanted []*result) {
	t.expect(wanted)
	list := t.prepareDownloads(ctx, wanted)[staging.VolumeMark]
	err := t.download(list, func(o filecopy.Options) error {
		return v.Pull(ctx, list, t.to.Absolute(t.stage.Of(staging.VolumeMark, v.Path)), o)
	})
	t.failed = t.cannotWrite(t.to.root.Name(), err)
	t.report.Sent = t.progress.Sent
}

func (t *volumeTransfer) warn(message suggest.Message) {
	t.report.Warnings = append(t.report.Warnings, message)
}

// tell adds a note only for an explicit rc fetch. After every automatic fetch, the note would be
// noise.
func (t *volumeTransfer) tell(format string, args ...any) {
	if t.Limit == 0 {
		t.report.volumeNotes = append(t.report.volumeNotes, suggest.Textf(format, args...))
	}
}

// pathArgument returns a project path as an argument that works from the user's directory.
func (t *volumeTransfer) pathArgument(name string) string {
	if t.origin.Dir != "" {
		name = t.report.relative(name)
	}
	if name[0] == '-' {
		name = "./" + name
	}
	return name
}

// addStep returns the rc volume add command that registers an existing volume. It omits a
// directory that came from the project's defaults, because passing --dir declares that the user
// trusts the directory.
func (t *volumeTransfer) addStep(label string, v model.Volume) suggest.Step {
	args := []string{"volume", "add", t.pathArgument(v.Path), "--outputs"}
	if len(v.Hosts) > 0 {
		args = append(args, "--on", strings.Join(v.Hosts, ","))
	}
	if job.AddedBySubmission(t.job, v.Path) && !strings.HasPrefix(v.Dir, volumedir.Parent+"/") {
		args = append(args, "--dir", v.Dir)
	}
	return suggest.RC(label, args...)
}
