package e2e

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/net/mux"
	"rcd/wire"
)

// waitWork waits until the results of a job are in a state.
func (c *Cluster) waitWork(id, what string, reached func(*wire.Work) bool) {
	c.t.Helper()
	c.Eventually(fmt.Sprintf("results of %s that are %s", id, what), func() error {
		if w := c.job(id).Work; w == nil || !reached(w) {
			return fmt.Errorf("%+v", w)
		}
		return nil
	})
}

func allStored(w *wire.Work) bool { return w.Stored != nil && w.Stored.Complete }

// waitPrinted waits until rc prints a text to stdout, with any line breaks.
func (c *Cluster) waitPrinted(text string, args ...string) {
	c.t.Helper()
	c.Eventually(fmt.Sprintf("%q from rc %q", text, args), func() error {
		out, stderr, _ := c.exitOf("", args...)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			return fmt.Errorf("it printed:\n%s%s", out, stderr)
		}
		return nil
	})
}

// wantNotes checks that a job has one note for each text.
func (c *Cluster) wantNotes(id string, texts ...string) {
	c.t.Helper()
	notes := c.job(id).Work.Notes
	if !slices.EqualFunc(notes, texts, func(n wire.WorkNote, text string) bool { return strings.Contains(n.Message, text) }) {
		c.t.Errorf("job %s has the notes %+v, want %q", id, notes, texts)
	}
}

// occupy runs a job on a device as soon as that is free, before jobs without a priority. It returns its ID.
func (c *Cluster) occupy(device string) string {
	c.t.Helper()
	return c.submit("run", "-n", "--detach", "--priority", "10", "-d", device, "--", "sleep", "1000")
}

func TestAJobFindsItsLastFilesOnEachHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	c.MustRC("settings", "preempt_after_ms", "0")
	const script = `echo $RC_ATTEMPT@${RC_DEVICE%:*} >> steps; rm -f only*; touch only$RC_ATTEMPT
		mkdir -p __pycache__; touch __pycache__/$RC_ATTEMPT
		echo $(cat input steps) only* __pycache__/* .
		exec sleep 1000`
	other := c.occupy("far:gpu0")
	id := c.submit("run", "-n", "--detach", "--gpus", "1", "--preemptible", "--sync", dirWith(t, "input", "in\n"), "--", "sh", "-c", script)
	c.waitPrinted("in 1@box only1 __pycache__/1 .", "logs", id)

	// On its host, the directory stays untouched.
	c.MustRC("requeue", id)
	c.waitPrinted("in 1@box 2@box only2 __pycache__/1 __pycache__/2 .", "logs", id)

	first := c.occupy("box:gpu0")
	c.waitJob(first, "running")
	c.MustRC("kill", other)
	c.waitPrinted("in 1@box 2@box 3@far only3 __pycache__/3 .", "logs", id)

	// The first host still has the directory of the second attempt.
	c.waitJob(c.occupy("far:gpu0"), "running")
	c.MustRC("kill", first)
	c.waitPrinted("in 1@box 2@box 3@far 4@box only4 __pycache__/4 .", "logs", id)
	c.wantNotes(id)
	if left, _ := filepath.Glob(filepath.Join(c.Agent.DataDir, "files", "old-*")); len(left) > 0 {
		t.Errorf("the host keeps %q, although the cluster has stored these results", left)
	}
}

// This is the rule below feature level 5. served_test.go has the present one.
func TestAJobWithTooLargeResultsIsBoundUntilItsOwnerReleasesIt(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Env: []string{"RCD_MAX_FEATURE_LEVEL=4"}})
	c.MustRC("settings", "preempt_after_ms", "0")
	c.MustRC("settings", "max_bundle_bytes", "4096")
	const script = `echo $RC_DEVICE has *; head -c 100000 /dev/urandom > secret-name; echo written; [ $RC_ATTEMPT = 2 ] || exec sleep 1000`
	id := c.submit("run", "-n", "--detach", "--gpus", "1", "--preemptible", "--sync", dirWith(t, "input", ""), "--", "sh", "-c", script)
	c.waitPrinted("written", "logs", id)
	other := c.occupy("box:gpu0")
	c.AddHost("far", 1)
	c.waitPrinted("bound to host box, which cannot store its results, because they are larger than max_bundle_bytes; "+
		"the host tries again every 10 minutes; to start elsewhere without them: rc change "+id+" --no-results", "why", id)
	c.statusHas(id+" is pinned to host box", true)
	if all := c.MustRC("why", id) + c.MustRC("status"); strings.Contains(strings.ReplaceAll(all, "> secret-name", ""), "secret-name") {
		t.Errorf("all users can see the name of a result:\n%s", all)
	}

	c.MustRC("change", id, "--no-results")
	c.says(t, 0, []string{"attempt 2 started without the files that it wrote on host box", "larger than max_bundle_bytes"}, "wait", id)
	c.waitPrinted("far:gpu0 has input written", "logs", id)
	c.statusHas("pinned", false)

	// A failed upload changes no exit code, and binds the jobs that need the results.
	c.MustRC("kill", other)
	c.says(t, 0, []string{"larger than max_bundle_bytes"}, "run", "-n", "-d", "far:gpu0", "--results", "big", "--", "sh", "-c", "head -c 100000 /dev/urandom > big")
	source := c.lastJob().ID
	c.wantOutput("far:gpu0 100000\n", "run", "-n", "--gpus", "1", "--from", source, "--", "sh", "-c", "echo $RC_DEVICE $(wc -c < big)")
	c.waitPrinted("1 file, 100.0 kB, only on host far", "describe", source)
	c.wantRefusal("only on host far", "run", "-n", "-d", "box:gpu0", "--from", source, "--", "true")
}

