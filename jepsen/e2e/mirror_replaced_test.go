package e2e

import (
	"strings"
	"testing"
)

// These patterns match the choices in a refusal for a file that another job has replaced.
const (
	fromStep  = `(?s:.*?)keep your copy: add (.*)`
	fetchStep = `(?s:.*?)keep what that replaces in .rc/displaced: (.*)`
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
	u.wants("rc run --from "+id+eval+";"+eval, "new\nold")
	if first := u.says(2, "rc run -o json"+eval, `"command": *"([^"]*)`); first != "rc fetch "+id+" --backup" {
		t.Errorf("the first command is %q, not the fetch", first)
	}
	fetch := u.says(2, "rc run"+eval, id+` replaced "out/model.pt", and .*\n.*: (rc fetch .*)\n.*--ignore-changes\n`)
	u.wants(fetch+"; rc run"+eval+"; cat .rc/displaced/*/out/model.pt; rm -r .rc/displaced", "new\nold")

	u.finished("sh -c 'sh train.sh out broken; kill -9 $$'")
	u.wants("cd data; "+u.says(2, "cd data; rc run true", fetchStep)+
		"; cd ..; rc run"+eval+"; cat .rc/displaced/*/out/model.pt", "broken\nnew")

	// A plain fetch would set the folder aside, because the job has not received this plot.
	u.finished("sh -c 'sh train.sh out plotted; echo job >out/loss.png'")
	u.wants(u.says(2, "echo mine >out/loss.png; rc run true", fetchStep)+
		"; rc run"+eval+"; cat out/loss.png .rc/displaced/*/out/loss.png", "plotted\nmine\njob")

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
	u.wants(u.says(2, "rc run"+eval, id+` replaced "models/model.pt"`+fetchStep)+"; rc run"+eval, "new")
	u.says(2, chain, `may replace "models/model.pt"`)

	u.must("rc run sh -c 'mkdir -p data; echo old | tee data/train.csv data/train.cache'")
	u.finished("sh -c 'echo new >data/train.cache'")
	u.wants("rc run cat data/train.csv", "old")
	id = u.finished("sh -c 'echo new >data/train.csv'")
	u.wants(u.says(2, "rc run true", id+` replaced "data/train.csv"`+fetchStep)+"; rc run cat data/train.csv", "new")
}

func TestSweepsAndLogsAreNotRefused(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must(writeTrainer + "; rc run sh -c 'sh train.sh out/a 0; sh train.sh out/b 0; mkdir data; echo 1 >data/prepared.npy'")
	id := u.finished("sh -c 'echo more >>out/a/train.log; " + longListing + "'")
	u.says(0, "rc run true", "will not see the results of "+id)
	// Listing so many results again would start a transfer job, which takes a job number.
	u.wants("a=$(rc hold --detach --ttl 1h --reason test); b=$(rc run --detach true); rc kill $b >&2; rc release $a >&2; echo $((${b#*-} - ${a#*-}))", "1")

	// Each job of the loop finishes before the next one is submitted, and replaces an earlier model.
	u.must("for run in a b c; do id=$(rc run --detach sh train.sh out/$run 2); rc wait $id; done")
	u.wants(u.says(2, "rc run cat out/*/model.pt", `"out/a/model.pt", [^;]*; other files were changed by j-\d+, j-\d+\n`+fetchStep)+"; rc run sh -c 'cat out/*/model.pt'", "2\n2\n2")

	// Prepared data does not stop a pipeline.
	u.must("rm -r out; hold=$(rc hold --detach --ttl 1h --reason test); rc run --detach --after $(rc run --detach true) true; rc release $hold")
}

// writeVersions adds a numbered directory with a model on each run, as Lightning does.
const writeVersions = `echo 'd=out/version_$(ls out 2>&- | wc -l); mkdir -p $d; echo "$@" >$d/last.ckpt' >fit.sh
echo 'cat $(ls out/*/last.ckpt | tail -1)' >newest.sh`

func TestAnAddedModelCountsUnlessTheNextRunIsIndependent(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must(writeVersions + "; rc run sh fit.sh --seed 0")
	id := u.finished("sh fit.sh --seed 1")
	u.must("rc run --no-fetch --results none sh fit.sh --seed 2 --lr 1; rc run --each n=1 true")
	u.says(2, "KEY=secret-value rc run --secret KEY sh fit.sh --seed 1", id+" wrote")
	u.says(2, "rc again "+id+" --mirror --env A=1 -- sh newest.sh", id+" wrote")
	for _, next := range []string{"--seed 1", "--seed 2 --resume", "--seed 2 --eval-only"} {
		u.says(2, "rc run sh fit.sh "+next, id+` wrote "out/version_1/last.ckpt"`)
	}
	u.wants(u.says(2, "rc run sh newest.sh", fetchStep)+"; rc run sh newest.sh", "--seed 1")

	// The same loop again, as after an edit
	const loop = "for seed in 3 4; do rc wait $(rc run --detach sh fit.sh --seed $seed) >/dev/null 2>&1; done"
	u.wantsNoAdvice(loop + "; " + loop)
	u.wants(u.says(2, "rc run sh newest.sh", fetchStep)+"; rc run sh newest.sh", "--seed 4")
}

