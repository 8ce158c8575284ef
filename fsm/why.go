package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// WaitCode identifies the reason why a job waits.
type WaitCode string

// A job has at most one of the first three codes, and then no other except WaitBound or WaitVolume.
const (
	// WaitNoDevice: no registered device matches, ignoring volatile labels, or the pinned device no
	// longer exists.
	WaitNoDevice WaitCode = "no_device"
	// WaitNoneTolerates: no matching device allows the runtime.
	WaitNoneTolerates WaitCode = "none_tolerates"
	// WaitNoneMatchesNow: volatile labels prevent a match at the moment.
	WaitNoneMatchesNow WaitCode = "none_matches_now"

	// WaitDeviceBusy: matching devices are in use.
	WaitDeviceBusy WaitCode = "device_busy"
	// WaitDeviceOut: matching devices are out of the pool, or paused because they are suspect.
	WaitDeviceOut WaitCode = "device_out_of_pool"
	// WaitBehind: jobs ahead could use a matching device.
	WaitBehind WaitCode = "behind"
	// WaitSet: no host has enough free devices for the job, or too few hosts have.
	WaitSet WaitCode = "too_few_free"
	// WaitReserved: free devices are reserved for an earlier job that needs several.
	WaitReserved WaitCode = "reserved"
	// WaitQuota: the submitter holds as many devices as the quota allows, so other jobs come first.
	WaitQuota WaitCode = "over_quota"
	// WaitLimit: the job would exceed the hard limit of its submitter, or is behind a job that would.
	WaitLimit WaitCode = "at_max"
	// WaitGroup: matching hosts belong to a group of which the submitter is no member.
	WaitGroup WaitCode = "host_of_group"
	// WaitDeviceFull: processes outside rc have filled matching GPUs.
	WaitDeviceFull WaitCode = "device_full"
	// WaitDisplay: matching GPUs are display cards, and the job does not select their model.
	WaitDisplay WaitCode = "display_card"
	// WaitShortJobsOnly: matching GPUs are kept for jobs that state a short time limit.
	WaitShortJobsOnly WaitCode = "short_jobs_only"
	// WaitHostOutdated: the agents of matching devices do not support an option of the job.
	WaitHostOutdated WaitCode = "host_outdated"
	// WaitRetrying: the job starts again when it has ended on all of its hosts.
	WaitRetrying WaitCode = "retrying"
	// WaitAfter: a job or array that the job depends on has not ended.
	WaitAfter WaitCode = "after"
	// WaitAtOnce: the array of the job runs as many jobs as it may.
	WaitAtOnce WaitCode = "at_once"
	// WaitClaim: devices are kept for the job, and their jobs have not stopped yet.
	WaitClaim WaitCode = "claim"
	// WaitResults: a host stores results that the job needs.
	WaitResults WaitCode = "results"
	// WaitBound: the job can start only on the host that has results that it needs.
	WaitBound WaitCode = "bound"
	// WaitRefused: matching hosts have refused the job.
	WaitRefused WaitCode = "refused"
	// WaitHostUnable: matching hosts have no room for files or cannot start containers, and the job needs that.
	WaitHostUnable WaitCode = "host_unable"
	// WaitUserPaused: the submitter's unfetched results fill the disks of matching hosts.
	WaitUserPaused WaitCode = "user_paused"
	// WaitHostAvoided: members of the job's array have not found their program, directory, image or account on some hosts.
	WaitHostAvoided WaitCode = "host_avoided"
	// WaitClaimed: matching devices are kept for other jobs.
	WaitClaimed WaitCode = "claimed"
	// WaitPreemptible: the job is preemptible, so it starts only on devices that no ordinary job can use.
	WaitPreemptible WaitCode = "preemptible"
	// WaitVolume means that other suitable hosts lack the job's volumes. The reason's Devices are
	// idle devices on those hosts.
	WaitVolume WaitCode = "volume"
)

