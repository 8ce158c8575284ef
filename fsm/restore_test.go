package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// backup returns the snapshot of a backup, after a test of its header and its digest.
func (l *log) backup() []byte {
	l.tb.Helper()
	header := BackupHeader{Cluster: "old", Secret: "s3cret", Node: "c1", SavedMS: 7, Links: [][]byte{{1}}}
	var b bytes.Buffer
	if err := l.m.View().WriteBackup(&b, header); err != nil {
		l.tb.Fatal(err)
	}
	got, v, err := ReadBackup(bytes.NewReader(b.Bytes()))
	if err != nil || !reflect.DeepEqual(got, header) || v.Digest() != l.m.Digest() || v.Index() != l.index {
		l.tb.Fatalf("read %+v, %s, %v", got, v, err)
	}
	return contents(l.tb, l.m)
}

// restore uploads a snapshot and restores it.
func (l *log) restore(backup []byte, how command.BackupRestore) command.Result {
	l.tb.Helper()
	how.Upload = fmt.Sprint("upload", l.index)
	for part := range slices.Chunk(backup, MaxBackupPart) {
		l.ok(&command.BackupPart{Upload: how.Upload, Number: how.Parts, Data: part})
		how.Parts++
	}
	return l.one(&how)
}

// elsewhere returns a new cluster, in which a backup of a lost one was restored an hour later.
func (l *log) elsewhere(backup []byte, queue bool) *log {
	l.tb.Helper()
	next := newLog(l.tb)
	next.stamp = l.stamp + hourMS*nsPerMS
	next.begin(featureLevel)
	next.ok(&command.TokenCreate{Hash: secretHash("new"), Name: "root", Role: model.RoleAdmin, TTLMS: hourMS})
	if r := next.restore(backup, command.BackupRestore{Lost: "old", Queue: queue}); r.Code != command.OK {
		l.tb.Fatalf("%s: %s", r.Code, r.Message)
	}
	return next
}

// TestARestoreKeepsWhatHasHappened: settings, quotas and deleted history return. Revocations, results
// and later jobs stay.
func TestARestoreKeepsWhatHasHappened(t *testing.T) {
	l := box(t)
	l.ok(&command.QuotaSet{User: "ann", Devices: 3})
	l.ok(&command.TokenCreate{Hash: secretHash("stolen"), Name: "eve", Role: model.RoleAdmin})
	old := l.running(l.queued(pinned("box:gpu0")))
	l.ok(exited(old, "i1", 0))
	ended := l.running(l.queued(pinned("box:gpu0")))
	queued := l.queued(pinned("box:gpu0"))
	backup := l.backup()

	l.ok(&command.QuotaSet{User: "ann", Off: true})
	l.ok(&command.QuotaSet{User: "bob", Devices: 0})
	l.ok(configured("max_finished", 0))
	l.ok(&command.JobPrune{Limit: 10})
	if l.job(old.Number) != nil {
		t.Fatal("the job was not pruned")
	}
	l.ok(&command.TokenRevoke{Target: "eve"})
	l.ok(&command.TokenCreate{Hash: secretHash("later"), Name: "ann", Role: model.RoleClient})
	l.ok(exited(ended, "i1", 3))
	l.ok(exited(l.running(l.job(queued.Number)), "i1", 0))
	later := l.running(l.queued(pinned("box:gpu1")))
	last, generation := l.m.View().LastJob(), l.m.View().Generation()

	if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK {
		t.Fatalf("%s: %s", r.Code, r.Message)
	}
	v := l.m.View()
	if n, ok := v.Quota("ann"); n != 3 || !ok {
		t.Errorf("the quota of ann is %d, %v", n, ok)
	}
	if _, ok := v.Quota("bob"); ok {
		t.Error("bob has a quota")
	}
	if v.Token(secretHash("stolen")) != nil || v.Token(secretHash("later")) == nil {
		t.Error("the tokens are those of the backup")
	}
	l.wantJob(old.Number, model.JobSucceeded)
	l.wantJob(ended.Number, model.JobFailed)
	l.wantJob(queued.Number, model.JobSucceeded)
	l.wantJob(later.Number, model.JobRunning)
	l.wantDevice("box:gpu1", model.DeviceBusy, model.ReasonNone)
	if v.Settings().MaxFinished == 0 || v.Generation() != generation+1 || v.LastJob() != last || v.parts.len() > 0 {
		t.Errorf("max_finished %d, generation %d, last job %d, %d parts", v.Settings().MaxFinished, v.Generation(), v.LastJob(), v.parts.len())
	}
	l.ok(exited(later, "i1", 0))
}

