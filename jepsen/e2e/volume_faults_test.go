package e2e

import (
	"strings"
	"syscall"
	"testing"
)

func TestAVolumeSurvivesFaultsDuringAJob(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Disks: map[string]int64{"box": 200}})
	u := c.inProject("ann")
	u.must("rc volume add runs --outputs")
	start := func(step string) string {
		return u.must(`id=$(rc run --detach sh -ec 'echo ` + step + ` >>runs/log; echo started
				until test -e /dev/shm/` + step + `; do sleep 0.1; done
				head -c 11000000 /dev/zero >runs/next; mv runs/next runs/model')
			until rc logs $id | grep -q started; do sleep 0.1; done; echo $id`)
	}

	id := start("killed")
	c.Leader().End(syscall.SIGKILL)
	c.Agent.End(syscall.SIGKILL)
	c.onHost(c.Agent, "touch /dev/shm/killed")
	c.Agent.Start(t)
	u.wants("rc wait "+id+" >&2; rc fetch "+id+" >&2; cat runs/log; ls runs", "killed\nlog")

	id = start("full")
	free := c.Agent.FillDisk(t)
	c.onHost(c.Agent, "touch /dev/shm/full")
	if _, err := u.try("rc wait " + id); err == nil {
		t.Error("the job succeeded on a full disk")
	}
	free()
	u.wants("rc run stat -c %s runs/model", "11000000")
	u.wants("rc again "+id+" >&2; cat runs/log", "killed\nfull\nfull")
}

func TestTheAdviceForAWaitingJobMovesItsVolumes(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true", "far")
	c.awaitAccounts("per-user")
	u := c.inProject("ann")
	u.must(`rc volume add data --on box --ro; rc volume add runs --outputs
		rc run sh -c 'echo box >runs/log'; rc hold box:gpu0 --ttl 1h --reason busy --detach`)
	id := u.must("rc run --detach true")
	if other := c.colleague("bob").must("rc describe " + id + " -o json"); strings.Contains(other, "rc-volumes") {
		t.Errorf("another user sees the volumes: %s", other)
	}
	u.says(0, "set -e; "+strings.TrimSpace(u.says(0, "rc describe "+id, `((?:  rc .*\n)+)`))+" --yes", "")
	u.wants("rc run sh -c 'cat data/mine.csv >>runs/log'; cat runs/log", "box\nmine")
}
