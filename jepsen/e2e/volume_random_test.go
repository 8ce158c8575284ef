package e2e

import (
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/testing/seed"
)

var volumeSteps = flag.Int("e2e.volume-steps", 48, "the number of random steps that compare volumes with local directories")

// randomTraining prints the files that it finds, and then changes out/. Its arguments are a tag for
// what it writes, how it ends, a file to write, a file to delete, and the checkpoints to save.
// Without arguments, it changes nothing.
const randomTraining = `show() { find $1 -type f | sort | while read -r f; do echo "$f $(head -n 1 $f | head -c 40)"; done; }
show data/; echo ==; show out/; echo ==
if [ $# = 0 ]; then exit; fi
tag=$1 end=$2
rm -f out/$4
mkdir -p $(dirname out/$3); echo $tag >out/$3
shift 4
for dir; do
	mkdir -p $dir; echo $tag >$dir/config.json
	if [ $end = crash-before-weights ]; then exit 9; fi
	echo $tag >$dir/model.pt
	if [ $end = crash-in-weights ]; then exit 9; fi
	truncate -s 11M $dir/model.pt
done
`

var (
	dataNames   = []string{"labels", "train/a", "train/b", "val/a", "val/b", "train/deep/c"}
	outputNames = []string{"loss.csv", "metrics.json", "final/eval.log", "preds/1", "preds/2", "preds/3"}
	jobEndings  = []string{"save", "save", "save", "save", "crash-before-weights", "crash-in-weights"}
)

// A checkout is a project directory with the volumes data and out. Every job also runs in its twin,
// a plain directory that defines what the job should see and write.
type checkout struct {
	colleague
	name string
	twin colleague
	host string // destination of the most recently started move

	// synced are the versions of data/ that a job may see while the user ignores unsynced
	// changes. After an interrupted sync, both the old and the new version are acceptable.
	synced []string
	// ignored are the local versions of data/ for which rc has refused a job.
	ignored []string
	// unfinished are interrupted commands. Until they are repeated, rc may refuse to run a job.
	unfinished []string
	// own are the local files that rc must not delete or replace, with their first lines.
	own map[string]string
	// edited are the local files in out/ that the user has written and not synced. The value is
	// true if the user has replaced a version from the volume, so that rc must refuse a job.
	edited map[string]bool
	// spared are the local files that rc keeps when a job deletes them from the volume: files that
	// the user uploaded or fetched by name.
	spared map[string]string
	// told are the local files, with their first lines, that rc has reported as different from the
	// volume.
	told map[string]string
	// listedWeights are the directories in which the volume had weights during a complete fetch.
	listedWeights map[string]bool

	lastJob string
	behind  bool // the last job's outputs have not been fetched
}

// volumeTrial is one run of TestVolumesBehaveLikeLocalDirectories.
type volumeTrial struct {
	t    *testing.T
	rand *rand.Rand
	step int
	tags int // how many nextTag has returned

	checkouts []*checkout
	// saved are the checkpoints that a job or a user has left behind. rc must not produce others.
	saved map[savedModel]bool
	// backups are the downloads that users have copied elsewhere.
	backups []modelBackup

	transcript strings.Builder
}

func TestVolumesBehaveLikeLocalDirectories(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	r := &volumeTrial{t: t, rand: seed.Rand(t, 0), saved: map[savedModel]bool{}}
	// Log the transcript after the failure message, so that the message survives if a long report
	// is truncated.
	defer func() { t.Log("\n" + r.transcript.String()) }()
	r.createCheckouts(c)

	actions := []func(*checkout){
		r.train, r.train, r.train, r.trainDetached, r.editData, r.editData, r.renameData, r.sync, r.interruptSync,
		r.move, r.interruptMove, r.fetch, r.writeNotes,
		r.download, r.download, r.interruptDownload, r.deleteWeights, r.restore, r.editConfig,
		r.switchBranch, r.renameProject, r.copyProject, r.clearCache,
	}
	var next []int // every action occurs before any occurs again
	for r.step = range *volumeSteps {
		if len(next) == 0 {
			next = r.rand.Perm(len(actions))
		}
		actions[next[0]](pickOne(r.rand, r.checkouts))
		next = next[1:]
		for _, k := range r.checkouts {
			r.checkLocalFiles(k)
		}
	}
	for _, k := range r.checkouts {
		r.sync(k)
		r.train(k)
		r.checkLocalFiles(k)
	}
}