// TestHostsKeepTheJobsOfALostTable: the hosts know which jobs run. The backup may have earlier ones.
func TestHostsKeepTheJobsOfALostTable(t *testing.T) {
	l := box(t)
	l.ok(register("far", "i1", spec("gpu0", 0), spec("gpu1", 0)))
	l.ok(&command.TokenCreate{Hash: secretHash("box"), Name: "box", Role: model.RoleAgent})
	runs := l.running(l.queued(pinned("box:gpu0")))
	ends := l.running(l.queued(pinned("box:gpu1")))
	replaced := l.running(l.queued(pinned("far:gpu0")))
	queued := l.queued(pinned("box:gpu0"))
	backup := l.backup()
	l.ok(exited(ends, "i1", 0))
	l.ok(exited(replaced, "i1", 0))
	later := l.running(l.queued(pinned("far:gpu0")))
	hold := l.running(l.queued(holdOf("far:gpu1", 600)))
	within := l.running(l.ok(submit(inside(hold))).Jobs[0])

	next := l.elsewhere(backup, false)
	v := next.m.View()
	if v.Token(secretHash("box")) == nil || v.Token(secretHash("new")) == nil || v.Cluster() != "old" || next.job(queued.Number) != nil {
		t.Errorf("tokens %v, cluster %q, queued job %+v", v.Tokens(), v.Cluster(), next.job(queued.Number))
	}
	if ago := v.NowMS() - v.ReplacedAt().UnixMilli(); ago < -2000 || ago > 2000 || !l.m.View().ReplacedAt().IsZero() {
		t.Errorf("replaced %d ms ago; the lost table: %v", ago, l.m.View().ReplacedAt())
	}
	for _, id := range []string{"box:gpu0", "box:gpu1", "far:gpu0", "far:gpu1"} {
		next.wantDevice(id, model.DeviceUnknown, model.ReasonNone) // no host is in contact
	}

	b := register("box", "i1", spec("gpu0", 3600), spec("gpu1", 0)) // the same process
	b.Devices[0].Begun, b.Devices[1].Begun, b.Jobs = runs.Lease, ends.Lease, []model.JobRef{ref(runs)}
	next.ok(b)
	next.wantJob(runs.Number, model.JobRunning)
	next.wantJob(ends.Number, model.JobRunning) // until the host reports its result
	next.ok(exited(ends, "i1", 0))
	next.wantJob(ends.Number, model.JobSucceeded)
	next.wantDevice("box:gpu1", model.DeviceReady, model.ReasonNone)

	b = register("far", "i2", spec("gpu0", 0), spec("gpu1", 0))
	b.Devices[0].Begun, b.Devices[1].Begun, b.Jobs = later.Lease, hold.Lease, []model.JobRef{ref(within), ref(later), ref(hold)}
	next.ok(b)
	next.wantJob(replaced.Number, model.JobLost)
	for _, j := range []*model.Job{later, hold, within} {
		if row := next.wantJob(j.Number, model.JobRunning); row.Submitter != UnknownSubmitter || row.Lease != j.Lease || !slices.Equal(row.Devices, j.Devices) {
			t.Errorf("adopted %+v", row)
		}
		next.wantDevice(j.Devices[0], model.DeviceBusy, model.ReasonNone)
	}
	fresh := next.queued(pinned("far:gpu0"))
	next.wantJob(fresh.Number, model.JobQueued)
	next.ok(&command.JobKill{Job: later.Number, Admin: true})
	next.ok(exited(later, "i2", 1))
	next.wantJob(fresh.Number, model.JobAssigned)
	next.ok(exited(within, "i2", 0))
	next.ok(exited(hold, "i2", 0))
	next.wantDevice("far:gpu1", model.DeviceReady, model.ReasonNone)

	// Another agent process reports a job that this table has placed, and one that it has never had.
	b = register("far", "i3", spec("gpu0", 0), spec("gpu1", 0))
	j := next.job(fresh.Number)
	b.Devices[0].Begun, b.Devices[1].Begun = j.Lease, j.Lease+1
	b.Jobs = []model.JobRef{ref(j), {Job: j.Number + 1, Lease: j.Lease + 1}}
	next.ok(b)
	if next.job(j.Number+1) != nil {
		t.Error("a job was adopted that no lost table can have placed")
	}
}