func TestADrainWaitsForTheUploadOfResults(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Proxied: true})
	const script = `echo $RC_DEVICE >> steps; echo $(cat steps); [ $RC_ATTEMPT = 2 ] || exec sleep 1000`
	id := c.submit("run", "-n", "--detach", "--gpus", "1", "--results", "steps", "--", "sh", "-c", script)
	c.waitPrinted("box:gpu0", "logs", id)
	c.AddHost("far", 1)

	c.Nodes[0].Peers.Cut(func(kind mux.Type) bool { return kind == mux.API })
	drain := c.follower(t.Context(), t, "drain", "box")
	c.waitPrinted("drain", "devices")
	c.MustRC("requeue", id)
	c.waitPrinted("bound to host box until that host has stored its results", "why", id)
	c.Eventually("a drain that waits", func() error {
		if text := drain.stderr.String(); !strings.Contains(text, "the upload of the results of "+id) {
			return fmt.Errorf("it printed %q", text)
		}
		return nil
	})
	c.Nodes[0].Peers.Heal()
	if code := drain.exit(t); code != 0 {
		t.Fatalf("rc drain: exit code %d\n%s", code, drain.stderr)
	}
	c.PowerOff(c.Agent)
	c.MustRC("wait", id)
	c.wantOutput("box:gpu0\nbox:gpu0 far:gpu0\n", "logs", id)
	c.wantNotes(id)
}

func TestTwentyMembersOnTwoHostsFeedOneReport(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	c.AddHost("far", 4)
	sweep := c.submit("run", "-n", "--detach", "--gpus", "1", "--each", "seed=1-20", "--results", "score", "--",
		"sh", "-c", "echo {seed} ${RC_DEVICE%:*} > score; touch junk; [ {seed} != 13 ]")
	const report = `cat from/members.csv; for dir in from/j-*; do echo ${dir#from/},$(ls $dir),$(tr ' ' , < $dir/score),, ; done`
	reader := csv.NewReader(strings.NewReader(c.MustRC("run", "-n", "--gpus", "1", "--from", sweep, "--after-any", sweep, "--", "sh", "-c", report)))
	reader.FieldsPerRecord = -1
	rows, err := reader.ReadAll()
	if err != nil || len(rows) != 41 || strings.Join(rows[0], ",") != "job,array,state,exit_code,seed" {
		t.Fatalf("the report has the rows %q, error %v", rows, err)
	}
	scores, hosts := map[string]string{}, map[string]bool{}
	for _, row := range rows[21:] {
		scores[row[0]], hosts[row[3]] = row[1]+" "+row[2], true
	}
	for i, row := range rows[1:21] {
		want := []string{row[0], sweep, "succeeded", "0", fmt.Sprint(i + 1)}
		if i+1 == 13 {
			want[2], want[3] = "failed", "1"
		}
		if !slices.Equal(row, want) || scores[row[0]] != "score "+want[4] {
			t.Errorf("the member %q has %q, want %q with only its score", row, scores[row[0]], want)
		}
	}
	if len(hosts) != 2 {
		t.Errorf("the members ran on %v, want two hosts", hosts)
	}

	// A source without --results is stored when a job needs it.
	c.MustRC("run", "-n", "-d", "box:gpu0", "--sync", dirWith(t, "input", ""), "--", "sh", "-c", "echo late > made")
	c.wantOutput("made late\n", "run", "-n", "-d", "far:gpu0", "--from", c.lastJob().ID, "--", "sh", "-c", "echo * $(cat made)")
}