// afterRanks is when a job on several hosts starts again.
const afterRanks = "once it has stopped on its other hosts"

// maxWaitDevices is the maximum number of devices in a reason.
const maxWaitDevices = 5

// WaitReason is one reason why a job waits. Fields are zero unless their comment names the code.
type WaitReason struct {
	Code    WaitCode
	Message string // without times, so that it rarely changes

	// Devices of device_busy, in the order in which they become free, and of device_out_of_pool and
	// reserved, by ID. More is the number of devices beyond the first few.
	Devices []WaitDevice
	More    int

	Ahead int // behind: number of jobs

	// Unfetched, for user_paused, refused and host_unable, has the users whose unfetched results keep
	// the job waiting, largest first.
	Unfetched []string

	RuntimeS, LargestS int64 // none_tolerates: the requested runtime and the highest ceiling

	Keys []string // none_matches_now: the labels that prevent a match, sorted
}

// WaitDevice is a matching device that the job cannot use now.
type WaitDevice struct {
	Device string
	State  model.DeviceState
	Absent bool         // no longer declared by its host
	Reason model.Reason // of its quarantine
	Detail string       // for display
	// ManualReason is why only an administrator can end the quarantine, for display; empty if a
	// proof of the host can.
	ManualReason string
	// Suspect is why the device is paused, for display; empty if the job can use it.
	Suspect string
	Drain   *model.Drain // of its host; nil: none
	// Blocked is View.BlockedText.
	Blocked string

	Job    uint64 // 0: none
	Holder string
	Note   string // of the lease
	// LatestEndMS is the latest time at which its job has left it, 0 if unknown. Past: the job is
	// past its limit and has not ended.
	LatestEndMS int64
	Past        bool
}

// WaitingAt returns why a job waits at the time nowMS (Unix milliseconds), which is later than that
// of the view if the log is idle. It returns nothing if the job does not exist or is not queued. It
// examines every registered device. The caller owns the slices.
func (v *View) WaitingAt(number uint64, nowMS int64) []WaitReason {
	return v.WaitingFor(number, Start{}, nowMS)
}

// WaitingFor is WaitingAt for a job with an expected start, with which the reasons then agree.
func (v *View) WaitingFor(number uint64, start Start, nowMS int64) []WaitReason {
	j := v.jobs.get(number)
	if j == nil || !j.Phase().Queued() {
		return nil
	}
	if reasons := v.beforeCompeting(j); reasons != nil { // without the cost of a survey
		return reasons
	}
	s, err := v.survey(j, nowMS)
	if err != nil {
		return nil // checked at submit
	}
	s.start = start
	return v.reasons(&s, nowMS)
}

// beforeCompeting returns why a queued job does not compete for devices, or nil if it does.
func (v *View) beforeCompeting(j *model.Job) []WaitReason {
	switch j.Phase().Step {
	case model.StepAtGate, model.StepClaiming:
		return v.gateReasons(j)
	case model.StepAwaitingRanks:
		return []WaitReason{{Code: WaitRetrying, Message: "it starts again " + afterRanks}}
	}
	return nil
}

// reasons returns why a job does not start now, the most important reason first.
func (v *View) reasons(s *survey, nowMS int64) []WaitReason {
	if reasons := v.beforeCompeting(s.job); reasons != nil {
		return reasons
	}
	if host := s.job.BoundTo(); host != "" && v.accessOf(s.job, host) == model.AccessNone {
		bound := v.boundReason(s.job)
		bound.Message = v.ownedText(host) + ", which does not allow this job, but " + bound.Message
		return []WaitReason{bound}
	}
	if s.job.BoundTo() != "" {
		return append([]WaitReason{v.boundReason(s.job)}, v.deviceReasons(s, nowMS)...)
	}
	return append(v.deviceReasons(s, nowMS), v.volumeReasons(s, nowMS)...)
}