func TestQueuedJobsOfALostTableReturnOnlyOnRequest(t *testing.T) {
	l := box(t)
	runs := l.running(l.queued(pinned("box:gpu0")))
	started, waits := l.queued(pinned("box:gpu0")), l.queued(pinned("box:gpu0"))
	backup := l.backup()
	l.ok(exited(runs, "i1", 0))
	started = l.running(l.job(started.Number))
	next := l.elsewhere(backup, true)
	b := register("box", "i1", spec("gpu0", 3600), spec("gpu1", 0))
	b.Devices[0].Begun, b.Jobs = started.Lease, []model.JobRef{ref(started)}
	next.ok(b)
	next.wantJob(runs.Number, model.JobLost)
	if j := next.wantJob(started.Number, model.JobRunning); j.Submitter != "ann" || j.Lease != started.Lease {
		t.Errorf("adopted %+v", j)
	}
	next.wantJob(waits.Number, model.JobQueued)
	next.ok(exited(started, "i1", 0))
	next.wantJob(waits.Number, model.JobAssigned)
}

// TestARecoveredControllerBeginsAGeneration: once for each recovery.
func TestARecoveredControllerBeginsAGeneration(t *testing.T) {
	l := box(t)
	runs := l.running(l.queued(pinned("box:gpu0")))
	queued := l.queued(pinned("box:gpu0"))
	lost := model.JobRef{Job: runs.Number + 5, Lease: runs.Lease + 5} // from an entry that the survivor does not have
	recovered := func(generation uint64) *View {
		t.Helper()
		l.term++
		l.ok(&command.EpochBegin{Node: "c1", WallMS: l.stamp / nsPerMS, Generation: generation})
		return l.m.View()
	}
	first := recovered(2)
	if first.Generation() < 2 || first.LastJob() < 1e9 || first.Agent("box").Instance != "" {
		t.Errorf("generation %d, last job %d, agent %+v", first.Generation(), first.LastJob(), first.Agent("box"))
	}
	b := register("box", "i1", spec("gpu0", 3600), spec("gpu1", 0))
	b.Devices[0].Begun, b.Devices[1].Begun, b.Jobs = runs.Lease, lost.Lease, []model.JobRef{ref(runs), lost}
	l.ok(b)
	l.wantJob(runs.Number, model.JobRunning)
	l.wantJob(lost.Job, model.JobRunning)
	l.wantJob(queued.Number, model.JobQueued)
	if again := recovered(2); again.Generation() != first.Generation() || again.Agent("box").Instance != "i1" {
		t.Errorf("generation %d after %d", again.Generation(), first.Generation())
	}
	if next := recovered(3); next.Generation() <= first.Generation() || next.LastJob() <= first.LastJob() {
		t.Errorf("generation %d, last job %d", next.Generation(), next.LastJob())
	}
}

