package stored

import (
	"path/filepath"

	"rcd/fsm/command"
)

// checkpointDir is a directory in the volume "out" of volumeProject, which ann has fetched by name.
// From feature level 10 on, her fetch records mark it as one downloaded checkpoint.
const checkpointDir = "out/best"

// checkpointFiles are in checkpointDir. Only the fetch records show that the last one belongs to
// the checkpoint, because its own directory contains no weights.
var checkpointFiles = []string{"model.safetensors", "config.json", "tokenizer/vocab.txt"}

func (s *site) saveCheckpoint(dirs mounts, version string) {
	for _, name := range checkpointFiles {
		s.write(dirs.onHost(checkpointDir+"/"+name), version)
	}
}

func (s *site) expectCheckpoint(dir, version string) {
	s.t.Helper()
	for _, name := range checkpointFiles {
		s.expectFile(filepath.Join(dir, name), version)
	}
}

// leaveCheckpoint adds a downloaded checkpoint to the data that will be archived.
func (w *writer) leaveCheckpoint() {
	if !w.supports(command.LevelProblemTitles) { // these records shipped with that level
		return
	}
	w.saveCheckpoint(w.Volumes.Dirs, "epoch 1\n")
	w.inProject(volumeProject, w.bin.RC, "fetch", w.Volumes.Trained, checkpointDir)
	w.expectCheckpoint(volumeProject.path(checkpointDir), "epoch 1\n")
}

// useCheckpoint checks that an automatic fetch leaves the old version's download whole, and that a
// fetch by name moves all of it to the trash.
func (o *opened) useCheckpoint() {
	if o.oldLevel() < command.LevelProblemTitles {
		return
	}
	p, v := volumeProject, o.old.Volumes
	o.saveCheckpoint(v.Dirs, "epoch 20\n")
	o.inProject(p, o.bin.RC, "fetch", v.Trained)
	o.expectCheckpoint(p.path(checkpointDir), "epoch 1\n")

	o.inProject(p, o.bin.RC, "fetch", v.Trained, checkpointDir)
	o.expectCheckpoint(p.path(checkpointDir), "epoch 20\n")
	trashed, err := filepath.Glob(o.path(p.path(".rc/trash/*/" + checkpointDir)))
	if err != nil || len(trashed) != 1 {
		o.t.Fatalf("the trash contains the checkpoints %q, want one: %v", trashed, err)
	}
	dir, err := filepath.Rel(o.dir, trashed[0])
	must(o.t, err)
	o.expectCheckpoint(dir, "epoch 1\n")
}
