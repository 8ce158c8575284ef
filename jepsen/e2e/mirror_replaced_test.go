package e2e

import (
	"strings"
	"testing"
)

// These patterns match the choices in a refusal for a file that another job has replaced.
const (
	fromStep      = `(?s:.*?)keep your copy: add (.*)`
	backupStep    = `(?s:.*?)Back up your copy[^:]*: (.*)`
	overwriteStep = `(?s:.*?)overwriting your older copy[^:]*: (.*)`
)

// writeTrainer writes its second argument to the file model.pt in the directory of its first.
const writeTrainer = `echo 'mkdir -p $1; echo $2 >$1/model.pt; echo $2 >>$1/train.log' >train.sh`

// finished submits a detached job, waits for it, and returns its ID.
func (u colleague) finished(args string) string {
	u.c.t.Helper()
	return u.must("id=$(rc run --detach " + args + "); rc wait $id >&2 || true; echo $id")
}

func TestAJobNeverGetsAModelThatAnUnfetchedJobReplaced(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	const eval = " cat out/model.pt"
	u.must(writeTrainer + "; rc run sh train.sh out old")

	id := u.finished("--request-id once sh train.sh out new")
	u.wants("rc run --detach --request-id once sh train.sh out new", id)
	u.wants("rc run "+u.says(2, "rc run"+eval, id+` replaced "out/model.pt", and`+fromStep)+eval+";"+eval, "new\nold")
	if first := u.says(2, "rc run -o json"+eval, `"command": *"([^"]*)`); !strings.HasPrefix(first, "tar ") {
		t.Errorf("the first command is %q, not the backup", first)
	}
	u.wants(u.says(2, "rc run"+eval, overwriteStep)+"; rc run"+eval, "new")

	// A failed job cannot be a source.
	u.finished("sh -c 'sh train.sh out broken; kill -9 $$'")
	u.wants("cd data; "+u.says(2, "cd data; rc run true", backupStep)+
		"; cd ..; rc run"+eval+"; tar -xOf .rc/before-*.tar out/model.pt", "broken\nnew")

	// The fetch would set the folder aside, because the job has not received this plot.
	u.finished("sh -c 'sh train.sh out plotted; echo job >out/loss.png'")
	u.wants(u.says(2, "echo mine >out/loss.png; rc run true", overwriteStep)+
		"; rc run"+eval+"; cat .rc/displaced/*/out/loss.png", "plotted\nmine")

	id = u.finished("--no-results sh train.sh out unwanted")
	u.says(2, "rc run"+eval, "replaced")
	u.wants("rc files "+id+" --delete >&2; rc run"+eval, "plotted")

	// The job stays unfetched while more jobs than the reminder covers follow it.
	id = u.finished("sh train.sh out ignored")
	u.wants("rc run --ignore-changes"+eval+"; for i in $(seq 11); do rc run --detach true >&2; done; rc run"+eval, "plotted\nplotted")
	u.says(2, `rm -r "${XDG_CACHE_HOME:-$HOME/.cache}/rc/ignored-changes"; rc run`+eval, id+" replaced")
	u.says(2, "echo '!/out' >.rcignore; rc run --each n=1 echo {n}", id+" replaced")
}

func TestTrackedModelsAndPreparedTablesAreProtectedToo(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	const eval = " cat models/model.pt"
	const chain = "hold=$(rc hold --detach --ttl 1h --reason test); trap 'rc release $hold' EXIT; rc run --detach --after $(rc run --detach true) true"
	u.must(writeTrainer + "; sh train.sh models committed; git add models")
	u.must(chain) // pretrained weights do not stop a pipeline

	id := u.finished("sh train.sh models new")
	u.wants(u.says(2, "rc run"+eval, id+` replaced "models/model.pt"`+overwriteStep)+"; rc run"+eval, "new")
	u.says(2, chain, `may replace "models/model.pt"`)

	u.must("rc run sh -c 'mkdir -p data; echo old | tee data/train.csv data/train.cache'")
	u.finished("sh -c 'echo new >data/train.cache'")
	u.wants("rc run cat data/train.csv", "old")
	id = u.finished("sh -c 'echo new >data/train.csv'")
	u.wants("rc run "+u.says(2, "rc run true", id+` replaced "data/train.csv"`+fromStep)+" cat data/train.csv", "new")
}

