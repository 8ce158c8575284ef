package e2e

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/testing/seed"
)

var volumeSteps = flag.Int("e2e.volume-steps", 70, "the number of random steps that compare volumes with local directories")

// randomTraining prints the files that it finds, and then changes out/. Its arguments are a tag for
// what it writes, how it ends, a file to write and a file to delete.
const randomTraining = `show() { find $1 -type f | sort | while read -r f; do echo "$f $(head -n 1 $f | head -c 40)"; done; }
show data/; echo ==; show out/; echo ==
rm -f out/$4
mkdir -p $(dirname out/$3); echo $1 >out/$3
: >out/model.pt
if [ $2 = crash ]; then exit 9; fi
echo $1 >out/model.pt; truncate -s 11M out/model.pt
`

var (
	dataNames   = []string{"labels", "train/a", "train/b", "val/a", "val/b", "train/deep/c"}
	outputNames = []string{"loss", "metrics", "preds/1", "preds/2", "preds/3"}
)

// A checkout is a project directory with the volumes data and out. Every job also runs in its twin,
// a plain directory that defines what the job should see and write.
type checkout struct {
	colleague
	name string
	twin colleague
	host string // of the last move that was begun

	// synced are the versions of data/ that a job may see after a warning. An interrupted sync
	// leaves a choice between the old and the new version.
	synced []string
	// unfinished are interrupted commands. Until they are repeated, rc may refuse to run a job.
	unfinished []string
	// own are the local files that rc must not delete or replace, with their first lines.
	own     map[string]string
	lastJob string
	behind  bool // the last job's outputs have not been fetched
}

// volumeTrial is one run of TestVolumesBehaveLikeLocalDirectories.
type volumeTrial struct {
	t    *testing.T
	rand *rand.Rand
	step int

	transcript strings.Builder
}

func TestVolumesBehaveLikeLocalDirectories(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	r := &volumeTrial{t: t, rand: seed.Rand(t, 0)}
	// The transcript follows the failure, which would be lost if a long report is truncated.
	defer func() { t.Log("\n" + r.transcript.String()) }()
	checkouts := r.createCheckouts(c)

	actions := []func(*checkout){
		r.train, r.train, r.train, r.trainDetached, r.editData, r.editData, r.renameData, r.sync, r.interruptSync,
		r.move, r.interruptMove, r.fetch, r.downloadCheckpoint, r.writeNotes, r.switchBranch,
	}
	var next []int // every action occurs before any occurs again
	for r.step = range *volumeSteps {
		if len(next) == 0 {
			next = r.rand.Perm(len(actions))
		}
		actions[next[0]](pickOne(r.rand, checkouts))
		next = next[1:]
		for _, k := range checkouts {
			r.checkOwnFiles(k)
		}
	}
	for _, k := range checkouts {
		r.sync(k)
		r.train(k)
		r.checkOwnFiles(k)
	}
}

