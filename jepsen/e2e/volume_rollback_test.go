package e2e

import (
	"path"
	"testing"
)

func TestACheckpointIsRolledBack(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	u := c.inProject("ann")
	u.must(`rc volume add out --outputs
		echo 'mkdir -p out/final; cd out; echo $1 | tee final/config.json final/model.pt >loss.csv; truncate -s 11M final/model.pt' >train
		echo 'cat out/final/config.json; head -n1 out/final/model.pt' >show`)
	const upload = `which you replaced(?s).*discard that version: (rc volume sync [^\n]*)`
	u.wantsNoWarning("rc run sh train good; rc fetch last out/final; cp -a out/final ../good; rc run sh train bad; rc fetch last out/final; rc run true")

	restore := "rm -r out/final; cp -a ../good out/final; "
	sync := u.says(2, restore+"rc again last", upload)
	u.says(2, "rc run true", upload)
	u.says(0, "rc run --ignore-changes true", "ignoring this change")
	u.wantsNoWarning("rc run true")
	u.says(3, "rc volume sync --yes", "no data volume")
	u.says(2, sync, `permanently overwrite 2 files(?s).*add --yes`)
	// The hint must suggest rc volume sync, because rc cp would overwrite without asking.
	u.says(0, "rc volume add out", `discard that work[^\n]*: rc volume sync out`)
	u.wants("rc run sh show", "bad\nbad")
	u.must(sync + " --yes")
	u.wants("rc run sh show", "good\ngood")
	u.wantsNoWarning("rc run true; rc fetch last out/final; test ! -e out/final/config.volume.json; rc run true")

	// The backup equals the last download.
	u.must("rc run sh train worse; rc run touch out/final/stray.json")
	u.wants("sh show", "good\ngood")
	// The first choice restores the host's version, and the second backs it up.
	u.wants(u.says(2, restore+"rc run true", `which you replaced\s+[^:]*: (.*)`)+"; rc run sh show; sh show; head -qn1 .rc/displaced/*/out/final/[cm]*", "worse\nworse\nworse\nworse\ngood\ngood")
	u.must(u.says(2, "cp -a out/final ../copy; rm -r out/final; mv ../copy out/final; rc run true", `which you replaced\s+[^:]*: (.*)`) + "; rc run true")
	u.must(u.says(2, restore+"rc run true", `Back up the version[^:]*: (.*)`) + " --yes")
	u.wants("head -qn1 .rc/saved/*/out/final/[cm]*", "worse\nworse")
	u.wants("rc run sh -c 'sh show; ls out/final'", "good\ngood\nconfig.json\nmodel.pt")
	u.must("mkdir out/one; echo 1 >out/one/last.ckpt; truncate -s 11M out/one/last.ckpt; rc volume sync out/one --yes")
	u.must("mv out/one ../one; rc run --ignore-changes truncate -s 12M out/one/last.ckpt; rm -rf out/one; mv ../one out")
	u.must(u.says(2, "rc run true", upload) + " --yes")

	// The job's weights were never fetched.
	u.must("rc wait $(rc run --detach sh -c 'mkdir out/new; echo bad >out/new/w.pt'); mkdir out/new; echo good >out/new/w.pt")
	u.must(u.says(2, "rc run true", `"out/new/w.pt", which you replaced(?s:.*?)Back up the version[^:]*: (.*)`) + " --yes")
	u.wants("rc run cat out/new/w.pt; cat .rc/saved/*/out/new/w.pt", "good\nbad")
	u.wantsNoWarning("rc volume clear out/new --yes >/dev/null 2>&1; echo toy >out/new/w.pt; rc run true; rm -r out/new")

	// A deleted run starts again, and the first choice keeps its weights.
	u.must("rc run sh -c 'mkdir -p out/two/ck; echo 1 >out/two/a.log; truncate -s 11M out/two/ck/last.ckpt'; rm -r out/two")
	remove := u.says(2, "rc run true", `weights in "out/two", which you deleted\s+[^:]*: (.*)`)
	u.must(remove + "; rc run test ! -e out/two; test -s .rc/saved/*/out/two/ck/last.ckpt")
	// Repeating that line would delete weights that it has not saved.
	u.says(1, "rc run sh -c 'mkdir -p out/two/ck; truncate -s 12M out/two/ck/last.ckpt'; "+remove, "mkdir")
	u.must("rc run test -s out/two/ck/last.ckpt; rc volume clear out/two --yes; rm -rf out/two")

	// Weights that exist only on the host are never deleted.
	u.must("rc run touch out/final/optimizer.pt; rm -f out/final/optimizer.pt; echo edited >out/final/config.json")
	startAgentWith(t, u.env).refuses("&& rc volume sync out/final)", "run", `{"command":"true","sync":%q,"max_runtime":"1h"}`, u.home)
	const refused = "rc volume sync out/final --yes --force"
	u.says(0, u.says(125, refused, `upload single files: (.*)`)+" --yes", "mix of two checkpoints")
	u.wants("rc run sh -c 'sh show; ls out/final/opt*'", "edited\ngood\nout/final/optimizer.pt")
	u.must(u.says(125, refused, `sync again: (.*)`) + " --yes; " + refused)

	// A conflict copy (loss.volume.csv) does not count as a local change, and is not uploaded.
	u.must("echo mine >out/loss.csv; rc run sh -c 'echo job >out/loss.csv'; test -e out/loss.volume.csv")
	u.wantsNoWarning("touch out/loss.volume.csv out/.DS_Store out/.x.rc-part; rc run --detach true; rc wait last")
	u.must("rc volume sync out --yes")
	u.wants("rc run sh -c 'cat out/loss*; ls -A out'", "mine\nfinal\nloss.csv\none")

	id := u.must(`id=$(rc run --detach sh -c 'echo started; sleep 600'); until rc logs $id | grep -q started; do sleep 0.1; done; echo $id`)
	force := u.says(125, restore+"rc volume sync out/final --yes", id+`(?s).*Sync anyway: ([^\n]*)`)
	u.says(0, force+" --yes", "warning: running jobs.*"+id)
	u.must("rc kill " + id + "; rc wait " + id + " || true")

	// The volume's name suffices to finish an interrupted sync.
	dir := c.onHost(c.Agent, "ls -d "+c.Agent.home+"/rc-volumes/*/*/out")
	u.must("rc run sh -c 'sh train worst; touch out/other.pt'; rm -f out/other.pt; " + restore + "true")
	u.must("head -c 100000000 /dev/urandom >>out/final/model.pt")
	u.must("rc volume sync out/final --yes & until [ -e " + c.Agent.Path(path.Dir(dir)+"/.out.rc/syncing") + " ]; do kill -0 $!; done; kill -9 $!; rc kill --mine")
	u.says(125, "rc fetch last out/final", "mix of two versions")
	u.says(125, "rc volume sync out/loss.csv --yes", "Finish it first: rc volume sync out/final")
	u.must(`id=$(rc run --detach --ignore-changes sh show); timeout 60 sh -c "until rc why $id | grep -q interrupted; do sleep 0.1; done"; rc kill $id`)
	u.says(0, "rc volume sync out --yes", "finishing the interrupted sync of out/final")
	u.wants("rc run sh -c 'sh show; ls out/other.pt'", "good\ngood\nout/other.pt")
}