func TestRefusedRestoresChangeNothing(t *testing.T) {
	l := box(t)
	backup := l.backup()
	part := func(upload string, number uint32, data []byte) *command.BackupPart {
		return &command.BackupPart{Upload: upload, Number: number, Data: data}
	}
	l.refused(command.BadRequest, part("a", 0, nil))
	l.refused(command.BadRequest, part("a", maxBackupParts, backup))
	l.refused(command.RestoreRefused, part("a", 1, backup))
	l.refused(command.RestoreRefused, &command.BackupRestore{Upload: "a"})
	half := len(backup) / 2
	l.ok(part("a", 0, backup[:half]))
	l.refused(command.RestoreRefused, part("a", 2, backup[half:]))
	l.refused(command.RestoreRefused, part("b", 1, backup[half:]))
	l.refused(command.RestoreRefused, &command.BackupRestore{Upload: "a", Parts: 2})
	l.refused(command.RestoreRefused, &command.BackupRestore{Upload: "b", Parts: 1})
	l.refused(command.BadRequest, &command.BackupRestore{Upload: "a", Parts: 1}) // incomplete
	l.ok(part("a", 1, backup[half:]))
	l.refused(command.RestoreRefused, &command.BackupRestore{Upload: "a", Parts: 2, Lost: "old"}) // this cluster has a host
	l.ok(part("b", 0, append(slices.Clone(backup), 0)))
	l.refused(command.BadRequest, &command.BackupRestore{Upload: "b", Parts: 1})
	l.advanceMS(maxUploadAgeMS)
	l.ok(&command.Sweep{})
	if !l.m.View().PruneNeeded() {
		t.Error("the upload stays forever")
	}
	l.ok(&command.JobPrune{})
	if v := l.m.View(); v.PruneNeeded() || v.parts.len() > 0 {
		t.Errorf("%d parts", v.parts.len())
	}
}

// TestNoNumberIsIssuedTwiceAfterARestore restores old backups of random clusters, in place or after
// their loss, also several times in a row and the same backup twice. The laws must hold at every index.
func TestNoNumberIsIssuedTwiceAfterARestore(t *testing.T) {
	const rounds, entries = 20, 200
	random := rand.New(rand.NewPCG(seedOf(t), 2))
	s := drawStream(t, seeded{random}, 4, firstLevel, entries)
	l := s.l
	l.check = false // the cost of a check grows with the state
	var backups [][]byte
	var issued model.Token // Number is the highest number of a token
	var jobs, leases uint64
	adopted := 0
	var earlier *View // some entries before the end of a round
	for round := range rounds {
		at := random.IntN(entries)
		for i := range entries {
			if s.step(); i == at {
				earlier = l.m.View()
			}
			if err := l.m.CheckEntry(); err != nil {
				t.Fatal(err)
			}
			adopted += countEvents(l.events, command.EventJobAdopted)
		}
		if l.term != l.m.View().Term() {
			l.lead()
		}
		v := l.m.View()
		jobs, leases, issued.Number = max(jobs, v.meta.LastJob), max(leases, v.meta.LastLease), max(issued.Number, v.meta.LastToken)
		if len(backups) < 3 || random.IntN(2) == 0 {
			backups = append(backups, contents(t, l.m))
		}
		old := backups[random.IntN(len(backups))]
		l.advanceMS(2000)
		if round%2 == 0 {
			if r := l.restore(old, command.BackupRestore{}); r.Code != command.OK {
				t.Fatalf("%s: %s", r.Code, r.Message)
			}
		} else {
			lost := v
			l = l.elsewhere(old, random.IntN(2) == 0)
			l.check, s.l = false, l
			for _, a := range lost.Agents() { // the hosts return with what they really run
				l.one(s.returns(lost, earlier, a))
				adopted += countEvents(l.events, command.EventJobAdopted)
				if err := l.m.Check(); err != nil {
					t.Fatal(err)
				}
			}
			if v := l.m.View(); v.meta.LastJob <= jobs || v.meta.LastLease <= leases || v.meta.LastToken <= issued.Number {
				t.Fatalf("the next job is %d after %d, the next lease %d after %d, the next token %d after %d",
					v.meta.LastJob+1, jobs, v.meta.LastLease+1, leases, v.meta.LastToken+1, issued.Number)
			}
		}
		if err := l.m.Check(); err != nil {
			t.Fatal(err)
		}
		if v := l.m.View(); v.meta.LastJob < jobs || v.meta.LastLease < leases || v.meta.LastToken < issued.Number {
			t.Fatalf("a number is issued twice: %+v after job %d, lease %d and token %d", v.meta, jobs, leases, issued.Number)
		}
	}
	if adopted == 0 {
		t.Error("no job was adopted")
	}
	m := New(Options{PanicOnInvariant: true}) // another controller has the same state
	for _, e := range l.entries {
		if _, _, err := m.Apply(e.index, e.term, e.data); err != nil {
			t.Fatal(err)
		}
	}
	if m.Digest() != l.m.Digest() || restored(t, m).Digest() != m.Digest() {
		t.Error("the digests differ")
	}
}