func pickOne[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// nextTag returns contents that nothing else writes. All tags have the same length, so that a file's
// size does not reveal a change.
func (r *volumeTrial) nextTag(k *checkout) string {
	r.tags++
	return fmt.Sprintf("%s-%05d", k.name, r.tags)
}

// run runs a script in a checkout, and returns its output and whether it succeeded.
func (r *volumeTrial) run(k *checkout, script string) (stdout, stderr string, ok bool) {
	file := k.twin.home + "/stderr"
	stdout, err := k.try("exec 2>" + file + "; " + script)
	text, readErr := os.ReadFile(file)
	if readErr != nil {
		r.t.Fatal(readErr)
	}
	fmt.Fprintf(&r.transcript, "%d %s$ %s\n%s%v\n", r.step, k.name, script, text, err)
	r.readWarnings(k, string(text))
	return stdout, string(text), err == nil
}

func (r *volumeTrial) must(k *checkout, script string) (stderr string) {
	_, stderr, ok := r.run(k, script)
	if !ok {
		r.t.Fatalf("step %d failed: %s$ %s\n%s", r.step, k.name, script, stderr)
	}
	return stderr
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

// interrupted returns a script that presses Ctrl-C at a random time during a command.
func (r *volumeTrial) interrupted(command string, longestMS int) string {
	return fmt.Sprintf("timeout -s INT %.3f %s", float64(20+r.rand.IntN(longestMS))/1000, command)
}

func (r *volumeTrial) train(k *checkout) {
	r.runJob(k, "rc run %s", r.nextTraining(k))
	r.checkOutputs(k)
}

func (r *volumeTrial) trainDetached(k *checkout) {
	r.runJob(k, "id=$(rc run --detach %s); rc logs -f $id", r.nextTraining(k))
	k.behind = true
}

// look runs a job that changes nothing, and returns rc's messages.
func (r *volumeTrial) look(k *checkout) (stderr string) {
	stderr = r.runJob(k, "rc run %s", "sh train.sh")
	r.checkOutputs(k)
	return stderr
}

func (r *volumeTrial) nextTraining(k *checkout) string {
	return strings.Join([]string{
		"sh train.sh", r.nextTag(k), pickOne(r.rand, jobEndings), pickOne(r.rand, outputNames), pickOne(r.rand, outputNames),
		pickOne(r.rand, []string{"out", "out/final", "out out/final", "out/final out"}),
	}, " ")
}

// hasIgnored reports whether rc has refused a job for each difference between two versions of data/.
func (k *checkout) hasIgnored(volume, local string) bool {
	has := func(data, line string) bool { return slices.Contains(strings.Split(data, "\n"), line) }
	for line := range strings.SplitSeq(volume+"\n"+local, "\n") {
		agrees := func(data string) bool { return has(data, line) == has(local, line) }
		if !agrees(volume) && !slices.ContainsFunc(k.ignored, agrees) {
			return false
		}
	}
	return true
}

// runJob runs a command with rc and in the twin, and compares what the two runs find. It returns
// rc's messages.
func (r *volumeTrial) runJob(k *checkout, format, command string) (stderr string) {
	unseen, volume := r.unseenOutputs(k), r.firstLines(k.twin.home, "out")
	got, stderr, _ := r.run(k, fmt.Sprintf(format, command))
	if ran := strings.Contains(got, "=="); !ran && len(k.unfinished) > 0 {
		r.finishCommands(k)
		got, stderr, _ = r.run(k, fmt.Sprintf(format, command))
	}
	refused := ""
	if strings.Contains(stderr, "add --ignore-changes") {
		refused = stderr
		if strings.Contains(refused, "rc volume sync data") {
			k.ignored = append(k.ignored, r.localData(k))
		}
		got, stderr, _ = r.run(k, fmt.Sprintf(format, "--ignore-changes "+command))
	}
	want, _ := k.twin.try(command) // some runs crash on purpose, so an error is expected
	r.noteSaved(k.twin.home)
	gotData, gotOut, _ := strings.Cut(got, "==")
	wantData, wantOut, _ := strings.Cut(want, "==")
	if gotOut != wantOut {
		r.t.Fatalf("step %d: the job found these outputs:%s\nwant:%s", r.step, gotOut, wantOut)
	}
	r.checkRefusedEdits(k, unseen, volume)
	switch {
	case gotData == wantData:
	case !k.hasIgnored(gotData, wantData):
		r.t.Fatalf("step %d: without a refusal, the job read:\n%swant:\n%s", r.step, gotData, wantData)
	case !slices.Contains(k.synced, gotData):
		r.t.Fatalf("step %d: the job read data that was never synced:\n%swant one of %q", r.step, gotData, k.synced)
	}
	k.lastJob = k.must("rc jobs --mine -o name | head -n 1")
	return refused + stderr
}
