package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// makeRepository is a script that makes a repository whose out/ and data/ are ignored. step continues a training.
const makeRepository = `mkdir project; cd project; mkdir out data; echo mine >data/mine.csv; printf 'out/\ndata/\n' >.gitignore
echo 'n=$(($(cat out/step 2>&- || echo 0) + 1)); mkdir -p out; rm -rf out/at-*; mkdir out/at-$n; echo $n | tee out/at-$n/w out/step' >step
git init -q; rc init; git add .; git -c user.name=ann -c user.email=ann@example.org commit -qm start; git tag v1`

// inProject returns a user who works in a new project.
func (c *Cluster) inProject(name string) colleague {
	u := c.colleague(name)
	u.must(makeRepository)
	u.home += "/project"
	return u
}

// says requires an exit code and a pattern in all that a script prints. It returns the pattern's last group.
func (u colleague) says(code int, script, pattern string) string {
	u.c.t.Helper()
	out := u.must("set +e; (" + script + ") 2>&1; echo exit $?")
	u.c.t.Logf("$ %s\n%s", script, out)
	found := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if found == nil || !strings.HasSuffix(out, fmt.Sprint("exit ", code)) {
		u.c.t.Fatalf("%s: want exit code %d and %q", script, code, pattern)
	}
	return found[len(found)-1]
}

func TestAMirrorContinuesOnOtherHostsAtTheSamePath(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	const look = `sh -c 'echo $(pwd -P) $(date +%z) $(git describe --tags --dirty) $(ls -A) $(grep -E "NoNewPrivs|CapPrm" /proc/self/status)'`
	seen := u.home + " +0900 v1 .git .gitignore .rc.yaml out step CapPrm: 0000000000000000 NoNewPrivs: 1"
	u.env = append(u.env, "TZ=Asia/Tokyo")
	u.wants("rc run "+look, seen)
	u.wants("rc run -d box:gpu0 sh step; rc run -d far:gpu0 --results out sh step; rc run -d box:gpu0 sh step", "1\n2\n3")
	u.wants("echo out/*; git status --short", "out/at-3 out/step")
	u.says(0, "rc diff last", "Same: code")
	u.wants("rc run --hosts 2 "+look+" | sort", "0: "+seen+"\n1: "+seen)
	hold := u.says(1, "rc run --keep 5m false", `rc ssh (\S+)`)
	u.wants("rc exec "+hold+" -- "+look+"; rc release "+hold+" >&2", seen)
	u.says(127, "rc run ./missing", "the host lacks this file")

	id := u.must("id=$(rc run --detach sh step); rc wait $id >&2; echo $id")
	u.must(u.says(2, "rc run true", id+` replaced "out/step"`+fetchStep))
	u.wants("rc again "+id+" --mirror; rc again last --resume; cat out/step", "5\n6\n6")
	u.says(0, "rc run --each n=1 sh step && cat a-*/*/out/step", `(?s)ignored generated files are not sent to job arrays: out/.*\n1\n`)
	u.says(0, "rc run --each n=1 true", `^rc: array a-`) // the rule is explained once
	u.must("echo '!/out' >.rcignore; rc run --each n=1 grep 6 out/step; rm .rcignore")
	u.says(0, "rc service set model --profile none --sync . --mirror --detach -- sleep {port} && rc service rm model", "with generated files: .*out/")
	u.wants("rm -r out; rc run sh step", "1")

	u.says(0, "rc run --explain", `5 B  !/data/`)
	u.wants(u.says(1, "rc run cat data/mine.csv", `is ignored(?s:.*?)Send it: (.*)`)+"; rc run cat data/mine.csv", "mine")
	u.wants("id=$(rc run --detach sh step); mv ../project ../moved; rc wait --fetch $id >&2; cat out/step", "2")
}

func TestAMirrorSendsRenamedOutputsAndAdvisesOnIgnoredPaths(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.wants("rc run sh step; mv out/at-1 out/baseline; echo mine >out/notes; rc run ls out", "1\nbaseline\nstep")
	u.wants("rc run rm -r out/baseline; ls out", "notes\nstep")

	u.wants("rc run --each n=1 sh step >&2; git status --short", "")
	const advice = `will not receive it(?:\. |\n +)Send it: (.*)`
	u.says(0, "rc service set model --detach -- echo {port} a-*/j-*/out && rc service rm model", `^rc: service model is starting`) // without a warning
	u.wants("rc run cat a-*/j-*/out/step", "1")

	disk := t.TempDir() // the host has its own /tmp, so a job creates the same file there
	u.must("rc run sh -c 'mkdir -p " + disk + "; echo mine >" + disk + "/mine.csv'")
	u.must("mv data/* " + disk + "; rmdir data; ln -s " + disk + " data; echo data >>.gitignore")
	u.wants(u.says(1, "rc run cat data/mine.csv", advice)+"; rc run cat data/mine.csv", "mine")
}