// wantsNoAdvice requires that a script succeeds, and that rc suggests no fetch before a job.
func (u colleague) wantsNoAdvice(script string) {
	u.c.t.Helper()
	if out := u.must("exec 2>&1; " + script); strings.Contains(out, "rc fetch") {
		u.c.t.Errorf("%s suggests a fetch:\n%s", script, out)
	}
}

func TestAContinuedJobIsNeverAdvised(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must(`echo 'mkdir -p out/checkpoint-$2; echo $2 | tee out/checkpoint-$2/model.pt >out/last.pt; [ -z "$4" ] || echo $2 >out/best.pt' >train.sh
		rc run sh train.sh --epochs 40 --best yes`)
	first := u.finished("sh train.sh --epochs 50")
	second := u.finished("--from " + first + " sh train.sh --epochs 60")
	u.must("rc run --from " + second + " sh train.sh --epochs 70")
	u.wantsNoAdvice("rc run true; rc fetch " + first + " 2>&-; rc run true")

	// Only the earlier job has the best model, and fetching that must not bring back its last one.
	first = u.finished("sh train.sh --epochs 80 --best yes")
	u.must("rc run --from " + first + " sh train.sh --epochs 90")
	u.wants(u.says(2, "rc run true", first+` replaced "out/best.pt", and`+fetchStep)+"; rc run cat out/best.pt out/last.pt", "80\n90")

	// Fine-tuning into another directory supersedes nothing.
	first = u.finished("sh train.sh --epochs 100")
	u.must("mv train.sh base.sh; sed s/out/tuned/g base.sh >train.sh; rc run --from " + first + " sh train.sh --epochs 5")
	u.wants(u.says(2, "rc run true", fetchStep)+"; rc run cat out/checkpoint-100/model.pt", "100")
}

func TestAQuickTestDoesNotSupersedeALongTraining(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 2}).inProject("ann")
	hold := u.must(writeTrainer + "; rc hold --detach box:gpu0 --ttl 1h --reason test")
	id := u.must("rc run --detach -d box:gpu0 sh train.sh out real")
	u.must("rc run -d box:gpu1 sh train.sh out toy; rc release " + hold + "; rc wait " + id)
	u.wants(u.says(2, "rc run cat out/model.pt", fetchStep)+"; rc run cat out/model.pt; cat .rc/displaced/*/out/model.pt", "real\ntoy")
}

func TestResultsThatAreTooLargeToUploadAreInherited(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u := c.inProject("ann")
	c.MustRC("settings", "max_bundle_bytes", "1048576")
	u.finished("sh -c 'mkdir -p out; yes | head -c 2000000 >out/model.pt; false'")
	u.wants("rc run "+u.says(2, "rc run true", `wrote "out/model.pt".*\n.*add (--from .*)\n.*--ignore-changes`)+" head -1 out/model.pt", "y")
}

func TestAModelBesideTheProjectKeepsJobsOnItsHost(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must(writeTrainer + "; rc run -d far:gpu0 sh -c 'mkdir ../ckpt; sh train.sh ../data 0'; rc run true")
	id := u.finished("-d far:gpu0 sh train.sh ../ckpt 1")
	u.says(2, "rc run -d box:gpu0 true", id+` wrote a model to "../ckpt"`)
	u.must("rc fetch " + id + "; rc run --select host=far sh train.sh ../ckpt 2")
	u.wants(u.says(2, "rc run cat ../ckpt/model.pt", `only on far.*\n.*: (rc volume add ../ckpt .*)`)+" >&2; rc run cat ../ckpt/model.pt", "2")

	u.must("rc run sh train.sh ../other 1")
	u.must("rc run --volume ../ckpt= --ignore-changes true; rc run --volume ../ckpt= true")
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
	fetch := u.says(2, "rc run --detach --after "+id+" true", fetchStep)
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
	u.wants(u.says(2, eval, id+" replaced"+fetchStep)+"; "+eval+"; cat .rc/displaced/*/out/model.pt", "new\nold")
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