func pickOne[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// createCheckouts returns ann's repository, a worktree of it, and bob's clone.
func (r *volumeTrial) createCheckouts(c *Cluster) (all []*checkout) {
	ann, bob := c.colleague("ann"), c.colleague("bob")
	in := func(u colleague, dir string) colleague {
		u.home = filepath.Join(u.home, dir)
		return u
	}
	const commit = "git add -A; git -c user.name=ann -c user.email=ann@example.com commit -q --allow-empty -m change"
	ann.must("git init -q -b main yolo")
	if err := os.WriteFile(ann.home+"/yolo/train.sh", []byte(randomTraining), 0o644); err != nil {
		r.t.Fatal(err)
	}
	first := in(ann, "yolo")
	first.must(`printf '/data\n/out\n' >.gitignore; ` + commit + `; mkdir data; echo ann >data/labels
		rc init; rc volume add data --on box --ro; rc volume add out --outputs
		` + commit + `; git tag old; echo new >README; ` + commit + `; git tag new; git worktree add -q --detach ../exp`)
	bob.must("git clone -q " + first.home)
	for _, k := range []*checkout{{colleague: first, name: "ann"}, {colleague: in(ann, "exp"), name: "exp"}, {colleague: in(bob, "yolo"), name: "bob"}} {
		if k.name != "ann" {
			k.fails("rc run true", "rc volume add")
			k.must("mkdir data; echo " + k.name + " >data/labels; rc volume add --on box")
		}
		k.twin = colleague{c, r.t.TempDir(), k.env}
		k.twin.must("mkdir out; ln -s " + k.home + "/data data; cp " + k.home + "/train.sh .")
		k.host, k.own, k.synced = "box", map[string]string{}, []string{r.localData(k)}
		all = append(all, k)
	}
	return all
}

// tag returns contents that no other step or checkout writes. All tags have the same length, so that
// a file's size does not reveal a change.
func (r *volumeTrial) tag(k *checkout) string { return fmt.Sprintf("%s-%05d", k.name, r.step) }

// run runs a script in a checkout, and returns its output and whether it succeeded.
func (r *volumeTrial) run(k *checkout, script string) (stdout, stderr string, ok bool) {
	file := k.twin.home + "/stderr"
	stdout, err := k.try("exec 2>" + file + "; " + script)
	text, readErr := os.ReadFile(file)
	if readErr != nil {
		r.t.Fatal(readErr)
	}
	fmt.Fprintf(&r.transcript, "%d %s$ %s\n%s%v\n", r.step, k.name, script, text, err)
	return stdout, string(text), err == nil
}

func (r *volumeTrial) must(k *checkout, script string) {
	if _, stderr, ok := r.run(k, script); !ok {
		r.t.Fatalf("step %d failed: %s$ %s\n%s", r.step, k.name, script, stderr)
	}
}

// firstLines returns the first line of each file below a directory of root, by its path in root.
func (r *volumeTrial) firstLines(root, dir string) map[string]string {
	lines := map[string]string{}
	err := fs.WalkDir(os.DirFS(root), dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(root, name))
		lines[name], _, _ = strings.Cut(string(text[:min(len(text), 40)]), "\n")
		return err
	})
	if err != nil && !os.IsNotExist(err) {
		r.t.Fatal(err)
	}
	return lines
}

// localData returns the local data/ as randomTraining prints it.
func (r *volumeTrial) localData(k *checkout) (listing string) {
	files := r.firstLines(k.home, "data")
	for _, name := range slices.Sorted(maps.Keys(files)) {
		listing += name + " " + files[name] + "\n"
	}
	return listing
}

func (r *volumeTrial) train(k *checkout) {
	r.runJob(k, "rc run %s")
	r.checkOutputs(k)
}

func (r *volumeTrial) trainDetached(k *checkout) {
	r.runJob(k, "id=$(rc run --detach %s); rc logs -f $id")
	k.behind = true
}

// runJob runs the training with rc and in the twin, and compares what the two runs find.
func (r *volumeTrial) runJob(k *checkout, format string) {
	end := pickOne(r.rand, []string{"save", "save", "crash"})
	command := fmt.Sprint("sh train.sh ", r.tag(k), " ", end, " ", pickOne(r.rand, outputNames), " ", pickOne(r.rand, outputNames))
	got, stderr, _ := r.run(k, fmt.Sprintf(format, command))
	if ran := strings.Contains(got, "=="); !ran && len(k.unfinished) > 0 {
		r.finishCommands(k)
		got, stderr, _ = r.run(k, fmt.Sprintf(format, command))
	}
	want, _ := k.twin.try(command) // a crash is an error
	gotData, gotOut, _ := strings.Cut(got, "==")
	wantData, wantOut, _ := strings.Cut(want, "==")
	if gotOut != wantOut {
		r.t.Fatalf("step %d: the job found these outputs:%s\nwant:%s", r.step, gotOut, wantOut)
	}
	warned := strings.Contains(stderr, "rc volume sync")
	switch {
	case gotData == wantData:
	case !warned:
		r.t.Fatalf("step %d: without a warning, the job read:\n%swant:\n%s", r.step, gotData, wantData)
	case !slices.Contains(k.synced, gotData):
		r.t.Fatalf("step %d: the job read data that was never synced:\n%swant one of %q", r.step, gotData, k.synced)
	}
	k.lastJob = k.must("rc jobs --mine -o name | head -n 1")
}

