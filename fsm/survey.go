package fsm

import (
	"cmp"
	"slices"

	"rcd/model"
	"rcd/model/selector"
	"rcd/scheduler"
)

// candidate is a device that could run a job if it were free and in the pool.
type candidate struct {
	device *model.Device
	// freeMS is the latest time at which the device becomes free, in cluster time; 0: unknown.
	freeMS int64
	// paused: the device is suspect and paused, and the job can use others.
	paused bool
}

// survey describes the registered devices from the view of a job that is queued, or would be.
type survey struct {
	view      *View
	job       *model.Job
	selector  selector.Selector // if the job names no devices
	whole     bool              // the job gets no slices of GPUs
	matching  int               // match, ignoring volatile labels
	tolerated int               // of those, allow the runtime
	largestS  int64             // largest ceiling among the matching
	// free, busy and out are the tolerating devices that match now, by the time at which they become
	// free, then by ID. Those in out are out of the pool or paused.
	free, busy, out []candidate
	unmet           []string // some label keys that currently prevent a match
	outdated        []string // hosts with a matching device in the pool whose agent is too old for the job
	barred          barredHosts
	full            []candidate              // would be free or could be claimed; see View.IsFull
	displays        []*model.Device          // match, but are display cards
	short           []*model.Device          // match, but are kept for jobs with a time limit
	skips           func(*model.Device) bool // see View.skippedAsShort
	start           Start                    // from the forecast; zero if there is none
	limit           []WaitReason             // that of the hard limit, if it applies
}

// usable returns the devices that match now and allow the runtime. The caller owns the slice.
func (s *survey) usable() []candidate { return slices.Concat(s.free, s.busy, s.out) }

// matches reports whether a device matches now.
func (s *survey) matches(d *model.Device) bool {
	if s.job.Pinned != "" {
		return slices.Contains(s.job.PinnedDevices(), d.ID)
	}
	return s.selector.Match(d.Label) && !s.excludes(d) && !scheduler.SkipsDisplay(s.selector, d)
}

// excludes reports whether a device is a slice that the job cannot get, or is not on the host to which it is bound.
func (s *survey) excludes(d *model.Device) bool {
	if host := s.job.BoundTo(); host != "" && host != d.Host {
		return true
	}
	return s.whole && scheduler.IsSlice(d)
}

// survey examines every device. The error is a *selector.Error.
func (v *View) survey(j *model.Job, nowMS int64) (s survey, err error) {
	s.view, s.job, s.skips = v, j, v.skippedAsShort(j)
	if j.Pinned == "" {
		if s.selector, err = v.parseSelector(j.Selector); err != nil {
			return s, err
		}
		s.whole = v.meta.Feature >= levelGPUs && scheduler.NeedsWhole(&j.JobSpec, s.selector)
		for _, d := range v.devices.scan {
			switch {
			case s.excludes(d), v.isSuperseded(d):
			case scheduler.SkipsDisplay(s.selector, d):
				if s.selector.MatchStable(d.Label) && v.accessOf(j, d.Host) != model.AccessNone {
					s.displays = append(s.displays, d)
				}
			case s.selector.MatchStable(d.Label):
				v.inspect(&s, d, nowMS)
			case lacksOnlyEngine(j, s.selector, d):
				v.bar(&s, d)
			}
		}
	}
	for _, id := range j.PinnedDevices() {
		if d := v.devices.get(id); d != nil {
			v.inspect(&s, d, nowMS)
		}
	}
	v.shun(&s)
	if j.Pinned == "" && v.hasChoice(&s) {
		s.free = slices.DeleteFunc(s.free, func(c candidate) bool {
			c.paused = c.device.PausedFor(j.Submitter)
			if c.paused {
				c.freeMS = 0
				s.out = append(s.out, c)
			}
			return c.paused
		})
	}
	v.applyLimit(&s)
	slices.Sort(s.unmet)
	s.unmet = slices.Compact(s.unmet)
	slices.Sort(s.outdated)
	s.outdated = slices.Compact(s.outdated)
	for _, list := range [][]candidate{s.free, s.busy, s.out} {
		slices.SortFunc(list, func(a, b candidate) int {
			if known := a.freeMS != 0; known != (b.freeMS != 0) {
				return cmp.Compare(b.freeMS, a.freeMS)
			}
			return cmp.Or(cmp.Compare(a.freeMS, b.freeMS), cmp.Compare(a.device.ID, b.device.ID))
		})
	}
	return s, nil
}

// hasChoice reports whether a job could run without a suspect device, if every device of the pool were
// free. It must agree with the function of this name in package scheduler.
func (v *View) hasChoice(s *survey) bool {
	perHost, hosts := s.job.PerHost(), int(max(s.job.Hosts, 1))
	if v.meta.Feature < levelPause && perHost*hosts > 1 {
		return true
	}
	on := map[string]int{} // never iterated
	for _, c := range slices.Concat(s.free, s.busy) {
		if c.device.Suspect != "" {
			continue
		}
		if on[c.device.Host]++; on[c.device.Host] == perHost {
			if hosts--; hosts == 0 {
				return true
			}
		}
	}
	return false
}

// inspect adds a device that matches, ignoring volatile labels.
func (v *View) inspect(s *survey, d *model.Device, nowMS int64) {
	s.matching++
	s.largestS = max(s.largestS, d.MaxRuntimeS)
	if !scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(s.job)) {
		return
	}
	s.tolerated++
	if !s.matches(d) {
		unmet := s.selector.Unmet(d.Label)
		if slices.Equal(unmet, []string{model.ProtocolLabel}) && d.InPool() {
			s.outdated = append(s.outdated, d.Host)
		}
		s.unmet = append(s.unmet, unmet...)
		return
	}
	if !scheduler.CanFetch(d, s.job) {
		s.outdated = append(s.outdated, d.Host)
		return
	}
	if v.bar(s, d) {
		return
	}
	if s.skips(d) {
		s.short = append(s.short, d)
		return
	}
	switch c := (candidate{device: d, freeMS: v.freeFor(s, d, nowMS)}); {
	case !d.InPool():
		s.out = append(s.out, c)
	case s.job.Pinned == "" && v.IsFull(d):
		c.freeMS = 0
		s.full = append(s.full, c)
	case d.Free() && (d.AwaitedBy == 0 || !s.job.Preemptible):
		s.free = append(s.free, c)
	default:
		s.busy = append(s.busy, c)
	}
}

// freeMS returns the latest time at which a device becomes free, in cluster time, or 0 if it is
// unknown: it is out of the pool, or its job has no limit or is past it.
func (v *View) freeMS(d *model.Device, nowMS int64) int64 {
	uptime := v.uptimeAt(nowMS)
	switch {
	case !d.InPool():
		return 0
	case d.ClaimedBy != 0 && d.ClaimedUntilMS < max(uptime, 1):
		return 0
	case d.ClaimedBy != 0:
		return nowMS + d.ClaimedUntilMS - uptime
	case d.Lease == 0:
		return nowMS + max(d.HandOverAtMS-uptime, 0)
	}
	freeMS := v.ExpectedFreeMS(d, uptime)
	if freeMS < max(uptime, 1) {
		return 0
	}
	return nowMS + freeMS - uptime
}
