package e2e

import (
	"os"
	"syscall"
	"testing"
)

func TestSmallFilesComeBackFromAnOutputVolume(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must("rc run -d box:gpu0 sh step; echo local >out/log; rc volume add out --on box --outputs --shared; rc volume add data --ro --shared")
	const train = `sh -c 'sh step; echo more >>out/log; truncate -s +11M out/best.pt; exit $0'`
	u.says(0, "rc run "+train+" 0", "fetched 3 files")
	u.says(7, "rc run --no-mirror --sync . --fetch "+train+" 7", "fetched 3 files")
	u.wants("echo out/* $(cat out/step out/log)", "out/at-1 out/at-3 out/log out/step 3 local more more")
	u.says(0, "rc fetch", `(?s)current contents.*left 1 large file`)
	u.says(0, "rc fetch last . -o json", `"volumes":\[{"path":"out","large":1,`)
	u.says(3, "rc fetch last out/none", "has no files at")
	u.must("rc fetch last out/best.pt; mkdir src; touch src/a")
	download := u.says(0, "cd src; rc run truncate -s 12M ../out/best.pt", `outdated.*Download: (.*)`)
	id := u.says(0, "rc files last", `List them: rc files (\S+) out`)
	u.wants("rc files "+id+" --delete; cd src; "+download+"; wc -c <../out/best.pt", "12582912")
	u.wants(u.says(2, "rc fetch last data/mine.csv", `Copy from it: (.*)`)+"; cat mine.csv; rm mine.csv", "mine")
	u.wants(u.says(2, "echo own >mine.csv; rc fetch last data/mine.csv", `Copy from it: (.*)`)+"; cat mine.csv copy.*/mine.csv; rm -r mine.csv copy.*", "own\nmine")

	// A job that crashes while it saves a checkpoint does not destroy the local copy.
	replace := u.says(1, "rm -r .rc/trash; rc run sh -c ': >out/best.pt; exit 1'", `your copy of out/best.pt is outdated.*Download: (.*)`)
	u.wants("wc -c <out/best.pt; "+replace+"; wc -c <out/best.pt; cat .rc/trash/*/out/best.pt | wc -c", "12582912\n0\n12582912")

	u.must("rm out/best.pt") // otherwise, the other files in out/ would stay as they are

	// The job ends only after --watch has fetched its log, and rc cp has reached the volume.
	u.says(0, `id=$(rc run --detach sh -c 'echo one >out/log; until test -e out/a; do sleep .1; done; echo two >>out/log')
		rc fetch $id out/log --watch & until grep -q one out/log; do sleep .1; done; rc cp src/a $id:out/; wait $!; echo $(cat out/log*)`, "(?m)^one two$")
	u.must(u.says(2, "rc cp src/a last:data/", `instead: (.*)`) + "; rc run test -e data/a")
	u.says(0, "rc cp last:. ../whole", `volume "out" is not included`)
	u.wants("rc cp last:out/step last:data/mine.csv -", "3\nmine")
	u.says(126, "rc run --volume gone=box:gone:outputs true", `rc volume add .*\n(?:rc: fetched.*\n)?exit`)
	u.says(3, "rc cp src/a last:gone/", "does not exist on box")

	u.says(0, "rc run --env N={n} --each n=1,2 sh step", `fetched 4 files .*: out/\n`)
	u.wants("cat out/a-*/j-*/step; ls a-*", "1\n1\nmembers.csv")
	member := u.must("ls out/a-* | head -1")
	u.wants("rc files "+member+" out -o name; rc cp "+member+":out ../member/; cat ../member/out/step", "out/at-1/w\nout/step\n1")
	u.wants("f=$(echo out/a-*/"+member+"/step); for name in $f out/step; do rm $f; rc fetch "+member+" $name; cat $f; done", "1\n1")

	// A directory that was only copied is not fetched until its user adds it.
	u.says(0, "for d in $(grep -o 'rc-volumes/[^:]*' .rc.yaml | sed s/{user}/ann/); do rc cp box:$d/ far:$d; done", "copied to far")
	add := u.says(0, "sed -i s/=box:/=far:/ .rc.yaml; rc run sh step", `not added it.* run: (.*)`)
	u.wants("cat out/step; "+add+" >&2; rc fetch; cat out/step", "3\n4")
	// The copy on the previous host replaces a newer file only on request.
	u.says(0, "rc fetch "+id+"; cat out/step", `(?s)no longer this project.*\n4\n`)
	u.wants("rc fetch "+id+" out/step; cat out/step; rc fetch; cat out/step", "3\n4")
	u.wants(`sed -i s/=far:/=box,far:/ .rc.yaml; rc run --hosts 2 --ignore-changes sh -c 'mktemp out/rank.XXXX' >&2; ls out/rank.* | wc -l; cat out/step`, "2\n4")
	add = u.says(0, "rc cp src/ far:plots; rc run --volume plots=far:plots:outputs true", `not added it.* run: (.*)`)
	u.must("test ! -e plots; " + add + "; rc fetch; test -e plots/a")
}

func TestACopyBetweenHostsSurvivesItsClientAndTheLeader(t *testing.T) {
	t.Parallel()
	c := startSlow(t, Options{Controllers: 3, Devices: 1})
	far := c.AddHost("far", 2)
	from, parent := c.Agent.TempDir(t), far.TempDir(t)+"/ann/yolo"
	size := copySize()
	want := bulk(t, c.Agent.Path(from+"/file"), size)
	start := func() *copying {
		return c.copying(t.Context(), t, far.Path(parent), "box:"+from+"/", "far:"+parent+"/data")
	}
	signal := func(p *copying, s syscall.Signal) {
		if err := p.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	p := start()
	p.stopAt(size / 5)
	signal(p, syscall.SIGKILL)
	if err := <-p.done; err == nil {
		t.Fatal("the copy finished before it was killed")
	}
	if _, err := os.Lstat(far.Path(parent + "/data")); err == nil {
		t.Fatal("an interrupted copy created the directory")
	}
	p = start()
	p.stopAt(p.arrived() + size/5)
	c.Leader().End(syscall.SIGKILL)
	signal(p, syscall.SIGCONT)
	if r := p.result(); r.Sent >= size {
		t.Errorf("the second copy started over: %+v", r)
	}
	if r := start().result(); r.Sent != 0 {
		t.Errorf("the third copy sent data: %+v", r)
	}
	if got := sumOf(t, far.Path(parent+"/data/file")); got != want {
		t.Errorf("the checksum is %s, want %s", got, want)
	}
}
