package agent

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

func TestAModelInTMPDIRStaysUntilItExpiresOrSpaceIsLow(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Env = map[string]string{"TMPDIR": shortDirIn(t, memoryTempDir)}
	var a *agent
	start := func() *running {
		return startAgentWith(t, config, func(d *Deps) { d.shaped = func(shaped *agent) { a = shaped } })
	}
	earlier := start()
	train := func(job uint64) string {
		time.Sleep(20 * time.Millisecond) // so that the times of the records differ
		output := c.printed(t, job, nil, `cd "$TMPDIR"; mkdir run; touch run/model.pt run/log.txt scratch; echo "$TMPDIR"`)
		temp, note, _ := strings.Cut(output, "\n")
		if !strings.Contains(note, "rc cp --no-clobber box:gpu0:"+temp+"/run/ ") {
			t.Errorf("the job's end says %q", note)
		}
		await.True(t, "the cleanup", func() bool { return len(a.tempDirs.AllKept()) == int(job) })
		if exists(temp, "scratch") || exists(temp, "run", "log.txt") {
			t.Error("other files stay")
		}
		return filepath.Join(temp, "run", "model.pt")
	}
	first, second, third := train(1), train(2), train(3)
	earlier.stop()
	start()
	await.True(t, "the first check of the disks", func() bool { return !a.files.Copes(0) })

	kept := a.tempDirs.AllKept()
	expire := func(now time.Time, isLow func() bool) {
		a.expireKeptModels(now, func(string) (room.Disk, error) {
			d := room.Disk{Size: room.Space{Bytes: 100, Files: 100}, Free: room.Space{Bytes: 100, Files: 100}}
			if isLow() {
				d.Free.Bytes = 1
			}
			return d, nil
		}, false, map[string]time.Time{})
	}
	want := func(when string, firstStays, secondStays bool) {
		t.Helper()
		if exists(first) != firstStays || exists(second) != secondStays {
			t.Fatalf("%s, the models exist: %t and %t", when, exists(first), exists(second))
		}
	}
	never := func() bool { return false }
	expire(kept[0].Since.Add(hostenv.KeepModels-time.Second), never)
	want("after a restart", true, true)
	expire(time.Now(), func() bool { return exists(first) })
	want("on a low disk", false, true)
	expire(kept[1].Since.Add(hostenv.KeepModels), never)
	want("after 7 days", false, false)
	stayed := exists(third)
	a.expireKeptModels(time.Now(), func(string) (room.Disk, error) { return room.Disk{}, nil }, true, map[string]time.Time{})
	if !stayed || exists(third) {
		t.Errorf("a model on a tmpfs exists before memory is low: %t, and after: %t", stayed, exists(third))
	}
}

func TestAJobInsideAHoldReportsNoModels(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Env = map[string]string{"TMPDIR": shortDir(t)}
	startAgent(t, config)
	c.want(1, func(s *wire.StartJob) { s.Kind = model.KindHold })
	await.True(t, "the hold", func() bool { return c.isRunning(1) })
	if got := c.printed(t, 2, inside(1), `touch "$TMPDIR/model.pt"`); got != "" {
		t.Errorf("a job inside the hold prints %q", got)
	}
}
