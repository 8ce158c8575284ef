package e2e

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rcd/internal/testing/exe"
)

const trainingsPage = "docs/run/long-trainings.md"

// stepOf waits until a program of testdata/recipes has printed where it starts or stops.
func (c *Cluster) stepOf(id string, attempt, rank int, verb string) int {
	c.t.Helper()
	line := fmt.Sprintf("attempt %d rank %d %s at step ", attempt, rank, verb)
	c.waitPrinted(line, "logs", id)
	step, _ := strconv.Atoi(regexp.MustCompile(line + `(\d+)`).FindStringSubmatch(c.MustRC("logs", id))[1])
	return step
}

// slowLinks limits each direction between a host and the controllers to 10 Mbit/s.
func (c *Cluster) slowLinks() {
	rates := map[Direction]*Rate{}
	for _, host := range c.Hosts {
		rates[Direction{From: host.ID}] = &Rate{BitsPerSecond: 10e6}
		rates[Direction{From: host.ID, Return: true}] = &Rate{BitsPerSecond: 10e6}
	}
	for _, n := range c.Nodes {
		n.Peers.Shape(func(d Direction) Condition { return Condition{Rate: rates[Direction{From: d.From, Return: d.Return}]} })
	}
}

// guidesCommand returns the first command of the guide for a detached job whose signal is due after two seconds.
func guidesCommand(t *testing.T, flags, program string) string {
	t.Helper()
	return strings.NewReplacer("4h", "5m2s", "-- python train.py", "--sync . --detach "+flags+" -- "+program).Replace(recipeWith(t, trainingsPage, "rc run"))
}

// survivesPlannedStops takes a training on two hosts through its time limit, a preemption, and a drain during
// which the leader dies.
func (d *desk) survivesPlannedStops(program string, fileBytes int) {
	d.AddHost("far", 2)
	d.MustRC("settings", "preempt_after_ms", "0")
	d.slowLinks()
	data := make([]byte, fileBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	d.write("data", string(data))
	id := d.runRecipe(guidesCommand(d.t, "--hosts 2 --gpus 1 --preemptible --results model", program))
	// This job preempts nothing, and keeps the training in the queue until it has a longer limit.
	blocker := d.submit("run", "-n", "--detach", "--preemptible", "--priority", "10", "-d", "box:gpu0", "--", "sleep", "1000")
	continues := func(attempt int) {
		d.t.Helper()
		want := d.stepOf(id, attempt-1, 0, "stops")
		for rank := range 2 {
			stopped, started := d.stepOf(id, attempt-1, rank, "stops"), d.stepOf(id, attempt, rank, "starts")
			if stopped != want || started != want || want == 0 {
				d.t.Fatalf("attempt %d of rank %d: stopped at %d and started at %d, want %d:\n%s", attempt, rank, stopped, started, want, d.MustRC("logs", id))
			}
		}
	}
	d.stepOf(id, 1, 0, "stops")
	d.waitJob(blocker, "running")
	d.UntilRC("extend", id, "2h")
	d.MustRC("kill", blocker)
	continues(2)

	d.MustRC("run", "-n", "-d", "far:gpu0", "--", "true")
	continues(3)

	leader := d.Leader()
	d.MustRC("drain", "box", "--detach")
	leader.End(syscall.SIGKILL)
	d.stepOf(id, 3, 0, "stops")
	d.MustRC("undrain", "box")
	continues(4)
	d.wantNotes(id)
	if j := d.job(id); j.Requeues != 1 || j.Preemptions != 2 {
		d.t.Errorf("%d requeues and %d preemptions, want 1 and 2", j.Requeues, j.Preemptions)
	}
	d.MustRC("kill", id)
}

func TestATrainingOnTwoHostsSurvivesEachPlannedStop(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Proxied: true})
	c.recipeDesk(t, "stand_in.py").survivesPlannedStops("/usr/bin/python3 train.py", 1e6)
}

func TestFrameworksOnTwoHostsSurviveEachPlannedStop(t *testing.T) {
	for framework, text := range map[string]string{"trainer": "class SaveAtStop", "lightning": "class ExitAtStop", "loop": "training.step()"} {
		t.Run(framework, func(t *testing.T) {
			d := startWithFrameworks(t, bin, Options{Controllers: 3, Devices: 1, Proxied: true}).recipeDesk(t, "stopped.py")
			d.write("recipe.py", recipeWith(t, trainingsPage, "class Stop")+"\n"+recipeWith(t, trainingsPage, text))
			d.survivesPlannedStops("torchrun train.py "+framework, 8e6)
		})
	}
}

func TestFrameworksSaveWithTheGuidesFirstCommand(t *testing.T) {
	for framework, text := range map[string]string{"trainer": "enable_jit_checkpoint", "lightning": "save_on_exception"} {
		t.Run(framework, func(t *testing.T) {
			d := startWithFrameworks(t, bin, Options{Controllers: 1, Devices: 1}).recipeDesk(t, "stopped.py")
			d.write("recipe.py", recipeWith(t, trainingsPage, text))
			id := d.runRecipe(guidesCommand(t, "", "python train.py "+framework))
			// Trainer can save before the update of its last step.
			if stopped, started := d.stepOf(id, 1, 0, "stops"), d.stepOf(id, 2, 0, "starts"); started == 0 || started < stopped-1 {
				t.Errorf("stopped at step %d, and started at %d:\n%s", stopped, started, d.MustRC("logs", id))
			}
			d.MustRC("kill", id)
		})
	}
}

