package scheduler

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"rcd/jepsen/draw"
	"rcd/model"
	"rcd/model/selector"
)

// oracle implements the rule as docs/reference/queue.md states it: slow and simple.
type oracle struct {
	devices    []*model.Device // by ID
	jobs       []*model.Job    // queued, in any order
	quotas     []*model.Quota
	used       map[string]int64
	nowMS      int64
	fill       bool // see Scheduler.FillUnknown
	gpus       bool // see Scheduler.Hardware, LastResort and Racks
	large      bool // see Scheduler.LargeJobs
	pauses     bool // see Scheduler.PausesUsers
	timeLimits bool // see Scheduler.UseTimeLimits

	turns   bool
	agingMS int64
	since   map[string]int64 // the last start of each party
	kept    Kept

	claimants []*model.Job // jobs that wait for victims, and are not in jobs
	afterMS   int64        // see Scheduler.PreemptAfterMS

	promises       bool // see Scheduler.Promises and Invisible
	takeIdle       bool // see Scheduler.TakeIdle
	lend           bool // see Scheduler.Lend and MembersFirst
	ownOrder       bool // see Scheduler.OwnOrder
	promised       uint64
	excessPriority int8 // the levels above max_priority

	amongOpen, byOpen bool   // see request
	claimant          uint64 // the job whose claim counts as open
	source            string // see atSource

	spurns func(*model.Device) bool // see idleFor; otherwise nil

	teams *teams // nil: its rules do not apply
}

type placement struct {
	job     uint64
	devices string
}

// pass starts the first job that can start, until there is none.
func (o *oracle) pass() []placement {
	var made []placement
	for {
		job, devices := o.first()
		if job == nil {
			return made
		}
		var ids []string
		for _, d := range devices {
			ids = append(ids, d.ID)
		}
		slices.Sort(ids)
		made = append(made, placement{job.Number, strings.Join(ids, ",")})
		o.takeTurn(job, devices, func() { o.take(job, devices) })
	}
}

// takeTurn calls take, which gives devices to a job or lets it claim them.
func (o *oracle) takeTurn(job *model.Job, devices []*model.Device, take func()) {
	r := o.reservation()
	take()
	if r != nil && sameParty(r.job, job) && OrderOf(job).Less(OrderOf(r.job)) && o.turns && job.Preempts == nil && o.promised == 0 {
		o.kept.Standing = o.standing(job.Submitter) // the owner has had its turn
		if slices.ContainsFunc(devices, func(d *model.Device) bool { return slices.Contains(r.free, d) }) {
			o.kept = Kept{}
		}
	}
}

// keptReservation is reservation, and notes its job.
func (o *oracle) keptReservation() *reserved {
	r := o.reservation()
	if r == nil || !o.turns || o.promised != 0 {
		o.kept = Kept{}
	} else if r.job.Number != o.kept.Job {
		o.kept = Kept{r.job.Number, o.standing(r.job.Submitter)}
	}
	return r
}

// first returns the next job that starts or claims devices, and these.
func (o *oracle) first() (*model.Job, []*model.Device) {
	r := o.keptReservation()
	if j, devices := o.startsElsewhere(r); j != nil {
		return j, devices
	}
	queue := o.queue()
	for _, over := range []bool{false, true} {
		for _, j := range queue {
			if o.over(j) != over || j.Preemptible {
				continue
			}
			if devices := o.preferred(j, r); devices != nil {
				return j, devices
			}
			if sets := o.claimable(j, r); sets != nil {
				return j, sets[0]
			}
		}
	}
	if a := o.beforeBackground(r); a != nil {
		return o.decide(a)
	}
	for _, j := range queue {
		if !j.Preemptible {
			continue
		}
		if devices := o.preferred(j, r); devices != nil {
			return j, devices
		}
	}
	if a := o.afterBackground(r); a != nil {
		return o.decide(a)
	}
	if o.settlePromise(r) {
		return o.first()
	}
	return o.startsOnIdle(r)
}

func (o *oracle) queue() []*model.Job {
	return slices.SortedFunc(slices.Values(o.jobs), func(a, b *model.Job) int {
		if o.ahead(a, b) {
			return -1
		}
		return 1
	})
}

// sameParty reports whether two jobs take turns together: they have one owner and are of one kind.
func sameParty(a, b *model.Job) bool {
	return a.Submitter == b.Submitter && a.Preemptible == b.Preemptible && (a.NoGPU == b.NoGPU || a.Preemptible)
}

