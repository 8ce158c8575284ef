package agent

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/testing/await"
)

func TestAModelInTMPDIRStaysUntilItExpiresOrSpaceIsLow(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Env = map[string]string{"TMPDIR": shortDir(t)}
	var a *agent
	start := func() *running {
		return startAgentWith(t, config, func(d *Deps) { d.shaped = func(shaped *agent) { a = shaped } })
	}
	earlier := start()
	train := func(job uint64) (model string) {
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
	first, second := train(1), train(2)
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
		}, map[string]time.Time{})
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
}
