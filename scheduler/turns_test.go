package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"rcd/model"
)

// drawPlace gives a job a priority and a time of submission, which may be long ago as after a gate.
func (o *oracle) drawPlace(t *rapid.T, j *model.Job) {
	j.Priority = rapid.SampledFrom([]int8{0, 0, 0, -2, 1, 3}).Draw(t, "priority")
	j.QueuedUptimeMS = max(o.nowMS-rapid.SampledFrom([]int64{0, 0, 0, 200_000}).Draw(t, "age"), 0)
	j.QueueAtMS = KeyAt(j.QueuedUptimeMS, j.Priority, o.agingMS)
	j.Large = o.promises && !j.Preemptible && needsOf(j).devices() > 1 && rapid.Bool().Draw(t, "large")
}

// scheduler returns a scheduler that is built from the rows of the oracle, as after a snapshot.
func (o *oracle) scheduler() *Scheduler {
	s := New(o.quotas)
	s.FillUnknown, s.LargeJobs = o.fill, o.large
	o.configure(s)
	if o.turns {
		s.TakeTurns(o.agingMS, o.kept)
	}
	for _, d := range o.devices {
		s.PutDevice(d)
	}
	for user, n := range o.used {
		s.Use(user, int(n))
		s.SetSince(user, o.since[user])
	}
	for _, j := range o.jobs {
		s.Add(j)
	}
	return s
}

// busyOracle returns an oracle with two hosts of four free devices, and one with two slots.
func busyOracle(t *rapid.T) *oracle {
	o := &oracle{used: map[string]int64{}, since: map[string]int64{}, fill: true, large: true}
	o.agingMS = rapid.SampledFrom([]int64{0, 1000, 60_000}).Draw(t, "aging")
	if rapid.Bool().Draw(t, "quotas") {
		o.quotas = []*model.Quota{{User: "*", Devices: rapid.Int64Range(0, 3).Draw(t, "quota")}}
	}
	for i := range 8 {
		host := fmt.Sprint("h", i/4)
		o.put(&model.Device{ID: fmt.Sprint(host, ":", i), Host: host, State: model.DeviceReady})
	}
	for i := range 2 {
		name := model.SlotName(i)
		o.put(&model.Device{ID: "cpu:" + name, Host: "cpu", Name: name, State: model.DeviceReady, Declared: []model.Label{{Key: model.SlotLabel, Value: "true"}}})
	}
	return o
}

// busyCluster submits, cancels and ends the jobs of some users at random, and calls pass after each few
// changes. These go to all schedulers and oracles, which have made the same placements.
func busyCluster(t *rapid.T, users []string, schedulers []*Scheduler, oracles []*oracle, pass func()) {
	o, jobs := oracles[0], []*model.Job{nil}
	for range 40 {
		nowMS := o.nowMS + rapid.SampledFrom([]int64{0, 1000, 60_000}).Draw(t, "later")
		for range rapid.IntRange(1, 3).Draw(t, "changes") {
			var change func(*Scheduler, *oracle)
			switch kind := rapid.IntRange(0, 9).Draw(t, "change"); {
			case kind < 5:
				j := &model.Job{Number: uint64(len(jobs)), JobSpec: model.JobSpec{Selector: "!zz"}}
				j.Submitter, j.Count = rapid.SampledFrom(users).Draw(t, "user"), rapid.SampledFrom([]uint32{1, 1, 1, 2, 4}).Draw(t, "count")
				if rapid.IntRange(0, 3).Draw(t, "slot") == 3 {
					j.NoGPU, j.Selector, j.Count = true, model.SlotLabel, 1
				}
				if j.Count > 1 && rapid.Bool().Draw(t, "on two hosts") {
					j.Count, j.Hosts = j.Count/2, 2
				}
				j.MaxRuntimeS = rapid.SampledFrom([]int64{0, 60, 7200}).Draw(t, "limit")
				j.RuntimeRequested = j.MaxRuntimeS != 0
				o.drawPlace(t, j)
				jobs = append(jobs, j)
				change = func(s *Scheduler, o *oracle) {
					o.jobs = append(o.jobs, j)
					s.Add(j)
				}
			case kind == 5 && len(o.jobs) > 0:
				j := o.jobs[rapid.IntRange(0, len(o.jobs)-1).Draw(t, "cancelled")]
				change = func(s *Scheduler, o *oracle) {
					o.jobs = slices.DeleteFunc(o.jobs, func(k *model.Job) bool { return k == j })
					s.Remove(j)
				}
			default:
				j := jobs[o.devices[rapid.IntRange(0, len(o.devices)-1).Draw(t, "ended")].Lease]
				change = func(s *Scheduler, o *oracle) { o.end(s, j) }
			}
			for i, o := range oracles {
				o.nowMS = nowMS
				change(schedulers[i], o)
			}
		}
		pass()
	}
}