func (o *oracle) standing(user string) Standing { return Standing{o.since[user], o.used[user]} }

// keeps reports whether a job has had the reservation, or is an earlier one of the same owner.
func (o *oracle) keeps(j *model.Job) bool {
	return slices.ContainsFunc(o.jobs, func(k *model.Job) bool {
		return k.Number == o.kept.Job && sameParty(k, j) && !OrderOf(k).Less(OrderOf(j))
	})
}

// ahead reports whether a is before b in the queue.
func (o *oracle) ahead(a, b *model.Job) bool {
	if a.Preemptible != b.Preemptible {
		return b.Preemptible
	}
	if o.turns && !sameParty(a, b) {
		if c := slices.Compare(o.turn(a), o.turn(b)); c != 0 {
			return c < 0
		}
	}
	return OrderOf(a).Less(OrderOf(b))
}

// turn returns what sorts the jobs of different users. A job is never before an earlier one of its owner.
func (o *oracle) turn(j *model.Job) (last []int64) {
	since, held := o.since[PartyOf(j)], o.used[PartyOf(j)]
	if o.keeps(j) {
		since, held = min(since, o.kept.SinceMS), min(held, o.kept.Devices)
	}
	for _, k := range o.jobs {
		if !sameParty(k, j) || OrderOf(j).Less(OrderOf(k)) {
			continue
		}
		priority := int64(o.priority(k)) - held
		excess := int64(k.Priority - o.priority(k))
		key := []int64{max(k.QueuedUptimeMS-excess*o.agingMS, since) - priority*o.agingMS}
		if o.skipsTurns(j) {
			key = []int64{k.QueueAtMS}
		}
		if o.agingMS == 0 {
			key = []int64{-priority, since}
		}
		if slices.Compare(key, last) > 0 {
			last = key
		}
	}
	return last
}

func (o *oracle) over(j *model.Job) bool {
	quota, limited := quotaOf(o.quotas, j.Submitter)
	first := o.large && quota > 0 && o.used[j.Submitter] == 0
	return limited && o.excess(j) > 0 && !first && !j.NoGPU
}

func (o *oracle) excess(j *model.Job) int64 {
	quota, _ := quotaOf(o.quotas, j.Submitter)
	return o.used[j.Submitter] + int64(needsOf(j).devices()) - quota
}

// claims returns the queued jobs in the order in which they can get the reservation.
func (o *oracle) claims() (all []*model.Job) {
	for _, over := range []bool{false, true} {
		for _, keeps := range []bool{true, false} {
			queue := o.queue()
			if !keeps {
				queue = o.byWait(queue)
			}
			for _, j := range queue {
				if o.over(j) == over && o.keepsReservation(j) == keeps && (o.large || !over) && !j.Preemptible {
					all = append(all, j)
				}
			}
		}
	}
	return all
}

// reserved is the reservation: a job, and the devices of its set that are free or can be claimed.
type reserved struct {
	job     *model.Job
	free    []*model.Device
	all     []*model.Device
	untilMS int64
}

// option is a host that could run a job.
type option struct {
	name    string
	devices []*model.Device // that the job would get
	first   []int64         // sorts the options, the smallest first
}

func compareOptions(a, b option) int {
	return cmp.Or(slices.Compare(a.first, b.first), cmp.Compare(a.name, b.name))
}

// firstReservation reserves the set that becomes free first for the first job that needs several devices
// and could run if every device of the pool were free, except the permanent ones.
func (o *oracle) firstReservation(jobs []*model.Job) *reserved {
	for _, j := range jobs {
		needs := needsOf(j)
		if needs.devices() == 1 {
			continue
		}
		var options []option
		for name, devices := range o.hosts(func(d *model.Device) bool { return d.InPool() && !d.Permanent && o.fits(j, d) }) {
			if len(devices) < needs.perHost {
				continue
			}
			var ends []int64
			var free []*model.Device
			for _, d := range devices {
				end := freeAt(d, o.rests(j, d))
				if ends = append(ends, o.vacantAt(j, d)); end == 0 || o.fill && end != unlimited {
					free = append(free, d)
				}
			}
			slices.Sort(ends)
			options = append(options, option{name, devices, []int64{ends[needs.perHost-1], -int64(len(free))}})
		}
		slices.SortFunc(options, compareOptions)
		if options = o.allowedOptions(j, options); len(options) < needs.hosts {
			continue
		}
		r := &reserved{job: j}
		for _, each := range options[:needs.hosts] {
			r.untilMS = max(r.untilMS, each.first[0])
		}
		for _, each := range options[:needs.hosts] {
			devices := slices.DeleteFunc(each.devices, func(d *model.Device) bool { return j.Number == o.promised && o.vacantAt(j, d) > r.untilMS })
			held := o.held(j, devices)
			r.free = append(r.free, held...)
			devices = slices.DeleteFunc(devices, func(d *model.Device) bool { return slices.Contains(held, d) })
			slices.SortStableFunc(devices, func(a, b *model.Device) int { return cmp.Compare(freeAt(a, o.rests(j, a)), freeAt(b, o.rests(j, b))) })
			r.all = append(r.all, append(held, devices...)[:needs.perHost]...)
		}
		return r
	}
	return nil
}

