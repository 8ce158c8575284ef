package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// This file has the steps of TestVolumesBehaveLikeLocalDirectories that edit, sync and move data.

// localData returns the local data/ as randomTraining prints it.
func (r *volumeTrial) localData(k *checkout) (listing string) {
	files := r.firstLines(k.home, "data")
	for _, name := range slices.Sorted(maps.Keys(files)) {
		listing += name + " " + files[name] + "\n"
	}
	return listing
}

// editData writes or deletes a file. The labels stay, so that a sync never deletes everything.
func (r *volumeTrial) editData(k *checkout) {
	name := "data/" + pickOne(r.rand, dataNames)
	if name != "data/labels" && r.rand.IntN(4) == 0 {
		r.must(k, "rm -f "+name)
		return
	}
	r.must(k, fmt.Sprintf("mkdir -p %s; echo %s >%s", filepath.Dir(name), r.nextTag(k), name))
}

func (r *volumeTrial) renameData(k *checkout) {
	from, to := "data/"+pickOne(r.rand, dataNames[1:]), "data/"+pickOne(r.rand, dataNames[1:])
	if from != to {
		r.must(k, fmt.Sprintf("if test -e %s; then mkdir -p %s; mv %[1]s %[3]s; fi", from, filepath.Dir(to), to))
	}
}

// syncCommand retries with --force, which rc requires if a sync deletes most files. That happens
// easily, because the dataset has so few.
const syncCommand = "rc volume sync data --yes || rc volume sync data --yes --force"

func (r *volumeTrial) sync(k *checkout) {
	r.finishCommands(k)
	r.must(k, syncCommand)
	k.synced = []string{r.localData(k)}
}

func (r *volumeTrial) interruptSync(k *checkout) {
	r.editData(k)
	r.run(k, r.interrupted("rc volume sync data --yes --force", 200))
	k.synced = append(k.synced, r.localData(k))
	k.unfinished = append(k.unfinished, syncCommand)
}

func (r *volumeTrial) nextMove(k *checkout) string {
	r.finishCommands(k)
	k.host = map[string]string{"box": "far", "far": "box"}[k.host]
	return "rc volume move " + k.host + " --yes"
}

func (r *volumeTrial) move(k *checkout) { r.must(k, r.nextMove(k)) }

func (r *volumeTrial) interruptMove(k *checkout) {
	command := r.nextMove(k)
	r.run(k, r.interrupted(command, 1000))
	k.unfinished = []string{command}
}

// finishCommands repeats the interrupted commands, which must then succeed. There is one exception:
// rc refuses to repeat a move if a later, interrupted sync had begun to change the volume. That
// sync must then be completed first.
func (r *volumeTrial) finishCommands(k *checkout) {
	for _, command := range k.unfinished {
		_, stderr, ok := r.run(k, command)
		switch {
		case ok:
		case slices.Contains(k.unfinished, syncCommand) && strings.Contains(stderr, "no copy is current. Complete it: rc volume sync data"):
			r.must(k, syncCommand)
			r.must(k, command)
		default:
			r.t.Fatalf("step %d failed: %s$ %s\n%s", r.step, k.name, command, stderr)
		}
		if command == syncCommand {
			k.synced = []string{r.localData(k)}
		}
	}
	k.unfinished = nil
}
