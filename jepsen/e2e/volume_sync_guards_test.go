package e2e

import (
	"strings"
	"syscall"
	"testing"
)

// keepsTheFullDataset cuts a local dataset to a sample, and tries to sync it.
func (u colleague) keepsTheFullDataset() {
	u.c.t.Helper()
	const rows = "rc run grep -c . data/train.csv"
	u.must(`seq 400000 >data/train.csv; mkdir extra; echo 1 >extra/a; rc volume add data; rc volume add extra
		rc run truncate -s 50M data/cache; seq 100 >data/train.csv; echo 2 >extra/a`)
	u.must(u.says(125, "rc volume sync --yes", `(?s)train.csv.*most of the data.*: (rc volume sync data --ignore-changes)`))
	u.says(0, "rc volume sync --yes --force", `skipped "data"`)
	u.wants("rc run cat extra/a; "+rows, "2\n400000")
	force := u.says(125, "rc volume sync data --yes", `(?s).*: (rc volume sync data --force)`)
	u.wants(force+" --yes >&2; "+rows, "100")

	u.must("seq 400000 | tee data/train.csv >data/val.csv; seq 200000 >data/test.csv; rc volume sync data; seq 100 >data/val.csv")
	u.says(2, "rc volume sync", `shrink 1 file .*val.csv`)
	u.says(125, "rm data/train.csv; rc volume sync --yes", "most of the data")
	u.wants("rc volume sync --yes --no-delete >&2; "+rows, "400000")
}

// copiesLinks adds a volume with links to another disk, and follows rc's advice to copy their targets.
func (u colleague) copiesLinks(flags string) {
	u.c.t.Helper()
	u.must(`mkdir -p linked/sub disk; echo 1 | tee linked/labels >disk/a; ln -s "$PWD/disk" linked/images
		ln -s ../../disk/a linked/sub/file; ln -s /absent linked/broken
		mkdir disk/.ssh; touch disk/.ssh/id_rsa; ln -s ../disk/.ssh/id_rsa linked/key; ln -s "$PWD/disk" disk/loop`)
	u.must(u.says(0, "rc volume add linked "+flags, `instead: (rc volume sync .*)`))
}

func TestVolumeSyncKeepsOnlyCopies(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.keepsTheFullDataset()

	const read = "rc run cat linked/labels linked/images/a linked/sub/file"
	u.copiesLinks("")
	u.wants(read, "1\n1\n1")
	u.wants("touch disk/a; rc run find linked/ -type f -name key -o -name id_rsa", "")
	for _, edit := range []string{"echo 2 >disk/a", "echo 3 >disk/b"} {
		u.must(u.says(2, edit+"; "+read, `(?s)would not see your changes.*?: +((?:mkdir|rc) [^\n]*)`))
	}
	u.wants(read+" linked/images/b", "1\n2\n2\n3")

	t.Log("a new link is followed only on request, and only with consent if git tracks it")
	u.must(`mkdir other; echo 4 >other/c; ln -s ../other linked/new; echo 6 >other/.env; ln -s ../other/.env linked/rest
		git add -f linked/new linked/rest`)
	follow := u.says(0, "rc volume sync linked", `"new".*\s*.*instead: (.*)`)
	u.says(2, follow, `/new" to ".*/other" and .*/rest" to ".*/other/.env", which git tracks`)

	t.Log("a job cannot make a sync follow a link")
	u.must("git rm -q --cached linked/new linked/rest; rc run sh -c 'rm linked/new; mkdir linked/new; touch linked/new/job'")
	u.wants("for i in 1 2; do rc volume sync linked --no-delete >&2; done; rc run ls linked/new/", "job")
	follow = u.says(125, "rc volume sync linked --force --yes", `outside links: +(.*)`)
	u.says(0, follow, `other/.env", which may contain secrets; to exclude it, remove the link "rest"`)
	u.wants("rc run cat linked/new/c", "4")

	t.Log("a sync ends the refusal for a file that has become a link to no data")
	u.says(2, "ln -sf /dev/null linked/rest; "+read, "linked/rest")
	u.must(u.says(125, "rc volume sync linked", `without deleting: +(.*)`) + "; " + read)
	u.must("rm linked/rest; rc volume sync linked --yes")

	t.Log("the volume keeps the only copy, and jobs notice if it is cleared")
	u.wants("mv other gone; rc run cat linked/new/c", "4")
	u.says(125, "rc volume sync linked --force --yes", "only copy")
	u.wants("mkdir other; rc run cat linked/new/c", "4") // an empty mount point
	u.must(u.says(125, "rc volume sync linked --force --yes", `without deleting: +(.*)`))
	u.wants("rc run cat linked/new/c", "4")
	u.says(2, "echo 5 >gone/c; rmdir other; mv gone other; "+read, "linked/new/c")
	u.must("rc volume sync linked; rc volume clear linked/new --yes")
	u.says(2, read, "no record")
}

func TestEveryHostReceivesTheTargetsOfLinks(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.copiesLinks("--on box,far --ro")
	u.wants("rm -r disk; rc run --hosts 2 cat linked/images/a | sort", "0: 1\n1: 1")
}

func TestVolumeSyncGivesUpOnAFrozenHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	if !c.Separate() {
		t.Skip("the hosts need their own homes: run the tests as root")
	}
	far := c.AddHost("far", 2)
	c.MustRC("settings", "unknown_silence_ms", "9s")
	u := c.inProject("ann")
	u.must("rc volume add data --on box,far --ro; echo second >data/mine.csv")
	if err := far.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = far.Signal(syscall.SIGCONT) }() // fails only if the agent has exited
	// A transfer would wait for five minutes.
	if out := u.says(125, "timeout 120 rc volume sync", "(?s).*could not reach far"); strings.Contains(out, "not connected to the leader") {
		t.Errorf("the controllers are blamed for the frozen host: %s", out)
	}
	u.wantsSameData("")
}

func TestVolumeSyncNamesTheJobsThatItAffects(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	if !c.Separate() {
		t.Skip("the hosts need their own homes: run the tests as root")
	}
	far := c.AddHost("far", 2)
	u := c.inProject("ann")
	u.must("rc volume add data --on box,far --ro")
	start := func(flags string) string {
		return u.must("id=$(rc run --detach " + flags + " sh -c 'echo started; sleep 600'); until rc logs $id | grep -q started; do sleep 0.1; done; echo $id")
	}
	preempted := start("--preemptible -d box:gpu0")
	start("--priority 5 --volume data= -d box:gpu0")
	start("--volume data= -d far:gpu0")
	queued := u.must("rc run --detach -d far:gpu0 cat data/mine.csv")
	u.says(2, "echo second >data/mine.csv; rc volume sync", `warning: preempted.*: `+preempted+`\n.*change the files of `+preempted+" between attempts;")

	u.must("rc kill " + preempted)
	far.End(syscall.SIGTERM)
	u.says(2, "rc volume sync", "old files on unreachable far for "+queued)
	u.says(125, "rc volume sync --yes", "when far is back: "+queued)
}