// deviceReasons returns why a job that competes for devices gets none now.
func (v *View) deviceReasons(s *survey, nowMS int64) []WaitReason {
	reasons := slices.Clone(s.limit)
	if len(s.full) > 0 {
		reasons = append(reasons, v.fullReason(s.full, nowMS))
	}
	if len(s.free)+len(s.busy)+len(s.out) == 0 {
		reasons = append(reasons, s.barred.reasons(v, s.job)...)
		if len(s.outdated) > 0 {
			reasons = append(reasons, outdated(s.job, s.outdated))
		}
		if len(reasons) > 0 {
			return append(reasons, s.shortReasons()...)
		}
		r := unusable(s)
		if text := v.unmetRequirement(&s.job.JobSpec).String(); text != "" {
			r.Message = text
		}
		if r.Code == WaitNoDevice {
			r.Message = cmp.Or(v.unmetVRAM(&s.job.JobSpec), r.Message)
		}
		if r.Code == WaitNoDevice && len(s.displays) > 0 {
			r.Message = displayReason(s.displays).Message + ", and no other device matches"
		}
		return append([]WaitReason{r}, s.shortReasons()...)
	}
	if s.job.Preemptible {
		reasons = append(reasons, preemptibleReason)
	}
	if held, quota, over := v.overQuota(s.job); over {
		reasons = append(reasons, WaitReason{Code: WaitQuota, Message: fmt.Sprintf(
			"%s holds %d devices and the quota is %d; the job starts when no job within its quota could use the devices", shown(s.job.Submitter), held, quota)})
	}
	if r, ok := v.tooFew(s); ok {
		reasons = append(reasons, r)
	} else if r, ok := v.reserved(s, nowMS); ok {
		reasons = append(reasons, r)
	}
	reasons = append(reasons, v.inUse(s, nowMS)...)
	if len(s.out) > 0 {
		reasons = append(reasons, v.outOfPool(s.out, nowMS))
	}
	if len(s.outdated) > 0 {
		reasons = append(reasons, outdated(s.job, s.outdated))
	}
	reasons = append(reasons, s.barred.reasons(v, s.job)...)
	reasons = append(reasons, s.shortReasons()...)
	if len(s.displays) > 0 {
		reasons = append(reasons, displayReason(s.displays))
	}
	var devices []*model.Device
	for _, c := range s.usable() {
		devices = append(devices, c.device)
	}
	if r, ok := v.behindOn(devices, s.job); ok {
		reasons = append(reasons, r)
	}
	return reasons
}

// outdated returns the reason of a job that needs a later agent on these hosts.
func outdated(j *model.Job, hosts []string) WaitReason {
	lacks := "support an option of this job"
	if len(j.Secrets) > 0 {
		lacks = "mask secrets"
	}
	if j.FetchFrom() != "" {
		lacks = "fetch files from other hosts"
	}
	if j.Setup != "" {
		lacks = "run setup commands"
	}
	if len(j.Volumes) > 0 {
		lacks = "mount volumes"
	}
	r := WaitReason{Code: WaitHostOutdated, Message: "host " + hosts[0] + " has an older version of rcd, which does not " + lacks + "; upgrade it"}
	if len(hosts) > 1 {
		r.Message = fmt.Sprintf("%d hosts, such as %s, have an older version of rcd, which does not %s; upgrade them", len(hosts), hosts[0], lacks)
	}
	return r
}

// overQuota reports whether a job would exceed the quota of its submitter, who holds this many
// devices.
func (v *View) overQuota(j *model.Job) (held, quota int64, over bool) {
	quota, limited := v.Quota(j.Submitter)
	if !limited || j.NoGPU || j.Preemptible {
		return 0, 0, false
	}
	for _, l := range v.leases.scan {
		if l.Holder == j.Submitter && !l.Preemptible {
			held += int64(model.CountDevices(l.Devices))
		}
	}
	for other := range v.claimants {
		if other.Preempts != nil && other.Submitter == j.Submitter {
			held += int64(model.CountDevices(other.Claim))
		}
	}
	return held, quota, scheduler.Exceeds(quota, held, int64(scheduler.CountedDevices(j)), v.meta.Feature >= levelTurns)
}