// held returns the devices of a host that are reserved for a job, and free or can be claimed.
func (o *oracle) held(j *model.Job, devices []*model.Device) []*model.Device {
	free := slices.DeleteFunc(slices.Clone(devices), func(d *model.Device) bool { return !d.Free() && !stoppable(d) })
	slices.SortStableFunc(free, func(a, b *model.Device) int { return cheaper(j, a, b) })
	return free[:min(len(free), needsOf(j).perHost)]
}

func cheaper(j *model.Job, a, b *model.Device) int {
	return cmp.Compare(costOf(a, labelsOf(a)), costOf(b, labelsOf(b)))
}

func labelsOf(d *model.Device) int {
	keys := map[string]bool{}
	for _, l := range append(slices.Clone(d.Declared), d.Detected...) {
		keys[l.Key] = true
	}
	return len(keys)
}

// hosts returns the devices that satisfy a condition, by host.
func (o *oracle) hosts(condition func(*model.Device) bool) map[string][]*model.Device {
	found := map[string][]*model.Device{}
	for _, d := range o.devices {
		if condition(d) {
			found[d.Host] = append(found[d.Host], d)
		}
	}
	return found
}

// delays reports whether a job that gets a device at an uptime delays the reservation, and must not.
func (o *oracle) delays(j *model.Job, d *model.Device, r *reserved, startMS int64) bool {
	switch {
	case o.spurns != nil && o.spurns(d):
		return true
	case r != nil && j.Number == o.promised:
		return o.stopsTooLate(d, r, startMS)
	case o.delaysFurther(j, d, startMS):
		return true
	case r == nil || !slices.Contains(r.free, d) || o.inTime(j, d, startMS, r.untilMS):
		return false
	case j.Preempts != nil:
		return true
	case o.promised != 0:
		return o.breaksPromise(j, r, startMS)
	case j.Preemptible:
		return r.job.NoWait
	case o.over(r.job):
		return o.over(j) && o.ahead(r.job, j) && o.excess(j) >= o.excess(r.job)
	}
	return o.over(j) || o.ahead(r.job, j)
}

// free returns the devices on which a job can start now, or nil.
func (o *oracle) free(j *model.Job, r *reserved) []*model.Device {
	if o.teams != nil {
		return o.bestSet(j, r)
	}
	needs := needsOf(j)
	usable := func(d *model.Device) bool {
		if o.source != "" && (d.Suspect != "" || needs.hosts == 1 && d.Host != o.source) {
			return false
		}
		return (d.Free() || o.amongOpen && stoppable(d)) && o.fits(j, d) && !o.delays(j, d, r, o.nowMS)
	}
	free := o.room
	if needs.devices() == 1 {
		var best *model.Device
		better := func(d, than *model.Device) bool {
			if before(j, d, than) || before(j, than, d) {
				return before(j, d, than)
			}
			return free(d.Host) < free(than.Host)
		}
		for _, d := range o.devices {
			if usable(d) && !o.rests(j, d) && (best == nil || better(d, best)) {
				best = d
			}
		}
		if best == nil {
			return nil
		}
		return []*model.Device{best}
	}
	var options []option
	for name, devices := range o.hosts(func(d *model.Device) bool { return usable(d) && !o.rests(j, d) }) {
		if len(devices) < needs.perHost {
			continue
		}
		slices.SortStableFunc(devices, func(a, b *model.Device) int { return cheaper(j, a, b) })
		devices = devices[:needs.perHost]
		suspects := 0
		for _, d := range devices {
			if d.Suspect != "" {
				suspects++
			}
		}
		options = append(options, option{name, devices, []int64{int64(suspects), free(name)}})
	}
	if len(options) < needs.hosts {
		return nil
	}
	slices.SortFunc(options, compareOptions)
	var all []*model.Device
	for _, each := range o.inOneRack(options, needs.hosts) {
		all = append(all, each.devices...)
	}
	return all
}