// checkOutputs requires the local out/ to have exactly the twin's small files, besides the user's own.
func (r *volumeTrial) checkOutputs(k *checkout) {
	k.behind = false
	got, want := r.firstLines(k.home, "out"), r.firstLines(k.twin.home, "out")
	for _, name := range append(slices.Collect(maps.Keys(k.own)), "out/model.pt") {
		delete(got, name)
		delete(want, name)
	}
	if !maps.Equal(got, want) {
		r.t.Fatalf("step %d: %s has the outputs %v, want %v", r.step, k.name, got, want)
	}
}

func (r *volumeTrial) checkOwnFiles(k *checkout) {
	got := r.firstLines(k.home, "out")
	for name, want := range k.own {
		if got[name] != want {
			r.t.Fatalf("step %d: %s of %s contains %q, want %q", r.step, name, k.name, got[name], want)
		}
	}
}

// editData writes or deletes a file. The labels stay, so that a sync never deletes everything.
func (r *volumeTrial) editData(k *checkout) {
	name := "data/" + pickOne(r.rand, dataNames)
	if name != "data/labels" && r.rand.IntN(4) == 0 {
		r.must(k, "rm -f "+name)
		return
	}
	r.must(k, fmt.Sprintf("mkdir -p %s; echo %s >%s", filepath.Dir(name), r.tag(k), name))
}

func (r *volumeTrial) renameData(k *checkout) {
	from, to := "data/"+pickOne(r.rand, dataNames[1:]), "data/"+pickOne(r.rand, dataNames[1:])
	if from != to {
		r.must(k, fmt.Sprintf("if test -e %s; then mkdir -p %s; mv %[1]s %[3]s; fi", from, filepath.Dir(to), to))
	}
}

// syncCommand needs --force only if most of the few files are deleted.
const syncCommand = "rc volume sync data --yes || rc volume sync data --yes --force"

func (r *volumeTrial) sync(k *checkout) {
	r.finishCommands(k)
	r.must(k, syncCommand)
	k.synced = []string{r.localData(k)}
}

// interrupted returns a script that presses Ctrl-C at a random time during a command.
func (r *volumeTrial) interrupted(command string, longestMS int) string {
	return fmt.Sprintf("timeout -s INT %.3f %s", float64(20+r.rand.IntN(longestMS))/1000, command)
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

// finishCommands repeats the interrupted commands, which must then succeed. A move must wait for a
// sync that was interrupted after it, if that sync had begun to change the volume.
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

// fetch fetches the last job, which may have run before a move. A first attempt is interrupted.
func (r *volumeTrial) fetch(k *checkout) {
	if k.lastJob == "" || !k.behind {
		r.trainDetached(k)
	}
	r.run(k, r.interrupted("rc fetch "+k.lastJob, 150))
	r.checkOwnFiles(k)
	r.finishCommands(k)
	r.must(k, "rc fetch "+k.lastJob)
	r.checkOutputs(k)
}

// downloadCheckpoint makes a local backup, which later jobs and fetches must not damage.
func (r *volumeTrial) downloadCheckpoint(k *checkout) {
	const name = "out/model.pt"
	for r.firstLines(k.twin.home, "out")[name] == "" {
		r.train(k)
	}
	r.finishCommands(k)
	r.must(k, "rc fetch "+k.lastJob+" "+name)
	k.own[name] = r.firstLines(k.twin.home, "out")[name]
}

// writeNotes creates a file that exists only on the user's machine, among the fetched ones.
func (r *volumeTrial) writeNotes(k *checkout) {
	name := fmt.Sprint("out/", pickOne(r.rand, []string{"", "preds/"}), "notes-", r.step)
	r.must(k, fmt.Sprintf("mkdir -p %s; echo %s >%s", filepath.Dir(name), r.tag(k), name))
	k.own[name] = r.tag(k)
}

func (r *volumeTrial) switchBranch(k *checkout) {
	r.must(k, "git checkout -q -B work-"+k.name+" "+pickOne(r.rand, []string{"old", "new"}))
}
