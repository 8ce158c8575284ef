package e2e

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file has the steps and checks of TestVolumesBehaveLikeLocalDirectories that concern out/.

var (
	checkpointDirs = []string{"out", "out/final"}

	printedSync  = regexp.MustCompile(`rc volume sync(?: out[\w./-]*)+`)
	printedFetch = regexp.MustCompile(`rc fetch j-\d+(?: out[\w./-]*)+`)
	printedKept  = regexp.MustCompile(`kept your (\S+)( and \d+ more)?, which volume`)
)

// A savedModel is a checkpoint, described by the first lines of its large and its small file.
type savedModel struct{ weights, config string }

func weightsIn(dir string) string { return dir + "/model.pt" }
func configIn(dir string) string  { return dir + "/config.json" }

// modelIn returns a directory's checkpoint from a result of firstLines.
func modelIn(files map[string]string, dir string) savedModel {
	return savedModel{files[weightsIn(dir)], files[configIn(dir)]}
}

// A modelBackup is a copy of a checkpoint in a directory outside the project.
type modelBackup struct {
	savedModel
	dir string
}

// noteSaved records the checkpoints below root, which a job or the user has just written.
func (r *volumeTrial) noteSaved(root string) {
	files := r.firstLines(root, "out")
	for _, dir := range checkpointDirs {
		r.saved[modelIn(files, dir)] = true
	}
}

// checkLocalFiles requires that the user's own files are unchanged, and that no checkpoint is a
// mixture of two runs.
func (r *volumeTrial) checkLocalFiles(k *checkout) {
	got := r.firstLines(k.home, "out")
	for _, dir := range checkpointDirs {
		if m := modelIn(got, dir); m.weights != "" && !r.saved[m] {
			r.t.Fatalf("step %d: %s of %s is a mixture: %+v", r.step, dir, k.name, m)
		}
	}
	for name, want := range k.own {
		if got[name] != want {
			r.t.Fatalf("step %d: %s of %s contains %q, want %q", r.step, name, k.name, got[name], want)
		}
	}
}

// unseenOutputs returns the local files in out/ that a job would not see, because the volume lacks
// them or has different contents.
func (r *volumeTrial) unseenOutputs(k *checkout) map[string]string {
	local, volume := r.firstLines(k.home, "out"), r.firstLines(k.twin.home, "out")
	maps.DeleteFunc(local, func(name, line string) bool { return volume[name] == line })
	return local
}

// readWarnings records in k.told the local files that, according to rc's messages, differ from the
// volume.
func (r *volumeTrial) readWarnings(k *checkout, stderr string) {
	kept := printedKept.FindStringSubmatch(stderr)
	for name, line := range r.firstLines(k.home, "out") {
		if kept != nil && k.spared[name] == line && (kept[1] == name || kept[2] != "") {
			k.told[name] = line
		}
		command := printedFetch
		if _, isEdited := k.edited[name]; isEdited {
			command = printedSync
		}
		for _, printed := range command.FindAllString(stderr, -1) {
			if commandCovers(printed, name) {
				k.told[name] = line
			}
		}
	}
}

// commandCovers reports whether a command's arguments cover a file. An argument that names a
// checkpoint's weights also covers its configuration.
func commandCovers(command, name string) bool {
	dir := path.Dir(name)
	return slices.ContainsFunc(strings.Fields(command), func(arg string) bool {
		return arg == name || strings.HasPrefix(name, path.Clean(arg)+"/") || (arg == weightsIn(dir) && name == configIn(dir))
	})
}

// checkRefusedEdits requires that rc has refused this run or an earlier one for each replaced file
// that the job did not see.
func (r *volumeTrial) checkRefusedEdits(k *checkout, unseen, volume map[string]string) {
	for name, line := range unseen {
		if k.edited[name] && volume[name] != "" && k.told[name] != line {
			r.t.Fatalf("step %d: without a refusal, the job did not see %s's edit of %s", r.step, k.name, name)
		}
	}
}

// checkOutputs checks the local out/ after a fetch. It must match the twin's, except for weights
// and for local files that rc deliberately keeps. rc must have reported that the kept files differ
// from the volume.
func (r *volumeTrial) checkOutputs(k *checkout) {
	k.behind = false
	r.checkLocalFiles(k)
	local, volume := r.firstLines(k.home, "out"), r.firstLines(k.twin.home, "out")
	for name := range volume {
		if dir := path.Dir(name); name == weightsIn(dir) {
			k.listedWeights[dir] = true
		} else if local[name] == "" {
			r.t.Fatalf("step %d: %s lacks %s", r.step, k.name, name)
		}
	}
	for name, line := range r.unseenOutputs(k) {
		dir := path.Dir(name)
		isCheckpoint := local[weightsIn(dir)] != "" && (name == weightsIn(dir) || name == configIn(dir))
		isSpared := volume[name] == "" && k.spared[name] == line
		_, isEdited := k.edited[name]
		switch {
		case isEdited: // see checkRefusedEdits
		case !isCheckpoint && !isSpared && k.own[name] == "":
			r.t.Fatalf("step %d: %s of %s contains %q, want %q", r.step, name, k.name, line, volume[name])
		case k.told[name] != line:
			r.t.Fatalf("step %d: rc did not tell %s that %s contains %q here, but %q in the volume", r.step, k.name, name, line, volume[name])
		}
	}
}

