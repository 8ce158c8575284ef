package agent

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// inabilities returns what an agent reports that it cannot do, or "".
func inabilities(a *agent) (text string) {
	var device model.Device
	for _, label := range a.facts.Detected("gpu1") {
		device.Detected = append(device.Detected, model.Label{Key: label.Key, Value: label.Value})
	}
	for _, n := range device.Inabilities() {
		text += fmt.Sprintf("%v: %s; %s\n", n.Ability, n.Detail, n.Remedy)
	}
	return text
}

func TestAHostReportsAFullDiskUntilItHasRoom(t *testing.T) {
	c := newControl(t)
	var a *agent
	var free atomic.Int64
	var s *bundleServer
	startAgentWith(t, testConfig(dataDir(t), c), func(d *Deps) {
		d.shaped = func(shaped *agent) {
			a, s = shaped, serveBundle(shaped, "true", nil)
			a.files.Stat = func(dir string) (room.Disk, error) {
				return room.Disk{Dir: dir, Size: room.Space{Bytes: 1 << 40, Files: 1 << 20}, Free: room.Space{Bytes: free.Load(), Files: 1 << 20}}, nil
			}
		}
	})
	await.True(t, "the report", func() bool { return strings.HasPrefix(inabilities(a), "files: no room") })
	withFiles := func(start *wire.StartJob) { start.Bundle = &model.Bundle{ID: s.id.String()} }
	for job := uint64(1); job <= maxStartFailures; job++ {
		c.want(job, withFiles, "true")
		if o := c.outcome(t, job); o.Refusal != model.RefusalNoRoom || len(o.Faults) > 0 {
			t.Errorf("job %d: %+v", job, o)
		}
	}
	free.Store(1 << 39)
	await.True(t, "its withdrawal", func() bool { return inabilities(a) == "" })
}

func TestAMissingWorkingDirectoryIsReportedAndIsNoRefusal(t *testing.T) {
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	c.want(1, func(s *wire.StartJob) { s.Cwd = "/no/such/directory" }, "true")
	if o := c.outcome(t, 1); !o.CwdMissing || o.Origin != model.OriginJob || o.Refusal != model.RefusalNone {
		t.Errorf("%+v", o)
	}
	c.want(2, nil, "/no/such/program")
	if o := c.outcome(t, 2); o.CwdMissing || !o.ProgramMissing || o.Refusal != model.RefusalNone {
		t.Errorf("%+v", o)
	}
}

func TestRoomChecksSlowDownWhenTheyAreCostly(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		time.Millisecond:       time.Second,
		200 * time.Millisecond: 4 * time.Second,
		time.Minute:            maxRoomPause,
	} {
		if got := roomPause(time.Second, took); got != want {
			t.Errorf("after a check of %v, the pause is %v, want %v", took, got, want)
		}
	}
}
