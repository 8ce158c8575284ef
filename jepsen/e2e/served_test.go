package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/internal/net/mux"
	"rcd/wire"
)

func TestAPreemptedJobFetchesACheckpointThatIsTooLargeToStore(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("settings", "preempt_after_ms", "0")
	c.MustRC("settings", "max_bundle_bytes", "4096")
	const script = `if [ -e out/sum ]; then echo $RC_DEVICE $(md5sum -c out/sum); else
		mkdir out; head -c 3M /dev/urandom > model; ln -s $PWD/model latest; md5sum latest > out/sum; echo written; fi
		exec sleep 1000`
	id := c.submit("run", "-n", "--detach", "--gpus", "1", "--preemptible", "--results", "out", "--", "sh", "-c", script)
	c.waitPrinted("written", "logs", id)
	c.AddHost("far", 1)
	other := c.occupy("box:gpu0")
	c.waitPrinted("far:gpu0 latest: OK", "logs", id)

	c.waitJob(c.occupy("far:gpu0"), "running")
	c.MustRC("kill", other)
	c.waitPrinted("box:gpu0 latest: OK", "logs", id)
	c.wantNotes(id)
}

func TestAReportFetchesLargeMembersFromADrainedHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	c.AddHost("far", 4)
	c.MustRC("settings", "max_bundle_bytes", "4096")
	sweep := c.submit("run", "-n", "--detach", "--gpus", "1", "--each", "seed=1-8", "--env", "SEED={seed}", "--results", "out", "--",
		"sh", "-c", "mkdir out; echo ${RC_DEVICE%:*} > out/host; head -c 100000 /dev/urandom > out/model; touch junk")
	c.MustRC("wait", sweep)
	c.MustRC("drain", "far")
	const report = `echo $(sort -u from/*/out/host) $(find from/j-* -type f | wc -l) $(cat from/*/out/* | wc -c)`
	c.wantOutput("box far 16 800032\n", "run", "-n", "--gpus", "1", "--from", sweep, "--", "sh", "-c", report)
	c.wantOutput("box far 8 32\n", "run", "-n", "--gpus", "1", "--from", sweep+":out/host", "--", "sh", "-c", report)
	c.desk(t).rc(126, `the nearest path is "out/model"`, "run", "--gpus", "1", "--from", sweep+":out/modle", "--", "true")
}

func TestAFetchShowsItsProgressAndSurvivesItsLeaderAndBothAgents(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Proxied: true})
	far := c.AddHost("far", 2)
	c.MustRC("settings", "max_bundle_bytes", "4096")
	c.MustRC("run", "-n", "-d", "box:gpu0", "--results", ".", "--", "sh", "-c", "head -c 200000000 /dev/urandom > model; md5sum model > sum")
	for _, n := range c.Nodes {
		n.Peers.Shape(func(d Direction) Condition {
			if d.Kind == mux.API && d.Return {
				return Condition{Delay: 20 * time.Millisecond}
			}
			return Condition{}
		})
	}
	id := c.submit("run", "-n", "--detach", "-d", "far:gpu0", "--from", c.lastJob().ID, "--", "md5sum", "-c", "sum")
	wait := c.follower(t.Context(), t, "wait", id)
	const progress = "of 200.0 MB from host box"
	c.waitPrinted(progress, "why", id)
	c.waitPrinted(progress, "describe", id)
	c.waitPrinted(`"from": "box"`, "describe", id, "-o", "json")

	var last wire.Fetch
	advance := func() {
		goal := last.Bytes + 12<<20 // more than the buffers on the way hold
		c.Eventually("progress", func() error {
			var now wire.Fetch
			if err := c.read(c.Leader(), "/v1/jobs/"+id+"/fetch", &now); err != nil || now.From == "" {
				return fmt.Errorf("no fetch: %v", err)
			}
			if now.Bytes < last.Bytes {
				t.Fatalf("the fetch went back from %+v to %+v", last, now)
			}
			last = now
			if now.Bytes < goal {
				return fmt.Errorf("%+v", now)
			}
			return nil
		})
	}
	advance()
	leader := c.Leader()
	leader.End(syscall.SIGKILL)
	advance()
	leader.Start(t)
	for _, agent := range []*Proc{c.Agent, far} {
		agent.End(syscall.SIGKILL)
		agent.Start(t)
		advance()
	}
	for _, n := range c.Nodes {
		n.Peers.Heal()
	}
	if code := wait.exit(t); code != 0 || !strings.Contains(wait.stderr.String(), progress) {
		t.Errorf("rc wait has the exit code %d, want 0 after %q", code, progress)
	}
	t.Log(wait.stderr)
	if earlier := c.job(id).EarlierAttempts; len(earlier) > 0 {
		t.Errorf("the job needed more attempts: %+v", earlier)
	}
}

func TestJobsWaitForTheFilesOfAHostThatIsOff(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2, OwnMachines: true})
	c.MustRC("settings", "max_bundle_bytes", "4096")
	c.loseHostsQuickly()
	const script = `echo has $(ls) .; head -c 100000 /dev/urandom > model; echo written; [ $RC_ATTEMPT != 1 ] || exec sleep 1000`
	train := func() string {
		id := c.submit("run", "-n", "--detach", "--gpus", "1", "--sync", dirWith(t, "input", ""), "--", "sh", "-c", script)
		c.waitPrinted("written", "logs", id)
		return id
	}
	patient, hasty := train(), train()
	c.MustRC("drain", "box", "--detach")
	c.MustRC("requeue", patient)
	c.MustRC("requeue", hasty)
	// Until the jobs have stopped, rc drain would also name them as what it is waiting for.
	c.waitJob(patient, "queued")
	c.waitJob(hasty, "queued")
	owner := c.job(patient).Submitter
	c.says(t, 0, []string{owner + "'s job " + patient, owner + "'s job " + hasty}, "drain", "box")
	c.PowerOff(c.Agent)
	c.waitPrinted("unhealthy", "devices", "-o", "json")
	c.AddHost("far", 1)

	advice := []string{"change", hasty, "--stop-waiting"}
	c.waitPrinted("rc "+strings.Join(advice, " "), "why", hasty)
	c.MustRC(advice...)
	c.says(t, 0, []string{"started without the files that it wrote on host box"}, "wait", hasty)

	c.Agent.Start(t)
	c.waitPrinted("has input model .", "logs", patient)
	c.wantNotes(patient)
}