func countEvents(events []command.Event, kind command.EventKind) (n int) {
	for _, e := range events {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

// returns returns the registration of a host with the jobs that a lost table has placed there. The
// host may have started a job without a report, and may still have jobs of an earlier view.
func (s *stream) returns(lost, earlier *View, a *model.Agent) *command.AgentRegister {
	b := &command.AgentRegister{Host: a.Host, MachineID: a.MachineID, BootID: a.BootID, Instance: fmt.Sprint("i", s.instances[a.Host])}
	for _, d := range lost.DevicesOn(a.Host) {
		b.Devices = append(b.Devices, model.DeviceSpec{Name: d.Name, Begun: d.HighestLease})
	}
	for _, j := range slices.Concat(lost.LiveJobsOn(a.Host), earlier.LiveJobsOn(a.Host)) {
		runs := j.State == model.JobRunning && j == lost.Job(j.Number)
		if (runs || s.c.upTo(2) == 0) && !slices.Contains(b.Jobs, ref(j)) {
			b.Jobs = append(b.Jobs, ref(j))
		}
	}
	return b
}

// TestAHostKeepsTheJobsInsideAHoldOfTheBackup: the table has the lease of the hold, but not the job.
func TestAHostKeepsTheJobsInsideAHoldOfTheBackup(t *testing.T) {
	l := box(t)
	hold := l.running(l.queued(holdOf("box:gpu1", 600)))
	retried := pinned("box:gpu0")
	retried.Retries = 2
	before := l.running(l.queued(retried))
	backup := l.backup()
	within := l.running(l.ok(submit(inside(hold))).Jobs[0])
	l.ok(exited(before, "i1", 0))
	after := l.running(l.queued(pinned("box:gpu0")))

	next := l.elsewhere(backup, false)
	b := register("box", "i2", spec("gpu0", 3600), spec("gpu1", 0))
	b.Devices[0].Begun, b.Devices[1].Begun, b.Jobs = after.Lease, hold.Lease, []model.JobRef{ref(within), ref(after), ref(hold)}
	next.ok(b)
	if row := next.wantJob(within.Number, model.JobRunning); row.Hold != hold.Number || row.Submitter != "ann" {
		t.Errorf("%+v", row)
	}
	next.wantJob(before.Number, model.JobLost) // it has succeeded, so it must not run again
	next.wantJob(after.Number, model.JobRunning)
	next.ok(exited(within, "i2", 0))
	next.wantJob(hold.Number, model.JobRunning)
	next.ok(exited(hold, "i2", 0))
	next.wantDevice("box:gpu1", model.DeviceReady, model.ReasonNone)
}

// TestHistoriesOfTwoTablesCanBeCombined: a job outlives its hold. A table that has lost the hold adopts
// the job alone, and starts another one inside it. So the backups disagree about the job in the middle.
func TestHistoriesOfTwoTablesCanBeCombined(t *testing.T) {
	l := box(t)
	beforeHold := l.backup()
	hold := l.running(l.queued(holdOf("box:gpu1", 600)))
	withHold := l.backup()
	middle := l.running(l.ok(submit(inside(hold))).Jobs[0])
	l.ok(exited(hold, "i1", 0))
	l.ok(exited(middle, "i1", 0))
	middleInHold := l.backup()

	adopting := func(t *testing.T, from *log, backup []byte) *log {
		next := from.elsewhere(backup, false)
		next.tb = t
		b := register("box", "i2", spec("gpu0", 3600), spec("gpu1", 0))
		b.Devices[1].Begun, b.Jobs = hold.Lease, []model.JobRef{ref(middle)}
		next.ok(b)
		return next
	}
	startInside := func(next *log) *model.Job {
		j := next.ok(submit(model.JobSpec{Of: middle.Number, Submitter: UnknownSubmitter, Command: []string{"true"}})).Jobs[0]
		next.ok(started(j, "i2"))
		return j
	}
	restore := func(next *log, backup []byte) {
		if r := next.restore(backup, command.BackupRestore{}); r.Code != command.OK {
			next.tb.Fatalf("%s: %s", r.Code, r.Message)
		}
	}

	t.Run("the inner job is active", func(t *testing.T) {
		next := adopting(t, l, beforeHold)
		inner := startInside(next)
		next.ok(exited(middle, "i2", 0))
		next.ok(configured("max_finished", 0))
		next.ok(&command.JobPrune{Limit: 10})
		restore(next, middleInHold)
		if row := next.wantJob(middle.Number, model.JobSucceeded); row.Hold != hold.Number {
			t.Errorf("%+v", row)
		}
		next.ok(exited(inner, "i2", 0))
		next.wantDevice("box:gpu1", model.DeviceReady, model.ReasonNone)
	})
	t.Run("the inner job has ended", func(t *testing.T) {
		second := adopting(t, l, beforeHold)
		inner := startInside(second)
		second.ok(exited(inner, "i2", 0))
		third := adopting(t, second, withHold)
		restore(third, second.backup())
		third.wantJob(inner.Number, model.JobSucceeded)
		if row := third.wantJob(middle.Number, model.JobRunning); row.Hold != hold.Number {
			t.Errorf("%+v", row)
		}
		third.ok(exited(middle, "i2", 0))
	})
}

// TestAJobOfTheBackupNeverCountsAsUnordered: the new cluster counts its terms from 1 again. In the same
// term, its leader cannot know whether the lost one has ordered the job.
func TestAJobOfTheBackupNeverCountsAsUnordered(t *testing.T) {
	l := box(t)
	l.lead()
	j := l.queued(pinned("box:gpu0"))
	next := l.elsewhere(l.backup(), false)
	next.lead()
	if v := next.m.View(); v.Term() != j.PlacedTerm || v.Lease(j.Lease).Term == v.Term() {
		t.Errorf("placed in term %d; the term is %d, and that of the lease %d", j.PlacedTerm, v.Term(), v.Lease(j.Lease).Term)
	}
	next.advanceMS(10 * secondMS)
	sweep := gone(j.Number)
	sweep.Silent[0].Instance = ""
	next.ok(sweep)
	next.wantJob(j.Number, model.JobAssigned)
}

// TestTheLastAttemptOfAJobIsAdopted: a host can still have an earlier one, which it was about to kill.
func TestTheLastAttemptOfAJobIsAdopted(t *testing.T) {
	l := box(t)
	next := l.elsewhere(l.backup(), false)
	earlier, last := model.JobRef{Job: 7, Lease: 7}, model.JobRef{Job: 7, Lease: 9}
	b := register("box", "i1", spec("gpu0", 3600), spec("gpu1", 0))
	b.Devices[0].Begun, b.Devices[1].Begun, b.Jobs = earlier.Lease, last.Lease, []model.JobRef{earlier, last}
	next.ok(b)
	if row := next.wantJob(last.Job, model.JobRunning); row.Lease != last.Lease || next.m.View().Lease(earlier.Lease) != nil {
		t.Errorf("%+v", row)
	}
}
