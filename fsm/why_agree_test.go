package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"rcd/internal/testing/seed"
	"rcd/jepsen/draw"
	"rcd/model"
	"rcd/scheduler"
)

// drawnCluster is a cluster of the scheduler's oracle, with what happens on it.
type drawnCluster struct {
	view  *View
	steps []*model.Job // a submit; nil: the oldest running job ends
}

const drawnArray = 1000

func drawCluster(t *rapid.T) drawnCluster {
	v := emptyView()
	v.meta.Feature = rapid.SampledFrom([]uint32{levelPause - 1, featureLevel, featureLevel, featureLevel}).Draw(t, "level")
	current := v.meta.Feature == featureLevel
	v.settings.SkipFullGPUs = current
	device := draw.Card
	if rapid.Bool().Draw(t, "any state") {
		device = draw.Device
	}
	for id := range 16 {
		d := device(t, id)
		if current && rapid.IntRange(0, 9).Draw(t, "full") == 9 {
			d.Detected = append(d.Detected, model.Label{Key: model.FullLabel, Value: "python"})
		}
		for _, labels := range [][]model.Label{d.Declared, d.Detected} {
			slices.SortFunc(labels, func(a, b model.Label) int { return cmp.Compare(a.Key, b.Key) })
		}
		v.devices.put(*d)
	}
	if current {
		drawRestrictions(t, v)
	}
	c := drawnCluster{view: v}
	for number := uint64(2); number < 22; number++ { // draw.Device uses lease 1
		if rapid.IntRange(0, 3).Draw(t, "end") == 3 {
			c.steps = append(c.steps, nil)
		}
		j := draw.Job(t, number)
		j.State, j.Identity, j.QueueAtMS = model.JobQueued, model.UserScope(j.Submitter), int64(number)
		if j.Pinned == "" && rapid.Bool().Draw(t, "any device") {
			j.Selector = "!zz"
		}
		if !current {
			j.Work = nil
		} else if rapid.Bool().Draw(t, "in the array") {
			j.Array = drawnArray
		}
		j.Preemptible = current && rapid.IntRange(0, 5).Draw(t, "preemptible") == 5
		c.steps = append(c.steps, j)
	}
	return c
}

// drawRestrictions adds groups, a hard limit, and an array that avoids some hosts.
func drawRestrictions(t *rapid.T, v *View) {
	v.groupOf = map[string]*model.Group{}
	for _, g := range draw.Groups(t) {
		v.groups.put(*g)
		for _, host := range g.Hosts {
			v.groupOf[host] = g
		}
	}
	v.quotas.put(model.Quota{User: "*", NoDevices: true, HasMax: rapid.Bool().Draw(t, "limits"), Max: rapid.Int64Range(0, 6).Draw(t, "max")})
	missing := new(model.Missing)
	for host := range 4 {
		if rapid.Bool().Draw(t, "avoided") {
			missing.Hosts = append(missing.Hosts, model.MissingOn{Host: fmt.Sprint("h", host), Failed: model.MaxMissing})
		}
	}
	v.arrays.put(model.Array{Number: drawnArray, Missing: missing})
}

// agreement runs the scheduler on the rows of a view, and compares its decisions with the surveys of that view.
type agreement struct {
	*View
	t       *testing.T
	cluster int
	sched   *scheduler.Scheduler
	queued  []*model.Job
	running []*model.Lease
	seen    map[string]int
}

// TestSurveysAgreeWithTheScheduler covers hasChoice, shun, applyLimit and skippedAsShort, which repeat its rules.
// A job gets only devices that its survey calls free. And if it calls enough of them free, the job starts,
// unless they are reserved.
func TestSurveysAgreeWithTheScheduler(t *testing.T) {
	const clusters = 1500
	seen, first := map[string]int{}, int(seed.Of(t))*clusters
	for n := first; n < first+clusters; n++ {
		c := rapid.Custom(drawCluster).Example(n)
		a := &agreement{View: c.view, t: t, cluster: n, sched: newFleet(c.view), seen: seen}
		for _, j := range c.steps {
			if j != nil {
				a.submit(j)
			} else if len(a.running) > 0 {
				a.endOldest()
			}
			for _, j := range a.queued {
				a.checkWaiting(j)
			}
		}
	}
	t.Log(seen)
	for _, situation := range []string{
		"waits for a pause", "starts on a paused device", "avoids a host", "starts on an avoided host",
		"waits for its limit", "starts beyond its limit", "waits behind a job at its limit",
		"skips a short GPU", "starts on a short GPU",
	} {
		if seen[situation] == 0 {
			t.Errorf("no job %s", situation)
		}
	}
}

func (a *agreement) surveyOf(j *model.Job) survey {
	s, err := a.survey(j, 0)
	if err != nil {
		a.t.Fatal(err)
	}
	return s
}