// end frees the devices of a job, which may be nil.
func (o *oracle) end(s *Scheduler, j *model.Job) {
	for _, d := range slices.Clone(o.devices) {
		if j != nil && d.Lease == j.Number {
			free := &model.Device{ID: d.ID, Host: d.Host, Name: d.Name, Declared: d.Declared, State: model.DeviceReady}
			o.put(free)
			o.used[PartyOf(j)]--
			s.SetDeviceState(free)
			s.Use(PartyOf(j), -1)
		}
	}
}

// TestTurnsAreTakenLikeTheOracleDoes has a longer queue and more reservations than TestPlacesLikeAFullPass.
func TestTurnsAreTakenLikeTheOracleDoes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := busyOracle(t)
		o.turns = rapid.IntRange(0, 3).Draw(t, "turns") < 3
		o.drawRules(t)
		s := []*Scheduler{o.scheduler()}
		busyCluster(t, []string{"ann", "ben", "cid"}, s, []*oracle{o}, func() {
			comparePass(t, s[0], o)
			if rapid.IntRange(0, 9).Draw(t, "restored") == 9 {
				s[0] = o.scheduler()
				if job, _ := s[0].Next(o.nowMS); job != 0 || s[0].Kept() != o.kept {
					t.Fatalf("from the rows, job %d starts and %+v is kept, want %+v", job, s[0].Kept(), o.kept)
				}
			}
		})
	})
}

func TestTurnsChangeNothingForOneUser(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		without := busyOracle(t)
		with := *without
		with.turns, with.used, with.devices = true, map[string]int64{}, slices.Clone(without.devices)
		s := []*Scheduler{without.scheduler(), with.scheduler()}
		busyCluster(t, []string{"ann"}, s, []*oracle{without, &with}, func() {
			comparePass(t, s[0], without)
			comparePass(t, s[1], &with)
			if !slices.EqualFunc(with.devices, without.devices, func(a, b *model.Device) bool { return a.Lease == b.Lease }) {
				t.Fatal("the devices run other jobs with turns than without")
			}
		})
	})
}

func TestTheSchedulerForgetsUsersWhoHaveLeft(t *testing.T) {
	s := New(nil)
	s.TakeTurns(1000, Kept{})
	j := &model.Job{Number: 1, JobSpec: model.JobSpec{Selector: "a", Submitter: "ann"}}
	s.Add(j)
	s.Remove(j)
	s.Use("ben", 2)
	s.SetSince("ben", 5)
	s.Use("ben", -2)
	s.SetSince("ben", 0)
	if len(s.turns.owners) != 0 {
		t.Errorf("%d users are stored", len(s.turns.owners))
	}
}

// TestAJobPassesTheReservationWhenItsOwnerReleasesDevices: these need not be devices that it could use.
func TestAJobPassesTheReservationWhenItsOwnerReleasesDevices(t *testing.T) {
	o := &oracle{turns: true, agingMS: 1000, nowMS: 1000, used: map[string]int64{"ann": 2}}
	o.put(&model.Device{ID: "h:0", Host: "h", State: model.DeviceReady})
	o.put(&model.Device{ID: "h:1", Host: "h", State: model.DeviceBusy, Lease: 9})
	o.jobs = []*model.Job{
		{Number: 1, JobSpec: model.JobSpec{Selector: "!zz", Submitter: "ann"}},
		{Number: 2, JobSpec: model.JobSpec{Selector: "!zz", Submitter: "ben", Count: 2}, QueueAtMS: 1000},
	}
	s := o.scheduler()
	if job, _ := s.Next(o.nowMS); job != 0 {
		t.Fatalf("job %d takes a reserved device", job)
	}
	s.Use("ann", -2)
	pending := s.Pending()
	if job, _ := s.Next(o.nowMS); job != 1 || !pending {
		t.Errorf("job %d starts; a pass was pending: %v", job, pending)
	}
}