func TestAMirrorRemindsOfAnEarlyFetchUntilItsFilesAreCompared(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	const fetchEarly = `id=$(rc run --detach sh -c 'echo %d >out/step; exec sleep 600')
		until rc cp $id:out/step - | grep -q %[1]d; do sleep .1; done; rc fetch $id; %s; rc kill $id; rc wait $id; rc run cat out/step`
	compare := u.says(0, fmt.Sprintf(fetchEarly, 1, "true"), `final results of j-\d+. Fetch: (.*)`)
	if out := u.says(0, compare+" out; rc run cat out/step", `(?s).*already here.*\n1\n.*`); strings.Contains(out, "not see") {
		t.Errorf("want no reminder, got: %s", out)
	}
	fetch := u.says(2, fmt.Sprintf(fetchEarly, 2, "echo 7 >../late; rc cp ../late $id:out/step"), `replaced "out/step"`+fetchStep)
	u.wants(fetch+"; rc run cat out/step", "7")
}

func TestAMirrorNeverMixesAFolder(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u := c.inProject("ann")
	u.must("rc run sh step")
	id := u.must("rc run --detach sh -c 'sh step; sh step; echo 1 >top'")
	u.says(0, "rc run --ignore-changes sh step; rc wait --fetch "+id, "put the job's files in "+id+"/out/, because out/step is from j-")
	u.wants("echo out/* j-*/out/* top*; rm -r j-*", "out/at-2 out/step "+id+"/out/at-3 "+id+"/out/step top")

	id = u.says(3, "rc run sh -c 'sh step; truncate -s 1100M out/big; exit 3'", `Fetch the rest: rc fetch (\S+)`)
	u.wants("cat out/step "+id+"/out/step", "2\n3")
	way := func(label string) string { return u.says(2, "rc run true", label+`: (.*)`) }
	u.wants(way("Run without it")+"; rc run sh -c 'echo o*'; rm .rcignore", "o*")
	u.wants(way("Delete it")+"; rc run sh step", "1")

	c.MustRC("settings", "max_bundle_bytes", "2000000")
	u.says(1, "rc run sh -c 'head -c 3M /dev/zero >out/big; false'", "fetched")
	u.wants("rc run "+way("Use it in the cluster")+" sh -c 'rm out/big; sh step'; echo out/*; rc run sh step", "2\nout/at-2 out/step\n3")

	number := u.says(0, "rc run sh -c 'head -c 1M /dev/urandom >out/big'", `fetched .* from job j-(\d+)`)
	c.Eventually("the offer", func() error {
		_, err := u.try("grep 'offered the results.* job=" + number + " err=<nil>' " + c.Dir + "/agent.log")
		return err
	})
	u.says(0, "rc run --profile none --sync . --mirror true", `only [\d.]+ k?B was new`)
	u.must("rm -r j-*; " + u.says(0, "rc run --no-mirror sh step", `did not receive.*Restore: (.*)`))
	u.wants("cat out/step j-*/out/step", "1\n3")
}

func TestAMirrorBuildsWhatWasEditedWhileAJobWaited(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	const build = ` bash -c '[ kernel.cpp -nt out/kernel ] && cp kernel.cpp out/kernel && echo built; cat out/kernel'`
	const cache = "rc run printenv TORCH_EXTENSIONS_DIR"
	old := u.must("echo old >kernel.cpp; " + cache)
	u.must("hold=$(rc hold --detach --ttl 1h --reason test); id=$(rc run --detach" + build + "); echo new >kernel.cpp; rc release $hold; rc wait --fetch $id")
	u.wants("cat out/kernel; rc run"+build+"; rc run"+build, "old\nbuilt\nnew\nnew")
	if now := u.must(cache); now == old || u.must("rc again j-1") != old {
		t.Errorf("torch builds the old source in %s, and the new one in %s", old, now)
	}
}

func TestAProjectWhosePathCannotBeMirroredStillRuns(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).colleague("ann")
	u.says(0, "mkdir 'a\tb'; cd 'a\tb'; rc run --mirror true", "control character")
}