// inOneRack returns the first n of the sorted options in the best rack that has as many and needs no
// more suspect devices; without one, the first n of all.
func (o *oracle) inOneRack(options []option, n int) []option {
	sum := func(hosts []option) (suspects, free int64) {
		for _, h := range hosts {
			suspects, free = suspects+h.first[0], free+h.first[1]
		}
		return suspects, free
	}
	byRack := map[string][]option{}
	for _, each := range options {
		rack := model.RackOf(slices.Values(o.hosts(func(*model.Device) bool { return true })[each.name]))
		byRack[rack] = append(byRack[rack], each)
	}
	fewest, _ := sum(options[:n])
	var racks []option
	for name, hosts := range byRack {
		if name == "" || len(hosts) < n {
			continue
		}
		if suspects, free := sum(hosts[:n]); suspects == fewest {
			racks = append(racks, option{name: name, first: []int64{free, int64(len(hosts))}})
		}
	}
	if !o.gpus || n == 1 || racks == nil {
		return options[:n]
	}
	return byRack[slices.MinFunc(racks, compareOptions).name][:n]
}

// inTime reports whether a job that starts at one uptime has left a device at another. Its limit is rounded
// up.
func (o *oracle) inTime(j *model.Job, d *model.Device, startMS, untilMS int64) bool {
	limit := cmp.Or(Runtime(j), d.MaxRuntimeS)
	if limit == 0 || j.FetchFrom() != "" {
		return false
	}
	if untilMS == unlimited {
		return o.fill && limit <= FillS
	}
	for _, step := range steps {
		if limit <= step {
			return startMS+OccupationMS(step) <= untilMS
		}
	}
	return false
}

// rests reports whether a job cannot get a device that is paused for its submitter, because the job is
// not pinned to it and the pool has enough other devices that fit and are not suspect.
func (o *oracle) rests(j *model.Job, d *model.Device) bool {
	if !d.PausedFor(j.Submitter) || j.Pinned != "" {
		return false
	}
	needs, hosts := needsOf(j), 0
	for _, devices := range o.hosts(func(e *model.Device) bool { return e.InPool() && e.Suspect == "" && o.fits(j, e) }) {
		if len(devices) >= needs.perHost {
			hosts++
		}
	}
	return hosts >= needs.hosts || !o.gpus && needs.devices() > 1
}

func (o *oracle) take(j *model.Job, devices []*model.Device) {
	o.jobs = slices.DeleteFunc(o.jobs, func(k *model.Job) bool { return k == j })
	o.used[PartyOf(j)] += int64(len(devices))
	if o.turns {
		o.since[PartyOf(j)] = o.nowMS
	}
	for _, d := range devices {
		o.put(occupied(d, j, o.nowMS))
	}
}

// occupied returns the row of a device on which a job has started.
func occupied(d *model.Device, j *model.Job, nowMS int64) *model.Device {
	busy := *d
	busy.State, busy.Lease, busy.FreeByMS = model.DeviceBusy, j.Number, 0
	if j.Preemptible {
		busy.Victim = &model.Victim{Job: j.Number, Devices: needsOf(j).devices(), StartMS: nowMS}
	}
	if limit := cmp.Or(Runtime(j), d.MaxRuntimeS); limit != 0 {
		busy.FreeByMS = nowMS + OccupationMS(limit)
	}
	return &busy
}

func (o *oracle) put(d *model.Device) {
	o.devices = slices.DeleteFunc(o.devices, func(e *model.Device) bool { return e.ID == d.ID })
	o.devices = append(o.devices, d)
	slices.SortFunc(o.devices, func(a, b *model.Device) int {
		if a.ID < b.ID {
			return -1
		}
		return 1
	})
}