// tooFew returns the reason of a job that needs several devices.
func (v *View) tooFew(s *survey) (WaitReason, bool) {
	perHost, hosts := s.job.PerHost(), int(max(s.job.Hosts, 1))
	if perHost == 1 && hosts == 1 {
		return WaitReason{}, false
	}
	count := func(of []candidate) (enough, most int, host string) {
		on := map[string]int{} // never iterated
		for _, c := range of {
			on[c.device.Host]++
			n := on[c.device.Host]
			if n == perHost {
				enough++
			}
			if n > most {
				most, host = n, c.device.Host
			}
		}
		return enough, most, host
	}
	need := fmt.Sprintf("it needs %s on one host", textfmt.Count(perHost, "device"))
	if hosts > 1 {
		need = fmt.Sprintf("it needs %s with %s each", textfmt.Count(hosts, "host"), textfmt.Count(perHost, "device"))
	}
	r := WaitReason{Code: WaitSet}
	pool, most, host := count(slices.Concat(s.free, s.busy))
	open, available := s.open(), "free"
	if len(open) > len(s.free) {
		available = "free or preemptible"
	}
	open, reserved := v.withoutReserved(open, s.job)
	switch free, now, on := count(open); {
	case pool < hosts && hosts > 1:
		r.Message = fmt.Sprintf("%s; hosts with enough usable devices: %d", need, pool)
	case pool < hosts && most == 0:
		r.Message = need + ", but none can take jobs"
	case pool < hosts:
		r.Message = fmt.Sprintf("%s, but no host has more than %d usable (%s)", need, most, host)
	case hosts > 1:
		r.Message = fmt.Sprintf("%s; hosts with enough %s devices: %d", need, available, free)
	case now == 0:
		r.Message = need + ", but none is free"
	default:
		r.Message = fmt.Sprintf("%s, but no host has more than %d %s (%s)", need, now, available, on)
	}
	if reserved != "" && pool >= hosts {
		r.Message += fmt.Sprintf("; %s is reserved for job %s", reserved, model.JobID(v.reservationOf(reserved).Job))
	}
	if i := slices.IndexFunc(s.busy, func(c candidate) bool { return c.device.Permanent }); i >= 0 {
		d := s.busy[i].device
		r.Message += fmt.Sprintf("; it cannot reserve %s, because service %s has no time limit and never yields", d.ID, v.nextUser(d).Serves.Service)
	}
	return r, true
}

// reserved returns the reason of a job that could use free devices, if they were not reserved for
// another job.
func (v *View) reserved(s *survey, nowMS int64) (WaitReason, bool) {
	if v.reservation == nil || s.job.Preemptible && !v.reservation.Promise {
		return WaitReason{}, false
	}
	open := s.open()
	if len(open) == 0 {
		return WaitReason{}, false
	}
	r := WaitReason{Code: WaitReserved}
	r.Devices, r.More = v.waitDevices(open, nowMS)
	reservation := v.reservationOf(r.Devices[0].Device)
	r.Message = fmt.Sprintf("%s is reserved for job %s, which needs several devices", r.Devices[0].Device, model.JobID(reservation.Job))
	stoppable := v.usesReserved(s.job)
	switch {
	case stoppable && v.leavesInTime(reservation): // what is open has preemptible jobs, which a service does not stop there
	case stoppable:
		r.Message += ", and starts too soon for this job to be stopped in time"
	case v.meta.Feature >= levelLend && s.job.Serves != nil:
		r.Message += "; to use it until then: rc service change " + s.job.Serves.Service + " --yield-after 10m"
	}
	if host := s.job.FetchFrom(); host != "" {
		if stoppable {
			return r, true
		}
		r.Message += "; this job cannot use it meanwhile, because time limits do not cover downloading its files from host " + host
		return r, true
	}
	limit := scheduler.LongestLimit(reservation.UntilMS - v.uptimeAt(nowMS))
	if reservation.UntilMS == 0 && v.meta.Feature >= levelFill {
		limit = scheduler.FillS
	}
	if limit > 0 {
		r.Message += fmt.Sprintf("; with a time limit of %s or less this job could start now", model.Seconds(limit))
	}
	return r, true
}