func TestEachRankStartsWithTheResultsOfAll(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	gate := filepath.Join(c.SharedDir(), "gate")
	// In the second attempt, only rank 1 changes the file that both have received.
	script := `me=$RC_ATTEMPT.$NODE_RANK; mkdir -p out; had=$(echo $(grep -r . out | sort))
		case $me in
		1.*) echo $me > out/both; echo $me > out/shard$NODE_RANK;;
		2.1) echo $me > out/both; ` + bin.RC + ` save;;
		esac
		echo $me had $had .
		` + waitForFile(gate)
	id := c.submit("run", "-n", "--detach", "--hosts", "2", "--gpus", "1", "--results", "out", "--", "sh", "-c", script)
	ranks := []string{id, "j-2"}
	for rank, job := range ranks {
		c.waitPrinted(fmt.Sprintf("1.%d had .", rank), "logs", job)
	}
	c.MustRC("requeue", id)
	for rank, job := range ranks {
		c.waitPrinted(fmt.Sprintf("2.%d had out/both:1.0 out/shard0:1.0 out/shard1:1.1 .", rank), "logs", job)
	}
	if stored := c.job(id).Work.Stored; stored == nil || stored.Complete || stored.Files != 5 {
		t.Errorf("stored: %+v, want 2 files of the first attempt of rank 0, and the 3 that rank 1 has saved", stored)
	}
	touch(t, gate)
	c.MustRC("wait", id)
	c.wantNotes(id)
	c.wantOutput("2.1\n1.0\n1.1\n", "run", "-n", "--gpus", "1", "--from", id, "--", "cat", "out/both", "out/shard0", "out/shard1")

	// All hosts of a script have one path, with the ID that rc has printed.
	dir := dirWith(t, "task", "echo $SLURM_PROCID $SLURM_SUBMIT_DIR > task$SLURM_PROCID")
	j := submitBatch(t, c, "srun sh $SLURM_SUBMIT_DIR/task", "-N2", "--gpus-per-node=1", "--sync", dir)
	j.ends("succeeded")
	path := filepath.Join(c.Agent.HostDataDir, "files", j.id)
	if c.Separate() {
		c.wantOutput(fmt.Sprintf("0 %s\n1 %[1]s\n", path), "run", "-n", "--gpus", "1", "--from", j.id, "--", "cat", "task0", "task1")
	}
}

func TestResultsAreReadAsTheUserOfTheJob(t *testing.T) {
	t.Parallel()
	account := fmt.Sprintf(`printf 'root:x:0:0::/root:/bin/sh\nrc-test:*:%d:%[1]d::/tmp:/bin/sh\n' >/tmp/passwd && mount --bind /tmp/passwd /etc/passwd &&
		printf 'root:x:0:\nlab:x:%d:rc-test\n' >/tmp/group && mount --bind /tmp/group /etc/group &&
		mkdir -m 700 /tmp/private && echo secret > /tmp/private/key`, sessionUID, sessionUID+1)
	c := startAs(t, "rc-test", 1, account)
	run := func(script string) string {
		id := c.submit("run", "-n", "--detach", "--results", ".", "--", "sh", "-c", script)
		c.MustRC("wait", id)
		return id
	}

	links := run("ln -s /tmp/private/key file; ln -s /tmp/private dir; echo mine > own")
	c.waitWork(links, "stored", allStored)
	c.wantOutput(fmt.Sprintf("/tmp/private/key\n/tmp/private\nmine\n%d\n", sessionUID),
		"run", "-n", "--from", links, "--", "sh", "-c", "readlink file dir; cat own; ! cat file 2>/dev/null && stat -c %u own")

	closed := run("echo x > closed; chmod 0 closed")
	c.waitWork(closed, "unreadable", func(w *wire.Work) bool { return w.Unsaved == "unreadable" && w.Stored == nil })
	c.says(t, 125, []string{"not saved, because the user of the job cannot read"}, "run", "-n", "--results", ".", "--", "sh", "-c", "echo x > closed; chmod 0 closed; "+bin.RC+" save")

	// Another user has written a file that the job can read by one of its groups.
	id := c.submit("run", "-n", "--detach", "--results", ".", "--", "sh", "-c", "echo in $PWD; "+waitForFile("done"))
	c.waitPrinted("in /", "logs", id)
	dir := c.Agent.Path(strings.Fields(c.MustRC("logs", id))[1])
	writeText(t, filepath.Join(dir, "shared"), "of the lab\n")
	if err := os.Chown(filepath.Join(dir, "shared"), 0, sessionUID+1); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(dir, "shared"), 0o640); err != nil {
		t.Fatal(err)
	}
	c.wantOutput("of the lab\n", "exec", "-n", id, "--", "sh", "-c", "cat shared && "+bin.RC+" save")
}