func (a *agreement) note(situation string, occurs bool) {
	if occurs {
		a.seen[situation]++
	}
}

func (a *agreement) submit(j *model.Job) {
	a.jobs.put(*j)
	a.queued = append(a.queued, j)
	a.sched.Add(j)
	a.pass(j)
}

func (a *agreement) checkStart(s *survey, l *model.Lease) {
	j := s.job
	for _, id := range l.Devices {
		i := slices.IndexFunc(s.free, func(c candidate) bool { return c.device.ID == id })
		if i < 0 {
			a.t.Fatalf("cluster %d: job %d starts on %s, which its survey does not call free; limit: %v", a.cluster, j.Number, id, s.limit)
		}
		d := s.free[i].device
		a.note("starts on a short GPU", a.meta.Feature >= levelTimeLimits && j.Pinned == "" && !j.RuntimeRequested && scheduler.IsShort(d))
		a.note("starts on a paused device", j.Pinned == "" && d.PausedFor(j.Submitter))
		a.note("starts on an avoided host", j.Pinned == "" && j.InArray() && missingOn(a.arrays.get(j.Array), d.Host).Avoided())
	}
	ownHost := slices.ContainsFunc(l.Devices, func(id string) bool { return a.accessOf(j, a.devices.get(id).Host) == model.AccessOwn })
	if s.limit != nil && !ownHost {
		a.t.Fatalf("cluster %d: job %d starts on the common devices %v, but %s", a.cluster, j.Number, l.Devices, s.limit[0].Message)
	}
	a.note("starts beyond its limit", s.limit != nil)
}

func (a *agreement) checkWaiting(j *model.Job) {
	s := a.surveyOf(j)
	a.note("waits for a pause", slices.ContainsFunc(s.out, func(c candidate) bool { return c.paused }))
	a.note("skips a short GPU", len(s.short) > 0)
	a.note("avoids a host", len(s.barred.shunned) > 0)
	a.note("waits for its limit", s.limit != nil)
	a.note("waits behind a job at its limit", s.limit != nil && a.nextInLineBefore(j).Job != 0)
	on, hosts := map[string]int{}, 0
	for _, c := range s.free {
		d := c.device
		// A job on several hosts can be above its limit, and still get some common ones.
		if a.isReserved(d.ID) || (s.limit != nil && j.Hosts > 1 && a.accessOf(j, d.Host) == model.AccessCommon) {
			continue
		}
		if on[d.Host]++; on[d.Host] == max(j.PerHost(), len(j.PinnedDevices())) {
			hosts++
		}
	}
	if hosts >= int(max(j.Hosts, 1)) {
		a.t.Fatalf("cluster %d: job %d waits, but its survey has free devices on %v; limit: %v", a.cluster, j.Number, on, s.limit)
	}
}

func (a *agreement) isReserved(id string) bool {
	r := a.reservationOf(id)
	return r != nil && slices.Contains(r.Devices, id)
}

// pass starts the jobs that the scheduler places; their leases have their numbers. It checks the start of the
// submitted job, which can be nil, if that is the first. For later starts, the view lacks the scheduler's decisions.
func (a *agreement) pass(submitted *model.Job) {
	a.sched.Place(0, func(number uint64, ids []string) {
		j := a.jobs.get(number)
		a.queued = slices.DeleteFunc(a.queued, func(k *model.Job) bool { return k.Number == number })
		l := model.Lease{Number: number, Jobs: []uint64{number}, Holder: j.Submitter, Devices: slices.Clone(ids), Preemptible: j.Preemptible}
		if submitted != nil && submitted.Number == number {
			a.meta.Promised = a.sched.Promised() // the job may have got the promise in this pass
			s := a.surveyOf(j)
			a.checkStart(&s, &l)
		}
		submitted = nil
		a.sched.Remove(j)
		a.leases.put(l)
		a.running = append(a.running, &l)
		for _, id := range ids {
			d := *a.devices.get(id)
			d.State, d.Lease = model.DeviceBusy, number
			if a.chargeFor(j, &d).User == "" {
				d.Lease = 1 // it has no row, so the device counts for no user
			}
			a.update(d)
		}
	})
	a.publishPass(a.sched)
	a.meta.Promised = a.sched.Promised()
}

func (a *agreement) endOldest() {
	for _, id := range a.running[0].Devices {
		d := *a.devices.get(id)
		d.State, d.Lease = model.DeviceReady, 0
		a.update(d)
	}
	a.running = a.running[1:]
	a.pass(nil)
}

func (a *agreement) update(d model.Device) {
	a.devices.put(d)
	a.sched.SetDeviceState(&d)
	a.chargesOf(&d).store(a.sched, d.ID)
}