// unusable returns the reason of a claim that no device could serve even if all were free.
func unusable(s *survey) WaitReason {
	until, pinned, runtimeS := "", s.job.Pinned, scheduler.Runtime(s.job)
	if s.job.Number != forecastJob {
		until = "; the job stays queued until there is one"
	}
	switch {
	case s.matching == 0 && pinned != "":
		return WaitReason{Code: WaitNoDevice, Message: "device " + shown(pinned) + " is no longer registered" + until}
	case s.matching == 0:
		return WaitReason{Code: WaitNoDevice, Message: "no registered device matches" + until}
	case s.tolerated == 0:
		return WaitReason{Code: WaitNoneTolerates, RuntimeS: runtimeS, LargestS: s.largestS, Message: tooLongMessage(s)}
	}
	return WaitReason{
		Code: WaitNoneMatchesNow, Keys: s.unmet,
		Message: "no device currently matches, because of the present values of the labels " + strings.Join(s.unmet, ", "),
	}
}

// tooLongMessage returns the message for a runtime that no matching device allows.
func tooLongMessage(s *survey) string {
	allowed := "any matching device allows"
	if s.job.Pinned != "" {
		allowed = shown(s.job.Pinned) + " allows"
	}
	next := "request less"
	if s.job.Number != forecastJob {
		next = "kill the job and resubmit it with a shorter time limit"
	}
	return fmt.Sprintf("%s is more than %s (%s); %s", model.Seconds(scheduler.Runtime(s.job)), allowed, model.Seconds(s.largestS), next)
}

// firstToFree returns the held device that is likely to become free first. If no job has a time limit, that is
// the device of a service that yields, or else one that is not permanent.
func (v *View) firstToFree(held []candidate) candidate {
	if held[0].freeMS != 0 || v.services.len() == 0 {
		return held[0]
	}
	for _, c := range held {
		l := v.leases.get(c.device.Lease)
		if l == nil {
			continue
		}
		if s := v.servedBy(v.jobs.get(l.Jobs[0])); s != nil && s.Spec.Serves.YieldAfterMS > 0 {
			return c
		}
	}
	return held[max(slices.IndexFunc(held, func(c candidate) bool { return !c.device.Permanent }), 0)]
}

// awaited returns the held device to name in a reason. A job that needs several devices does not wait for the
// first one to become free, but for the last one of its expected set.
func (v *View) awaited(s *survey, held []candidate) candidate {
	if s.job.PerHost() > 1 || s.job.Hosts > 1 {
		firm := slices.DeleteFunc(slices.Clone(held), func(c candidate) bool {
			l := v.leases.get(c.device.Lease)
			return l == nil || l.Preemptible
		})
		if len(firm) > 0 && !s.job.Preemptible { // it would preempt the others
			held = firm
		}
		for _, c := range slices.Backward(held) {
			if slices.Contains(s.start.Devices, c.device.ID) {
				return c
			}
		}
	}
	return v.firstToFree(held)
}

