package volume

import (
	"context"
	"os"
	"path"
	"slices"
	"time"

	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// rc volume add never writes to an existing volume. This file tells the user what that leaves out.

func (a *adder) explainExisting(ctx context.Context, host string, status filecopy.VolumeStatus) {
	if a.isLocalDirectory(status) {
		a.Warn(suggest.Textf("the volume is %q itself, not a copy: deleting files there, including with git clean, deletes them for good", a.shown(a.entry.Path)))
	} else {
		a.Note(suggest.Textf("the directory already exists on %s, so nothing was copied", host))
	}
	if err := a.warnOfOmissions(ctx, host); err != nil && ctx.Err() == nil {
		a.Warn(suggest.Of(err).Within("cannot check whether the volume lacks any files: ", ""))
	}
}

// isLocalDirectory reports whether the host sees the local directory, on this machine or over NFS.
func (a *adder) isLocalDirectory(status filecopy.VolumeStatus) bool {
	local, err := os.Stat(a.local)
	if err != nil {
		return false
	}
	atHostPath, err := os.Stat(status.Path)
	return err == nil && os.SameFile(local, atHostPath) && local.ModTime().UnixNano() == status.Modified
}

// notIn returns the sorted files and links of wanted for which have lacks the same or a newer version.
func notIn(have, wanted filecopy.VolumeTree) (names []string) {
	for name, e := range wanted {
		got, found := have[name]
		if current := found && (sameVersion(got, e) || got.Modified > e.Modified); !current && !e.Mode.IsDir() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// sameVersion compares sizes and times, like rc cp. Windows stores times less precisely.
func sameVersion(a, b filecopy.VolumeEntry) bool {
	if !a.IsFile() || !b.IsFile() {
		return a.Mode.IsDir() == b.Mode.IsDir() && a.Target == b.Target
	}
	return a.Size == b.Size && time.Duration(a.Modified-b.Modified).Abs() < time.Microsecond
}

func (a *adder) warnOfOmissions(ctx context.Context, host string) error {
	seed, err := a.contents()
	if err != nil || len(seed.tree) == 0 {
		return err
	}
	there, err := a.readCopy(ctx, host, a.dir)
	if err != nil {
		return err
	}
	a.suggestOverwrite(ctx, seed, there.tree, host)
	names, newest := notIn(there.tree, seed.tree), there.newest()
	byJob := map[*jobResults][]string{}
	for _, name := range names {
		j := seed.results[name].job
		byJob[j] = append(byJob[j], name)
	}
	if local := byJob[nil]; len(local) > 0 && a.isManaged() {
		a.Warn(suggest.Textf("jobs will not see %s, missing or older in the volume, such as %q", textfmt.Count(len(local), "local file"), local[0]))
	} else if len(local) > 0 {
		a.Warn(suggest.Textf("jobs will not see %s, missing or older in the volume, such as %q",
			textfmt.Count(len(local), "local file"), local[0]).
			With(suggest.RC("Upload that one", "cp", a.shown(path.Join(a.entry.Path, local[0])), host+":"+path.Join(a.dir, local[0]))))
	}
	for _, s := range slices.Backward(seed.sources()) {
		names := byJob[s.job]
		isAhead := slices.ContainsFunc(names, func(name string) bool { return seed.tree[name].Modified >= newest })
		if !isAhead && len(names) > 0 { // copying them all could replace a later checkpoint
			a.Warn(suggest.Textf("the volume lacks older results of %s, such as %q", s.job.id, names[0]).
				With(suggest.RC("List them", "files", s.job.id)))
		} else if isAhead {
			a.Warn(suggest.Textf("the volume lacks results of %s, such as %q", s.job.id, names[0]).
				With(suggest.Sequence("To overwrite its files with them", a.copyCommand(s.job.copySource, host))))
		}
	}
	return nil
}

// canSync reports whether this is a managed data volume, which rc volume sync updates as a whole.
// In an output volume, it syncs only the paths that the user names.
func (a *adder) canSync() bool { return a.isManaged() && a.entry.Mode != model.VolumeOutputs }

// suggestOverwrite prints the command that uploads the local directory, if that would change anything.
func (a *adder) suggestOverwrite(ctx context.Context, seed *seed, there filecopy.VolumeTree, host string) {
	differs, newer := false, 0
	for name, local := range seed.tree {
		remote, found := there[name]
		if local.Mode.IsDir() || seed.results[name].job != nil {
			continue
		}
		if found && sameVersion(local, remote) {
			continue
		}
		differs = true
		if remote.Modified > local.Modified {
			newer++
		}
	}
	// Suggest a sync rather than rc cp, because a sync asks before it overwrites what jobs wrote,
	// and guards against mixing the files of two checkpoints.
	if differs && a.isManaged() {
		text, label := "your local files differ", "To update the volume"
		if newer > 0 && a.entry.Mode == model.VolumeOutputs {
			text, label = "the volume has "+textfmt.Count(newer, "newer file"), "To discard that work and use your older files"
		}
		a.Note(suggest.Text(text).With(suggest.Sequence(label, a.volumeCommand("sync", a.entry.Path))))
		return
	}
	if differs && !a.canCopyWhole(ctx, seed.local) {
		a.Note(suggest.Textf("your local files differ; copy the ones that you need by name with rc cp, because copying all of %q could upload credentials", seed.local.dir))
		return
	}
	upload := a.copyCommand(a.shown(a.entry.Path), host)
	if newer > 0 {
		a.Note(suggest.Textf("the volume has %s", textfmt.Count(newer, "newer file")).
			With(suggest.Sequence("To discard that work and use your older files", upload)))
	} else if differs {
		a.Note(suggest.Text("your local files differ").
			With(suggest.Sequence("To overwrite the volume's files with them", upload)))
	}
}