func (o *oracle) fits(j *model.Job, d *model.Device) bool {
	if d.MaxRuntimeS > 0 && j.RuntimeRequested && j.MaxRuntimeS > d.MaxRuntimeS {
		return false
	}
	if tooOld(j, d) || !o.admits(j, d) || o.pausesSubmitter(j, d) || o.skipsAsShort(j, d) {
		return false
	}
	if j.Pinned != "" {
		return slices.Contains(j.PinnedDevices(), d.ID)
	}
	return o.selects(j, d, selector.Selector.Match)
}

// selects reports whether a job with a selector asks for a device, given a way to match labels.
func (o *oracle) selects(j *model.Job, d *model.Device, match func(selector.Selector, func(string) (string, bool)) bool) bool {
	s, err := selector.Parse(j.Selector)
	if mode, _ := d.Label("mig"); o.gpus && mode == "on" && needsOf(j).devices() > 1 && !strings.Contains(j.Selector, "mig") {
		return false
	}
	return err == nil && match(s, d.Label) && !keptForDisplay(j, d)
}

// before reports whether a job prefers a device to another one with a smaller ID.
func before(j *model.Job, d, e *model.Device) bool {
	if suspect := d.Suspect != ""; suspect != (e.Suspect != "") {
		return !suspect
	}
	if rests := d.PauseEndUptimeMS != 0; rests != (e.PauseEndUptimeMS != 0) {
		return !rests
	}
	return spare(j, d) < spare(j, e)
}

// spare counts the labels that the selector does not use.
func spare(j *model.Job, d *model.Device) int {
	if j.Pinned != "" {
		return 0
	}
	s, _ := selector.Parse(j.Selector)
	keys := map[string]bool{}
	for _, l := range append(slices.Clone(d.Declared), d.Detected...) {
		keys[l.Key] = true
	}
	for _, k := range s.Keys() {
		delete(keys, k)
	}
	return len(keys)
}

// TestPlacesLikeAFullPass makes random changes, several between two passes, and compares every pass
// with that of the oracle.
func TestPlacesLikeAFullPass(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var quotas []*model.Quota
		if rapid.Bool().Draw(t, "quotas") {
			quotas = []*model.Quota{{User: "*", Devices: 3}, {User: "ann", Devices: 5}}
		}
		s, o := New(quotas), &oracle{quotas: quotas, used: map[string]int64{}, fill: rapid.Bool().Draw(t, "fill")}
		o.gpus = rapid.Bool().Draw(t, "hardware")
		s.FillUnknown, s.Hardware, s.LastResort, s.Racks = o.fill, o.gpus, o.gpus, o.gpus
		o.large, o.turns = rapid.Bool().Draw(t, "large jobs"), rapid.Bool().Draw(t, "turns")
		if s.LargeJobs = o.large; o.turns {
			o.agingMS, o.since = rapid.SampledFrom([]int64{0, 1000, 60_000}).Draw(t, "aging"), map[string]int64{}
			s.TakeTurns(o.agingMS, Kept{})
		}
		o.drawRules(t)
		o.configure(s)
		o.pauses = rapid.Bool().Draw(t, "pauses users")
		s.Abilities, s.PausesUsers = o.pauses, o.pauses
		number := uint64(0)
		for range rapid.IntRange(1, 30).Draw(t, "passes") {
			o.nowMS += rapid.SampledFrom([]int64{0, 1000, 60_000}).Draw(t, "later")
			for range rapid.IntRange(1, 6).Draw(t, "changes") {
				switch rapid.IntRange(0, 7).Draw(t, "change") {
				case 0:
					d := draw.Device(t, rapid.IntRange(0, 11).Draw(t, "id"))
					drawPausedUsers(t, d)
					o.put(d)
					s.PutDevice(d)
				case 1, 2, 3:
					number++
					j := draw.Job(t, number)
					drawFiles(t, j)
					if o.turns {
						o.drawPlace(t, j)
					}
					o.jobs = append(o.jobs, j)
					s.Add(j)
				case 4, 5:
					if len(o.devices) > 0 { // one comes free, or goes away
						d := *o.devices[rapid.IntRange(0, len(o.devices)-1).Draw(t, "which")]
						if d.Absent {
							continue // that is never ready
						}
						d.State = rapid.SampledFrom([]model.DeviceState{model.DeviceReady, model.DeviceReady, model.DeviceBusy, model.DeviceUnhealthy}).Draw(t, "state")
						d.Lease, d.FreeByMS, d.Permanent = 0, 0, false
						if d.State == model.DeviceBusy {
							d.Lease, d.FreeByMS = 1, draw.End(t)
							d.Permanent = d.FreeByMS == 0 && rapid.Bool().Draw(t, "permanent")
						}
						d.Drain = draw.Drain(t)
						o.put(&d)
						s.SetDeviceState(&d)
					}
				case 6:
					if n := len(o.jobs); n > 0 && rapid.Bool().Draw(t, "job or device") {
						j := o.jobs[rapid.IntRange(0, n-1).Draw(t, "which")]
						o.jobs = slices.DeleteFunc(o.jobs, func(k *model.Job) bool { return k == j })
						s.Remove(j)
					} else if n := len(o.devices); n > 0 && rapid.IntRange(0, 3).Draw(t, "retire") == 0 {
						d := o.devices[rapid.IntRange(0, n-1).Draw(t, "which")]
						o.devices = slices.DeleteFunc(o.devices, func(e *model.Device) bool { return e == d })
						s.RemoveDevice(d.ID)
					}
				case 7:
					user := rapid.SampledFrom([]string{"ann", "ben", "cid"}).Draw(t, "user")
					n := rapid.IntRange(0, int(o.used[user])).Draw(t, "released")
					o.used[user] -= int64(n)
					s.Use(user, -n)
				}
			}
			comparePass(t, s, o)
			compareServing(t, s, o)
		}
	})
}