// fetch fetches the last job, which may have run before a move. A first attempt is interrupted.
func (r *volumeTrial) fetch(k *checkout) {
	if k.lastJob == "" || !k.behind {
		r.trainDetached(k)
	}
	r.run(k, r.interrupted("rc fetch "+k.lastJob, 150))
	r.checkLocalFiles(k)
	r.finishCommands(k)
	r.must(k, "rc fetch "+k.lastJob)
	r.checkOutputs(k)
}

// writeNotes creates a file that exists only on the user's machine, among the fetched ones.
func (r *volumeTrial) writeNotes(k *checkout) {
	name := fmt.Sprint("out/", pickOne(r.rand, []string{"", "preds/"}), "notes-", r.step)
	k.own[name] = r.nextTag(k)
	r.must(k, fmt.Sprintf("mkdir -p %s; echo %s >%s", path.Dir(name), k.own[name], name))
	k.edited[name] = false
}

// prepareDownload trains until the volume has a checkpoint, and returns a command that downloads it.
func (r *volumeTrial) prepareDownload(k *checkout) (dir, command string) {
	dir = pickOne(r.rand, checkpointDirs)
	for k.lastJob == "" || modelIn(r.firstLines(k.twin.home, "out"), dir).weights == "" {
		r.train(k)
	}
	r.finishCommands(k)
	name := weightsIn(dir)
	if dir != "out" && r.rand.IntN(2) == 0 {
		name = dir
	}
	return dir, "rc fetch " + k.lastJob + " " + name
}

func (r *volumeTrial) download(k *checkout) {
	dir, command := r.prepareDownload(k)
	r.completeDownload(k, dir, command)
}

func (r *volumeTrial) interruptDownload(k *checkout) {
	dir, command := r.prepareDownload(k)
	old, next := modelIn(r.firstLines(k.home, "out"), dir), modelIn(r.firstLines(k.twin.home, "out"), dir)
	r.run(k, r.interrupted(command, 300))
	got := modelIn(r.firstLines(k.home, "out"), dir)
	if hasWeights := old.weights != "" || got.weights != ""; hasWeights && got != old && got != next {
		r.t.Fatalf("step %d: an interrupted download left %+v in %s, want %+v or %+v", r.step, got, dir, old, next)
	}
	r.completeDownload(k, dir, command)
}

// completeDownload downloads a checkpoint, which later jobs and fetches must not change. The user
// also keeps a copy of it.
func (r *volumeTrial) completeDownload(k *checkout, dir, command string) {
	old, m := modelIn(k.own, dir), modelIn(r.firstLines(k.twin.home, "out"), dir)
	r.must(k, command)
	k.protect(dir, m)
	if strings.HasSuffix(command, dir) {
		maps.Copy(k.spared, r.firstLines(k.twin.home, dir))
	}
	r.checkLocalFiles(k)
	trash := r.firstLines(k.home, ".rc/trash")
	for name, lines := range map[string][2]string{weightsIn(dir): {old.weights, m.weights}, configIn(dir): {old.config, m.config}} {
		was, is := lines[0], lines[1]
		isOldVersion := func(file string) bool { return strings.HasSuffix(file, "/"+name) && trash[file] == was }
		if was != "" && was != is && !slices.ContainsFunc(slices.Collect(maps.Keys(trash)), isOldVersion) {
			r.t.Fatalf("step %d: the trash of %s lacks the replaced %s (%s): %v", r.step, k.name, name, was, trash)
		}
	}
	backup := modelBackup{m, r.t.TempDir()}
	r.must(k, fmt.Sprint("cp -p --sparse=always ", weightsIn(dir), " ", configIn(dir), " ", backup.dir))
	r.backups = append(r.backups, backup)
}

// protect records that rc must leave a local checkpoint unchanged.
func (k *checkout) protect(dir string, m savedModel) {
	k.own[weightsIn(dir)] = m.weights
	k.own[configIn(dir)] = m.config
}

