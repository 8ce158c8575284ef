package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/wire"
)

func TestAVolumeThatFillsASingleMachineCostsNoResultsAndCanBeCleared(t *testing.T) {
	t.Parallel()
	c, _ := startOnOneDisk(t)
	ann, bob := c.inProject("ann"), c.inProject("bob")
	model := bob.must("id=$(rc run --detach sh -c 'head -c 3000000 /dev/zero > model.pt'); rc wait $id >&2; echo $id")
	ann.must("rc volume add runs --outputs")
	restartAgent := func() {
		c.Agent.End(syscall.SIGKILL)
		c.Agent.Start(t)
	}
	// The agent's cleanup runs every second, so a model that still exists after three seconds was
	// kept deliberately.
	modelStays := func() {
		t.Helper()
		time.Sleep(3 * time.Second)
		c.waitFiles(c.Agent, model+"/model.pt", 1)
	}

	// The volume first grows until the free space is just below the reserve, so that deleting the
	// model would restore the reserve. It then fills the disk completely, and takes any space that
	// becomes free. The job keeps the file open throughout, so that the agent can identify the job.
	job := ann.must(`rc run --detach -d box:gpu1 sh -c '
		fallocate -l $(stat -f -c "%a %b %S" . | (read free size block; echo $(((free - size / 10) * block + 1000000)))) runs/big
		until test -e /dev/shm/fill; do sleep 0.1; done
		while :; do cat /dev/zero; printf x; sleep 0.01; done >>runs/big 2>/dev/null'`)
	c.statusHas("volumes", true)
	modelStays()
	restartAgent()
	modelStays()

	c.onHost(c.Agent, "touch /dev/shm/fill")
	c.refusedSubmit("is full")
	cause := regexp.MustCompile(`ann's volumes use .* MB, and job ` + job + ` is writing to them`)
	c.Eventually("one alarm for the full machine", func() error {
		out, _, _ := c.exitOf("", "status", "-o", "json")
		var status wire.Status
		if err := json.Unmarshal([]byte(out), &status); err != nil {
			return err
		}
		alarms := slices.DeleteFunc(status.OwnProblems(), wire.Problem.Minor)
		if len(alarms) != 1 || !cause.MatchString(alarms[0].Message) {
			return fmt.Errorf("got %+v", alarms)
		}
		return nil
	})
	c.statusHas("is full", true)
	c.Nodes[0].End(syscall.SIGKILL)
	c.Nodes[0].Start(t)
	restartAgent()
	c.refusedSubmit("is full")
	ann.says(0, "rc kill "+job, "")
	c.state(job, "killed")
	// Each listing runs a copy job, whose records and Raft entries need disk space.
	ann.must("for i in $(seq 50); do timeout 20 rc volume list | grep -q ready || { echo listing $i failed >&2; exit 1; }; done")
	ann.says(0, "rc volume clear runs --yes && rc volume list", `runs +\w+ +box +ready +0 `)
	c.UntilRC("run", "--", "true")
	bob.wants("rc fetch "+model+" >&2; stat -c %s model.pt", "3000000")
	c.checkNoCrash()
}

func TestAJobThatFillsItsDiskKeepsItsErrorAndBlamesNoGPU(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 64}})
	u := c.inProject("ann")
	const cause = "the host's disk was full"
	for run := range 8 {
		// Vary the amount of output before the error, and thus the free space in the log's last
		// block.
		id := u.must(fmt.Sprintf(`rc run --detach sh -c 'head -c %d /dev/zero | tr "\0" .; cat /dev/zero >big'`, run%4*1300))
		u.says(1, "rc wait "+id, "")
		logs := u.must("rc logs " + id + " 2>&1")
		if !strings.HasSuffix(logs, "No space left on device\nrc: "+cause) || strings.Contains(logs, "missing") {
			t.Errorf("run %d logged %q", run, strings.TrimLeft(logs, "."))
		}
		u.says(0, "rc why "+id, cause)
		if out := u.must("rc devices -o json; rc status || true"); strings.Contains(out, "quick failures") {
			t.Fatalf("run %d made the GPU suspect: %s", run, out)
		}
		c.Eventually("the deletion", func() error {
			_, err := u.try("rc files " + id + " --delete")
			return err
		})
	}
}

func TestAResultLargerThanTheFreeSpaceOfItsHostCanBeDownloaded(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 64}})
	u := c.inProject("ann")
	// The host keeps the results of a failed job even on a full disk.
	job := u.must(`id=$(rc run --detach sh -c '
		head -c $(stat -f -c "%a %S" . | (read free block; echo $((free * block - 8000000)))) /dev/zero >model.pt
		exit 1'); rc wait $id >&2 || true; echo $id`)
	u.must("timeout 60 rc cp " + job + ":model.pt . && test $(stat -c %s model.pt) -gt 32000000")
}