func TestARankThatStartsLateGetsItsSignalWithTheOthersWithoutALeader(t *testing.T) {
	t.Parallel()
	const late = 3 // seconds
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	dir := c.SharedDir()
	if err := exe.Write(filepath.Join(dir, "acquire"), fmt.Sprintf("#!/bin/sh\n[ ! -e %s/0 ] || sleep %d\n", dir, late)); err != nil {
		t.Fatal(err)
	}
	c.reconfigure(c.Agent, "kind: simulated", "kind: simulated, on_acquire: "+dir+"/acquire")
	c.AddHost("far", 2)
	id := c.submit("run", "-n", "--detach", "--hosts", "2", "--gpus", "1", "--max-runtime", "66s", "--grace-signal=USR1@1m", "--cwd", dir, "--",
		"sh", "-c", `: >$NODE_RANK; trap 'date +%s.%N >$NODE_RANK; exit' USR1; echo ready; sleep 600 & wait`)
	c.waitPrinted("1: ready", "logs", id)
	c.Leader().End(syscall.SIGKILL)
	var at [2]float64
	for rank := range at {
		c.Eventually("the signal", func() error {
			text, _ := os.ReadFile(filepath.Join(dir, strconv.Itoa(rank)))
			_, err := fmt.Sscan(string(text), &at[rank])
			return err
		})
	}
	c.Nodes[0].Start(t)
	apart := math.Abs(at[1] - at[0])
	t.Logf("the signals are %.3f s apart", apart)
	if apart >= late-1 {
		t.Error("want both at the time of rank 0")
	}
}

func TestTheTimeLimitOfARequeuedJobSparesTheWorkers(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 3})
	outer := c.submit("run", "--detach", "--requeue", "--max-runtime", "16s", "--", "sh", "-c", "trap exit TERM; sleep 600 & wait")
	c.waitJob(outer, "running")
	inner := c.submit("run", "--detach", "--in", outer, "--", "sh", "-c", "exec 2>&-; "+saves)
	defer c.waitPrinted("worker 140", "logs", inner)
	var ids []string
	for _, script := range []string{`exec sh -c "$SAVES"`, `rc exec $RC_JOB_ID --env SAVES="$SAVES" -- sh -c 'eval "$SAVES"'; true`} {
		ids = append(ids, c.submit("run", "--detach", "--requeue", "--max-runtime", "6s", "--env", "SAVES="+saves,
			"--env", "RC_CONFIG="+filepath.Join(c.SharedDir(), "none"), "--env", "PATH="+filepath.Dir(bin.RC)+":"+os.Getenv("PATH"), "--", "sh", "-c", "exec 2>&-; "+script))
	}
	for _, id := range ids {
		c.waitPrinted("worker 140 ready", "logs", id)
		c.MustRC("kill", id)
	}
}

func TestEachRankKeepsItsOwnFilesAndGetsTheNewestOfTheOthers(t *testing.T) {
	t.Parallel()
	// Rank 0 writes in each attempt, and rank 1 only in the first.
	const script = `echo $RC_ATTEMPT on ${RC_DEVICE%:*}: $(cat own out/step of1 2>&-).
		mkdir -p out
		case $NODE_RANK$RC_ATTEMPT in
		0*) echo zero$RC_ATTEMPT >own; echo step$RC_ATTEMPT >out/step ;;
		11) echo one >own; echo shard >of1 ;;
		esac
		echo wrote $RC_ATTEMPT; exec sleep 1000`
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	c.AddHost("third", 3)
	c.MustRC("drain", "third")
	id := c.submit("run", "-n", "--detach", "--hosts", "2", "--gpus", "1", "--requeue", "--results", "model", "--", "sh", "-c", script)
	for i, hosts := range [][3]string{{"box", "far", "third"}, {"box", "far", "third"}, {"far", "third", "box"}, {"box", "far", "third"}} {
		last := i + 1
		c.waitPrinted(fmt.Sprint("0: wrote ", last), "logs", id)
		c.waitPrinted(fmt.Sprint("1: wrote ", last), "logs", id)
		c.MustRC("undrain", hosts[0])
		c.MustRC("undrain", hosts[1])
		c.MustRC("drain", hosts[2], "--detach")
		c.MustRC("requeue", id)
		c.waitPrinted(fmt.Sprintf("0: %d on %s: zero%d step%[3]d shard.", last+1, hosts[0], last), "logs", id)
		c.waitPrinted(fmt.Sprintf("1: %d on %s: one step%d shard.", last+1, hosts[1], last), "logs", id)
	}
	c.waitPrinted("0: wrote 5", "logs", id)
	c.MustRC("kill", id)
	c.exitOf("", "wait", id)
	c.waitPrinted("1: 1 on far: one step5 shard.", "logs", c.submit("again", id, "--resume", "--detach"))
}
