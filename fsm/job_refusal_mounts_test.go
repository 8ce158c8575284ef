package fsm

import (
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func (l *log) hangs(j *model.Job) {
	l.tb.Helper()
	l.ok(notStarted(l.wantJob(j.Number, model.JobAssigned),
		model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalNoResponse, Reason: "start: the volume does not respond"}))
}

func (l *log) lacksVolume(j *model.Job) {
	l.tb.Helper()
	l.ok(notStarted(l.wantJob(j.Number, model.JobAssigned),
		model.Outcome{Origin: model.OriginJob, Refusal: model.RefusalDirectory, CwdMissing: true, Reason: "start: no volume"}))
}

// reportUnresponsive reports all mount points of a host that do not respond.
func (l *log) reportUnresponsive(host string, points ...string) {
	l.tb.Helper()
	b := &command.LabelsReplace{Host: host, Instance: "i1", Source: model.Detected}
	for _, d := range l.m.View().DevicesOn(host) {
		set := model.DeviceLabels{Name: d.Name}
		for _, label := range d.Detected {
			if label.Key != "rcd_mounts_unresponsive" {
				set.Labels = append(set.Labels, model.KV{Key: label.Key, Value: label.Value})
			}
		}
		for key, value := range (model.MountFaults{Unresponsive: points}).Labels() {
			set.Labels = append(set.Labels, model.KV{Key: key, Value: value})
		}
		b.Sets = append(b.Sets, set)
	}
	l.ok(b)
}

func (l *log) sweepAfter(ms int64) {
	l.tb.Helper()
	l.advanceMS(ms)
	l.ok(&command.Sweep{})
}

func TestAJobWaitsForAFileServerWithoutADevice(t *testing.T) {
	l := workHosts(t, "a", "b")
	l.reportUnresponsive("a", "/nfs", "/old")
	l.reportUnresponsive("b", "/nfs")
	j := l.queued(synced())
	l.hangs(j)
	l.hangs(j)
	l.wantWaitReason(j, WaitRefused, "file server")
	other := l.wantJob(l.queued(synced()).Number, model.JobAssigned)
	l.ok(exited(other, "i1", 0))
	l.sweepAfter(maxRefusalPauseMS)
	l.wantJob(j.Number, model.JobQueued)

	l.sweepAfter(reportedPauseMS)
	l.hangs(j)
	l.hangs(j)
	l.reportUnresponsive("a", "/old")
	if j = l.wantJob(j.Number, model.JobAssigned); j.RetriesUsed() != 0 || j.Phase().RanBefore {
		t.Errorf("the job has used an attempt: %+v", j)
	}
}

func TestAJobTriesAgainSoonIfNoHostWatchesItsFileServer(t *testing.T) {
	l := workHosts(t, "a")
	j := l.queued(synced())
	l.hangs(j)
	l.sweepAfter(refusalPauseMS / 2)
	l.wantJob(j.Number, model.JobQueued)
	l.sweepAfter(refusalPauseMS)
	l.wantJob(j.Number, model.JobAssigned)
}

func TestAJobDoesNotTryAWholeFleetWhileItsFileServerIsDown(t *testing.T) {
	var hosts []string
	for i := range model.MaxRefusals + 2 {
		hosts = append(hosts, fmt.Sprintf("host%02d", i))
	}
	l := workHosts(t, hosts...)
	j := l.queued(synced())
	for range model.MaxRefusals {
		l.hangs(j)
	}
	l.wantWaitReason(j, WaitRefused, "file server")
	l.sweepAfter(maxRefusalPauseMS)
	l.wantJob(j.Number, model.JobAssigned)
}

func TestNoJobWaitsForAFileServerBelowItsLevel(t *testing.T) {
	l := beganAt(t, levelFileServers-1)
	l.bundleHost("a", model.ProtocolResults)
	j := l.queued(synced())
	l.hangs(j)
	l.wantNoHost(j, "does not respond")
}

func TestMissingVolumesMakeNoDeviceSuspect(t *testing.T) {
	l := workHosts(t, "a")
	for i := range 2 * suspectAfter {
		s := synced()
		s.Submitter, s.Retries = fmt.Sprint("user", i), 2
		j := l.queued(s)
		l.lacksVolume(j)
		l.wantJob(j.Number, model.JobFailed)
	}
	if d := l.m.View().DevicesOn("a")[0]; !d.Free() || d.Suspect != "" {
		t.Errorf("the device is %+v", d)
	}
}

func TestAJobWithAMistypedVolumeDoesNotWaitForTheHostOfItsSource(t *testing.T) {
	l := workHosts(t, "a", "b")
	source := l.finished("a", 0)
	j := l.queued(reading(source))
	l.ok(unsaved(source, model.UnsavedTooLarge))
	l.lacksVolume(l.wantHost(j, "a"))
	if reason := l.wantJob(j.Number, model.JobFailed).EndReason; !strings.Contains(reason, "a: no volume") {
		t.Errorf("the reason is %q", reason)
	}
}

func TestAJobTriesAgainSecondsAfterItsVolumeMayHaveBeenSynced(t *testing.T) {
	for name, c := range map[string]struct {
		level       uint32
		submitter   string
		lateRefusal bool
		want        model.JobState
	}{
		"its submitter's copy":     {level: levelResumedSyncs, submitter: "ann", want: model.JobAssigned},
		"a refusal after the copy": {level: levelResumedSyncs, submitter: "ann", lateRefusal: true, want: model.JobAssigned},
		"another user's copy":      {level: levelResumedSyncs, submitter: "bob", want: model.JobQueued},
		"below the level":          {level: levelResumedSyncs - 1, submitter: "ann", want: model.JobQueued},
	} {
		t.Run(name, func(t *testing.T) {
			l := withVolumeHosts(beganAt(t, c.level))
			s := withVolume(synced(), "data", "a")
			s.Submitter = "ann"
			j := l.queued(s)
			if !c.lateRefusal {
				l.hangs(j)
				l.sweepAfter(refusalPauseMS / 2)
			}
			sync := copying("a:gpu0")
			sync.Submitter = c.submitter
			l.ok(exited(l.queued(sync), "i1", 0))
			if c.lateRefusal {
				l.hangs(j)
			}
			l.sweepAfter(syncPauseMS / 3)
			l.wantJob(j.Number, model.JobQueued)
			l.sweepAfter(syncPauseMS)
			if l.wantJob(j.Number, c.want).State == model.JobAssigned { // one copy causes one try
				l.hangs(j)
				l.sweepAfter(2 * syncPauseMS)
				l.wantJob(j.Number, model.JobQueued)
			}
		})
	}
}