func (v *View) busy(s *survey, held []candidate, nowMS int64) WaitReason {
	r := WaitReason{Code: WaitDeviceBusy}
	r.Devices, r.More = v.waitDevices(held, nowMS)
	example := v.awaited(s, held)
	first := v.waitDevice(example, nowMS)
	remark := ""
	switch service := v.servedBy(v.jobs.get(first.Job)); {
	case v.isFetching(v.jobs.get(first.Job)):
		remark = ", which is fetching its files"
	case first.Past:
		remark = ", which is past its time limit"
	case service != nil && v.leases.get(example.device.Lease).Lent:
		remark = " of service " + service.Name + ", which is preemptible on reserved devices"
	case service != nil && service.Spec.Serves.YieldAfterMS > 0:
		remark = " of service " + service.Name + ", which yields after " + roughly(service.Spec.Serves.YieldAfterMS) + " without a request"
	case service != nil && example.device.Permanent:
		remark = " of service " + service.Name + ", which has no time limit and never yields"
	case v.leases.get(example.device.Lease).Preemptible:
		remark = ", which is preemptible"
	case first.LatestEndMS == 0:
		remark = " without a time limit"
	}
	holder := "in use by " + v.ownedJob(first.Holder, first.Job) + remark
	if len(held) == 1 {
		r.Message = "waiting for " + first.Device + ", " + holder
		return r
	}
	r.Message = v.busyText(s, held)
	// Name one of the holders only if that helps: it explains the wait, or the user could ask the
	// holder to end a hold.
	needsSeveral := s.job.PerHost() > 1 || s.job.Hosts > 1
	if remark != "" || needsSeveral || first.Note != "" {
		r.Message += "; " + first.Device + " is " + holder
	}
	return r
}

// busyText returns a sentence such as "all 6 GPUs are busy" for at least two held devices.
func (v *View) busyText(s *survey, held []candidate) string {
	slots, noun := held[0].device.IsSlot(), "GPUs"
	if slots {
		noun = "CPU slots"
	} else if slices.ContainsFunc(held, func(c candidate) bool { return !isWholeGPU(c.device) }) {
		noun = "devices"
	}
	registered := 0
	for _, d := range v.devices.scan {
		if d.IsSlot() == slots {
			registered++
		}
	}
	switch len(held) {
	case registered:
		return fmt.Sprintf("all %d %s are busy", len(held), noun)
	case s.matching:
		return fmt.Sprintf("all %d matching %s are busy", len(held), noun)
	}
	return fmt.Sprintf("%d matching %s are busy", len(held), noun)
}

// isWholeGPU reports whether the labels of a device show that it is a GPU, and not a slice or a part of one.
func isWholeGPU(d *model.Device) bool {
	_, hasVRAM := d.Label("vram")
	return hasVRAM && !scheduler.IsSlice(d) && !d.IsPart()
}

// ownedJob returns a name such as "ann's job j-17".
func (v *View) ownedJob(owner string, number uint64) string {
	kind := model.KindJob
	if j := v.jobs.get(number); j != nil {
		kind = j.Kind
	}
	return textfmt.Owned(shown(owner), kind.String(), model.JobID(number))
}

func (v *View) outOfPool(out []candidate, nowMS int64) WaitReason {
	r := WaitReason{Code: WaitDeviceOut}
	r.Devices, r.More = v.waitDevices(out, nowMS)
	r.Message = outMessage(&r.Devices[0])
	if len(out) > 1 {
		r.Message = fmt.Sprintf("%d matching devices cannot be used now; %s", len(out), r.Message)
	}
	return r
}

// SuspectCause formats a stored model.Device.Suspect value for display, or returns "" if the device
// is not suspect. It adds a caveat, because quick failures do not show whether the device or the
// programs are at fault.
func SuspectCause(stored string) string {
	if stored == "" {
		return ""
	}
	return stored + ", but the programs may be the cause"
}