// deleteWeights deletes a checkpoint's downloaded weights. Fetches may then update the other files
// in that directory again.
func (r *volumeTrial) deleteWeights(k *checkout) {
	dir := pickOne(r.rand, checkpointDirs)
	r.must(k, "rm -f "+weightsIn(dir))
	delete(k.own, weightsIn(dir))
	delete(k.own, configIn(dir))
}

// restore copies a backup from any checkout into out/, and syncs it so that later jobs read it.
// Before the sync, it runs a job to trigger rc's refusal. That job may overwrite the volume's
// checkpoint once more.
func (r *volumeTrial) restore(k *checkout) {
	if len(r.backups) == 0 {
		r.download(k)
	}
	backup, dir := pickOne(r.rand, r.backups), pickOne(r.rand, checkpointDirs)
	before := r.firstLines(k.home, "out")
	r.must(k, fmt.Sprintf("mkdir -p %s; %s %s/* %[1]s", dir, pickOne(r.rand, []string{"cp", "cp -p"}), backup.dir))
	k.protect(dir, backup.savedModel)
	for _, name := range []string{weightsIn(dir), configIn(dir)} {
		if k.own[name] != before[name] {
			k.edited[name] = before[name] != ""
			delete(k.told, name)
		}
	}
	stderr := r.runJob(k, "rc run %s", pickOne(r.rand, []string{"sh train.sh", r.nextTraining(k)}))
	if !slices.ContainsFunc(printedSync.FindAllString(stderr, -1), func(command string) bool { return commandCovers(command, configIn(dir)) }) {
		// The backup is an addition, or equals the download or the volume's version.
		stderr = fmt.Sprint("rc volume sync ", weightsIn(dir), " ", configIn(dir))
	}
	r.pasteSync(k, stderr, dir)
	if got := modelIn(r.firstLines(k.twin.home, "out"), dir); got != backup.savedModel {
		r.t.Fatalf("step %d: rc's command put %+v into %s, want %+v", r.step, got, dir, backup.savedModel)
	}
	r.look(k)
}

// editConfig edits a checkpoint's small file, whether or not its weights are here.
func (r *volumeTrial) editConfig(k *checkout) {
	dir := pickOne(r.rand, checkpointDirs)
	name, line := configIn(dir), r.nextTag(k)
	replaces := r.firstLines(k.home, "out")[name] != ""
	r.must(k, fmt.Sprintf("mkdir -p %s; echo %s >%s", dir, line, name))
	r.noteSaved(k.home)
	if k.own[name] != "" {
		k.own[name] = line
	}
	k.edited[name] = replaces
	stderr := r.runJob(k, "rc run %s", "sh train.sh")
	if !printedSync.MatchString(stderr) { // the file is an addition
		stderr = "rc volume sync " + name
	}
	r.pasteSync(k, stderr, dir)
	r.noteSaved(k.twin.home)
	if got := r.firstLines(k.twin.home, "out")[name]; got != line {
		r.t.Fatalf("step %d: rc's command left %q in %s, want %q", r.step, got, name, line)
	}
	r.look(k)
}

// pasteSync runs the commands that rc has printed for the edits in dir, and applies them to the twin.
// A first attempt may be interrupted.
func (r *volumeTrial) pasteSync(k *checkout, stderr, dir string) {
	r.finishCommands(k)
	for _, command := range slices.Compact(printedSync.FindAllString(stderr, -1)) {
		if r.rand.IntN(2) == 0 {
			r.run(k, r.interrupted(command+" --yes", 500))
		}
		_, refusal, ok := r.run(k, command+" --yes")
		if !ok { // the volume has weights there that this checkout lacks
			if command = printedSync.FindString(refusal); command == "" {
				r.t.Fatalf("step %d: rc refused its own command for %s:\n%s", r.step, dir, refusal)
			}
			r.must(k, command+" --yes")
		}
		// If a job has changed an edited file too, rc has saved the job's version beside it. The user
		// discards that copy only now, so the next job would find it if the sync had uploaded it.
		r.must(k, "find out -name '*.volume.*' -delete")
		for _, name := range strings.Fields(strings.TrimPrefix(command, "rc volume sync")) {
			r.syncTwin(k, name)
		}
	}
}

// syncTwin makes a path in the twin match the local one.
func (r *volumeTrial) syncTwin(k *checkout, name string) {
	local := r.firstLines(k.home, name)
	for file := range r.firstLines(k.twin.home, name) {
		if file == weightsIn(path.Dir(file)) && local[file] == "" {
			r.t.Fatalf("step %d: rc agreed to delete the only copy of %s", r.step, file)
		}
	}
	k.twin.must(fmt.Sprintf("rm -rf %s; mkdir -p %s; cp -r %s/%[1]s %[1]s", name, path.Dir(name), k.home))
	for file, line := range local {
		k.spared[file] = line
		delete(k.edited, file)
		delete(k.told, file)
	}
}