func TestSweepsAndAdditionsAreNotRefused(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must(writeTrainer + "; rc run sh -c 'sh train.sh out/a 0; sh train.sh out/b 0; mkdir data; echo 1 >data/prepared.npy'")
	id := u.finished("sh -c 'sh train.sh out/c 1; echo more >>out/a/train.log; " + longListing + "'")
	u.says(0, "rc run true", "will not see the results of "+id)
	// Listing so many results again would start a transfer job, which takes a job number.
	u.wants("a=$(rc hold --detach --ttl 1h --reason test); b=$(rc run --detach true); rc kill $b >&2; rc release $a >&2; echo $((${b#*-} - ${a#*-}))", "1")

	// Each job of the loop finishes before the next one is submitted, and replaces an earlier model.
	u.must("for run in a b c; do id=$(rc run --detach sh train.sh out/$run 2); rc wait $id; done")
	u.wants(u.says(2, "rc run cat out/*/model.pt", `"out/a/model.pt", [^;]*; other files were changed by j-\d+\n`+overwriteStep)+"; rc run cat out/a/model.pt out/b/model.pt", "2\n2")

	// Prepared data does not stop a pipeline.
	u.must("rm -r out; hold=$(rc hold --detach --ttl 1h --reason test); rc run --detach --after $(rc run --detach true) true; rc release $hold")
}

func TestWaitingForAJobThatHasTheSameModelRequiresFrom(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must(writeTrainer + "; rc run sh train.sh out old")
	earlier := u.finished("cat out/model.pt")
	prepared := u.finished("touch prepared")
	hold := u.must("rc hold --detach --ttl 1h --reason test")
	id := u.must("rc run --detach sh train.sh out new")
	u.says(2, "rc run --detach --after-any "+id+" true", id+` may replace "out/model.pt"`)
	u.says(2, "rc run --detach --from "+prepared+" --after "+id+" true", id+` may replace "out/model.pt"`)
	rerun := u.must("rc again " + earlier + " --detach " + u.says(2, "rc again "+earlier+" --detach --after "+id, fromStep))
	eval := u.must("rc run --detach --after " + id + " " + u.says(2, "rc run --detach --after "+id+" true", fromStep) + " cat out/model.pt")
	fetch := u.says(2, "rc run --detach --after "+id+" true", overwriteStep)
	u.wants("rc release "+hold+" >&2; rc logs -f "+rerun+"; rc logs -f "+eval, "new\nnew")
	u.wants(fetch+" >&2; rc run --after "+id+" cat out/model.pt", "new")
}

func TestASyncedJobNeverGetsAReplacedModel(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).colleague("ann")
	u.must("mkdir project")
	u.home += "/project"
	const eval = "rc run --sync . cat out/model.pt"
	u.must(writeTrainer + "; rc run --sync . --fetch sh train.sh out old; git init -q; git add out/model.pt")
	hold := u.must("rc hold --detach --ttl 1h --reason test")
	id := u.must("rc run --detach --sync . sh -c 'sh train.sh out new; false'")
	u.says(1, "rc sbatch --gpus 1 --sync . --dependency afterany:"+strings.TrimPrefix(id, "j-")+" --wrap true", id+" may replace")
	u.must("rc release " + hold + "; rc wait " + id + " || true")
	u.wants(u.says(2, eval, id+" replaced"+backupStep)+"; "+eval+"; tar -xOf ../project.before-*.tar out/model.pt", "new\nold")
}

func TestAnInheritedBuildSeesWhatWasEditedWhileItsJobWaited(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	const build = ` bash -c '[ kernel.cpp -nt out/kernel ] && cp kernel.cpp out/kernel; cat out/kernel'`
	hold := u.must("echo old >kernel.cpp; rc hold --detach --ttl 1h --reason test")
	id := u.must("rc run --detach" + build)
	u.must("echo edited >notes.py; echo 'lint: notes.py' >Makefile; rc run --detach --from " + id + " true")
	u.says(2, "echo make >all.sh; rc run --detach --from "+id+" sh all.sh", "would not rebuild")
	wait := u.says(2, "echo new >kernel.cpp; rc run --from "+id+build, `you changed "kernel.cpp"(?s:.*?)submit again: (.*)`)
	u.wants("rc release "+hold+" >&2; "+wait+" >&2; rc run --from "+id+build, "new")
}

func TestAJobIsRefusedIfTheHostOfAnUnfetchedJobIsUnreachable(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	u := c.inProject("ann")
	const eval = " -d box:gpu0 cat out/model.pt"
	u.must(writeTrainer + "; rc run sh train.sh out old")
	id := u.finished("-d far:gpu0 --no-results sh train.sh out new")
	c.loseHostsQuickly()
	c.PowerOff(far)
	u.says(2, "rc run"+eval, id+` may have replaced "out/model.pt".*far`)
	u.wants("rc run --ignore-changes"+eval+"; rc run"+eval, "old\nold")
}