// TestRacksAreChosenLikeTheOracleDoes has more hosts, and more jobs on several, than the test above.
func TestRacksAreChosenLikeTheOracleDoes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, o := New(nil), &oracle{used: map[string]int64{}, fill: true, gpus: true}
		s.FillUnknown, s.Hardware, s.LastResort, s.Racks = true, true, true, true
		for number := range uint64(6) {
			for range 12 {
				d := draw.Device(t, 2*rapid.IntRange(0, 15).Draw(t, "id"))
				o.put(d)
				s.PutDevice(d)
			}
			j := draw.Job(t, number+1)
			j.Pinned, j.Selector, j.Count, j.Hosts = "", "!zz", 1, rapid.Uint32Range(2, 3).Draw(t, "hosts")
			o.jobs = append(o.jobs, j)
			s.Add(j)
			comparePass(t, s, o)
		}
	})
}

func comparePass(t *rapid.T, s *Scheduler, o *oracle) {
	jobs, devices := slices.Clone(o.jobs), slices.Clone(o.devices)
	want := o.pass()
	var got []placement
	s.Place(o.nowMS, func(job uint64, ids []string) {
		got = append(got, placement{job, strings.Join(ids, ",")})
		j := jobs[slices.IndexFunc(jobs, func(j *model.Job) bool { return j.Number == job })]
		s.Remove(j)
		s.Use(PartyOn(j.Submitter, ids))
		s.SetSince(PartyOf(j), o.nowMS)
		for _, id := range ids {
			s.SetDeviceState(occupied(devices[slices.IndexFunc(devices, func(d *model.Device) bool { return d.ID == id })], j, o.nowMS))
		}
	})
	if !slices.Equal(got, want) {
		t.Fatalf("placed %v, want %v", got, want)
	}
	if s.Queued() != len(o.jobs) || s.Pending() {
		t.Fatalf("%d queued, want %d; pending %v", s.Queued(), len(o.jobs), s.Pending())
	}
	r, shown := o.reservation(), s.Reservation()
	if (r == nil) != (shown == nil) || r != nil && r.job.Number != shown.Job {
		t.Fatalf("reservation %+v, want %+v", shown, r)
	}
	if s.Kept() != o.kept || s.Promised() != o.promised {
		t.Fatalf("kept %+v and promised %d, want %+v and %d", s.Kept(), s.Promised(), o.kept, o.promised)
	}
}

func TestAgingBoundsHowMuchMayPass(t *testing.T) {
	const aging = 30 * 60 * 1000
	old := KeyAt(1_000, 0, aging)
	if later := KeyAt(1_000+3*aging, 3, aging); later < old {
		t.Error("a job of priority 3 passes one that waits for more than 3 × aging")
	}
	if sooner := KeyAt(1_000+3*aging-1, 3, aging); sooner >= old {
		t.Error("a job of priority 3 does not pass one that waits for less than 3 × aging")
	}
	if KeyAt(0, 5, 0) >= KeyAt(0, 4, 0) || KeyAt(9, 1, 0) != KeyAt(0, 1, 0) {
		t.Error("without aging, priority alone must count")
	}
}