// outMessage returns why a device is out of the pool or paused.
func outMessage(d *WaitDevice) string {
	switch {
	case d.Suspect != "":
		return fmt.Sprintf("%s may be faulty (%s) and is paused for up to %s; to use it now: rc clear %s", d.Device, SuspectCause(shown(d.Suspect)), model.Seconds(suspectPauseMS/secondMS), d.Device)
	case d.State == model.DeviceUnhealthy && d.ManualReason != "":
		return d.Device + " is out of service (" + withDetail(d) + ") until an administrator clears it: " + d.ManualReason
	case d.State == model.DeviceUnhealthy && d.Reason == model.ReasonFault:
		return d.Device + " is out of service (" + withDetail(d) + ") until its host detects that the problem is resolved"
	case d.State == model.DeviceUnhealthy:
		return d.Device + " is out of service (" + withDetail(d) + ") until its host reports that no process is left, or an administrator clears it"
	case d.Drain != nil:
		host, _ := model.SplitDeviceID(d.Device)
		if d.Drain.Reason == "" {
			return host + " is being drained"
		}
		return host + " is being drained (" + shown(d.Drain.Reason) + ")"
	case d.Absent:
		return d.Device + " is no longer declared by its host"
	case d.Blocked != "" && d.State == model.DeviceReady:
		return d.Device + " " + d.Blocked
	}
	return "the host of " + d.Device + " is unreachable"
}

// manualReason returns why only an administrator can return a device from quarantine, or "".
func (v *View) manualReason(d *model.Device) string {
	if d.State != model.DeviceUnhealthy {
		return ""
	}
	if d.Reason == model.ReasonFault && !d.AwaitsChecks() || d.Reason == model.ReasonUnrecorded {
		return "the device must be checked"
	}
	if a := v.agents.get(d.Host); a != nil && a.ManualClear {
		return "its host is configured that way"
	}
	if h, err := v.RecoveryHistory(d.ID); err == nil && h.Remaining == 0 && !d.AwaitsChecks() {
		return "it has been out of service too often"
	}
	return ""
}

func withDetail(d *WaitDevice) string {
	if d.Detail == "" {
		return d.Reason.String()
	}
	return d.Reason.String() + ": " + shown(d.Detail)
}

func (v *View) waitDevices(of []candidate, nowMS int64) (devices []WaitDevice, more int) {
	n := min(len(of), maxWaitDevices)
	for _, c := range of[:n] {
		devices = append(devices, v.waitDevice(c, nowMS))
	}
	return devices, len(of) - n
}

func (v *View) waitDevice(c candidate, nowMS int64) WaitDevice {
	d := c.device
	w := WaitDevice{Device: d.ID, State: d.State, Absent: d.Absent, Reason: d.Reason, Detail: d.Detail, ManualReason: v.manualReason(d), Drain: d.Drain}
	w.Blocked = v.BlockedText(d)
	if c.paused {
		w.Suspect = d.Suspect
	}
	l := v.leases.get(d.Lease)
	if l == nil {
		return w
	}
	w.Job, w.Holder, w.Note, w.LatestEndMS = l.Jobs[0], l.Holder, l.Note, c.freeMS
	w.Past = d.FreeByMS != 0 && d.FreeByMS < v.uptimeAt(nowMS) && !v.isFetching(v.jobs.get(w.Job))
	return w
}

// isFetching reports whether a job has devices, and starts when it has files from hosts. j can be nil.
func (v *View) isFetching(j *model.Job) bool {
	return j != nil && j.State == model.JobAssigned && v.Ranks(j)[0].FetchFrom() != ""
}

func behind(ahead int) WaitReason {
	if ahead == 1 {
		return WaitReason{Code: WaitBehind, Ahead: ahead, Message: "1 job that could use the same devices is ahead"}
	}
	return WaitReason{Code: WaitBehind, Ahead: ahead, Message: fmt.Sprintf("%d jobs that could use the same devices are ahead", ahead)}
}

// The lengths in bytes of a name and of a list of hosts in an explanation. No row contains these texts.
const (
	maxShownName = 128
	maxShownList = 1024
)

// maxShownHosts is the number of hosts that an explanation names for one reason.
const maxShownHosts = 10

// shown shortens a name for an explanation.
func shown(text string) string { return textfmt.Ellipsis(text, maxShownName) }

// showCauses is listCauses for an explanation.
func showCauses(summary string, causes []hostCause) string {
	return fitCauses(summary, causes, maxShownHosts, maxShownList)
}
