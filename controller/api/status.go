package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm"
	"rcd/internal/net/dial"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	// statusWithin limits how long a status waits for a leader to confirm the state, which includes an
	// election. After that, the status uses the state of this controller.
	statusWithin = 3 * time.Second

	// replayWithin replaces statusWithin while this controller or the leader is replaying its Raft
	// log. It is shorter because a replay takes longer than an election, so waiting rarely helps.
	replayWithin = time.Second

	// recentHistory is how far back a status reports changes.
	recentHistory = time.Hour

	// maxChanges limits the changes in a status, and maxNamed the names in one of its messages.
	maxChanges = 20
	maxNamed   = 5

	// lagEntries is the number of log entries that a controller may lack. In normal operation, a few are on
	// their way.
	lagEntries = 100

	// restoreShown is how long a status reports that the lease table was replaced by an older one.
	restoreShown = 24 * time.Hour
)

// status reports the condition of the cluster. Every controller can respond, also without a leader.
func (s *server) status(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	stale, err := parseStale(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), statusWithin)
	defer cancel()
	// A controller without power uses up all of its time, and the leader must still be asked then.
	peersCtx, cancelPeers := context.WithTimeout(ctx, peersWithin)
	defer cancelPeers()
	peers, err := s.peersOfMember(peersCtx, "no status")
	if err := cmp.Or(err, s.ifHalted()); err != nil {
		return err
	}
	out := wire.Status{Node: s.NodeID, Problems: []wire.Problem{}, Controllers: wire.QuorumOf(peers, "")}
	for _, p := range peers {
		if p.TieBreaker {
			out.TieBreakers = append(out.TieBreakers, p.ID)
		}
		if p.Address != "" && !dial.IsLoopback(p.Address) {
			out.Addresses = append(out.Addresses, p.Address)
		}
	}

	within := statusWithin
	switch {
	case stale && s.backend.Leader().ID == "":
		within = 0
	case waitsForReplay(peers):
		within = replayWithin
	}
	v, err := s.viewWithin(ctx, within, ReadOptions{Contacts: true})
	if err != nil {
		v, err = s.viewOnce(r.Context(), ReadOptions{Contacts: true, Stale: true})
		if errors.Is(err, raftnode.ErrNotReady) {
			return s.missingQuorum(peers, "load the cluster state")
		}
		if err != nil {
			return err
		}
		out.AgeMS = max(v.info.Age.Milliseconds(), 1)
	}
	if err := takeSlot(r.Context()); err != nil {
		return err
	}
	out.Leader = s.backend.Leader().ID
	s.addProblems(ctx, &out, v, peers)
	if leader := leaderWithoutSelf(peers); out.AgeMS != 0 && leader != "" {
		out.Leader = leader
	} else if out.AgeMS != 0 {
		out.Health = wire.Unavailable
		out.Problems = append([]wire.Problem{s.noDecisions(out.Controllers, peers)}, out.Problems...)
	}
	if seesUsers(who) {
		nameUsers(out.Problems, peers)
	}
	offerUnfetchedLists(out.Problems, who)
	v.countDevices(&out, who)
	out.Services = v.countServices()
	out.Ended, out.Changes = v.endedSince(recentHistory), v.changesSince(s.backend.Events(), v.now.Add(-recentHistory))
	if out.Health == "" {
		out.Health = wire.Healthy
		if slices.ContainsFunc(out.Problems, func(p wire.Problem) bool { return !p.Minor() }) {
			out.Health = wire.Degraded
		}
	}
	setDate(w, v.now)
	return s.send(w, reply{status: http.StatusOK, body: out, index: v.Index(), leader: out.Leader})
}

// addProblems sets the problems of a status that has its quorum, and its verdict about racks.
func (s *server) addProblems(ctx context.Context, out *wire.Status, v *view, peers []wire.RaftPeer) {
	out.Problems = append(out.Problems, loadProblems(peers)...)
	out.Problems = append(out.Problems, controllerProblems(peers, out.Controllers)...)
	v.offerMassPermit(out.Problems)
	out.Problems = append(out.Problems, linkProblems(peers)...)
	out.Problems = append(out.Problems, s.followerProblems(ctx, peers)...)
	if v.stale && slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.Self && p.Replay != nil }) {
		return // the problems in a partly replayed lease table may have ended long ago
	}
	out.Problems = v.groupByRack(append(out.Problems, v.withAbsentHosts(v.hostProblems(s.isOwnMachine, peers))...), peers)
	out.Problems = append(out.Problems, v.detourProblems(peers)...)
	out.Problems = append(out.Problems, v.unableProblems(out.Problems)...)
	out.Problems = append(out.Problems, v.pausedUserProblems()...)
	out.Problems = append(out.Problems, v.mountProblems()...)
	out.Problems = append(out.Problems, v.deviceProblems()...)
	out.Problems = append(out.Problems, v.outsideProblems()...)
	out.Problems = append(out.Problems, v.boundProblems()...)
	out.Problems = append(out.Problems, v.awayProblems()...)
	out.Problems = append(out.Problems, v.retryWaitProblems()...)
	out.Problems = append(out.Problems, v.slotsProblem()...)
	out.Problems = append(out.Problems, v.serviceProblems()...)
	racks, placement := survival(peers, hostRacks(v.View))
	out.Racks, out.Problems = racks, append(out.Problems, placement...)
	out.Problems = append(out.Problems, v.rackNameProblems(peers)...)
	out.Problems = append(out.Problems, redundancyProblem(peers)...)
	out.Problems = append(out.Problems, v.versionProblems(peers)...)
	out.Problems = append(out.Problems, v.heldLevelProblem(peers)...)
	out.Problems = append(out.Problems, v.restoreProblem()...)
}

// stated returns p with its Headline set to title and its Message set to title + rest.
//
// A message should give one cause in at most two sentences, and leave the recommended command to
// p.Command. The title must not contain numbers that change while the problem lasts, because each
// new title triggers a webhook.
func stated(p wire.Problem, title, rest string) wire.Problem {
	p.Headline, p.Message = title, title+rest
	if p.Hosts == "" {
		p.Hosts = model.ListHosts(p.Host)
	}
	return p
}

// viewWithin returns the state that a leader has confirmed within a time.
func (s *server) viewWithin(ctx context.Context, d time.Duration, o ReadOptions) (*view, error) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for {
		v, err := s.viewOnce(ctx, o)
		if err == nil || !pause(ctx) {
			return v, err
		}
	}
}

// waitingFor returns a job that waits for files on a silent host, or "".
func (v *view) waitingFor(host string) string {
	for _, j := range v.LiveJobsOn(host) {
		if _, waits := v.RetryWaitOf(j); waits {
			return model.JobID(j.FirstRank())
		}
	}
	for j := range v.Gated() {
		if j.Work != nil && j.Work.AwaySinceMS != 0 && v.AwaitedHost(j) == host {
			return j.ID()
		}
	}
	return ""
}

// detourProblems lists the hosts that reach the leader only through another controller, one problem for
// each of these.
func (v *view) detourProblems(peers []wire.RaftPeer) (out []wire.Problem) {
	next := "Check the network and firewalls between the hosts and the leader"
	if slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.ID == v.info.Leader && (p.Slow || p.Overload != nil) }) {
		next = "The leader is overloaded, so direct connections may have timed out"
	}
	hosts := map[string][]string{}
	for host, through := range v.info.Through {
		if a := v.Agent(host); a != nil && !a.Silent {
			hosts[through] = append(hosts[through], host)
		}
	}
	for _, through := range slices.Sorted(maps.Keys(hosts)) {
		names := hosts[through]
		slices.Sort(names)
		p := wire.Problem{Code: "host_forwarded", Subject: through, Hosts: model.ListHosts(names...), Command: "rc hosts"}
		out = append(out, stated(p, "hosts cannot reach the leader directly",
			fmt.Sprintf(": %s can reach the leader %s only through controller %s. %s", firstNamed(names), v.info.Leader, through, next)))
	}
	return out
}

// hostIsBack is appended to the reason for a quarantine that began because the host was
// unreachable, once the host has reconnected.
const hostIsBack = " (the host has since reconnected)"

// deviceProblems lists the devices that are in quarantine or suspect, one problem for all devices of a
// host with the same reason.
func (v *view) deviceProblems() (out []wire.Problem) {
	type group struct {
		host, reason string
		returns      bool
		slots        bool
	}
	devices := map[group][]string{}
	var groups []group // in the order of the devices
	// A slot is in quarantine only after a job in it, and then needs an operator like any device.
	for _, d := range slices.Concat(v.Devices(), v.Slots()) {
		if a := v.Agent(d.Host); a != nil && a.Silent {
			continue // the host is the problem
		}
		g := group{host: d.Host, reason: fsm.SuspectCause(d.Suspect), slots: d.IsSlot()}
		if d.State == model.DeviceUnhealthy {
			g.reason, g.returns = cmp.Or(d.Detail, d.Reason.String()), v.returnsByItself(d)
			if d.Reason == model.ReasonWorkerLost {
				g.reason += hostIsBack
			}
		}
		if g.reason == "" || d.State != model.DeviceUnhealthy && d.SuspectWithoutAlarm() {
			continue
		}
		if devices[g] == nil {
			groups = append(groups, g)
		}
		devices[g] = append(devices[g], d.ID)
	}
	for _, g := range groups {
		ids := devices[g]
		p := wire.Problem{Code: wire.ProblemQuarantined, Command: "rc describe " + ids[0], Devices: ids, Hosts: model.ListHosts(g.host)}
		title := areNamed(ids) + " out of service"
		if d := v.Device(ids[0]); d.State != model.DeviceUnhealthy {
			p.Code, title = wire.ProblemSuspect, firstNamed(ids)+" may be faulty"
			p.Cause = g.reason
		} else {
			p.Cause = quarantineCause(d)
			if d.Reason == model.ReasonWorkerLost {
				p.Cause += hostIsBack
			}
		}
		p = stated(p, title, ": "+g.reason)
		p.ReturnsByItself = g.returns
		if g.returns {
			p.Message += returnNote(len(ids))
		}
		out = append(out, p)
	}
	return out
}

// quarantineCause returns why a device is out of service, without what differs between GPUs. If a fault
// has such a part, only the first fault counts, because a broken GPU reports further errors in any order.
func quarantineCause(d *model.Device) string {
	causeOf := func(f model.Fault) string { return oldtext.Cause(f.Cause, f.Detail) }
	if slices.ContainsFunc(d.Faults, func(f model.Fault) bool { return causeOf(f) != f.Detail }) {
		return causeOf(d.Faults[0])
	}
	return cmp.Or(d.Detail, d.Reason.String())
}

// returnNote follows the reason why some devices are in a quarantine that ends without an operator.
func returnNote(devices int) string {
	if devices > 1 {
		return "; they return to service automatically once this is fixed"
	}
	return "; it returns to service automatically once this is fixed"
}

// outsideProblems lists the devices without a job that processes outside rc use, for each host the full ones
// and then the others.
func (v *view) outsideProblems() (out []wire.Problem) {
	for _, a := range v.Agents() {
		out = append(out, v.outsideProblem(a.Host, true)...)
		out = append(out, v.outsideProblem(a.Host, false)...)
	}
	return out
}

func (v *view) outsideProblem(host string, full bool) []wire.Problem {
	var ids, processes []string
	for _, d := range v.DevicesOn(host) {
		if process := usedOutside(d); process != "" && d.Free() && v.IsFull(d) == full {
			ids = append(ids, d.ID)
			if len(processes) < maxNamed && !slices.Contains(processes, process) {
				processes = append(processes, process)
			}
		}
	}
	if ids == nil {
		return nil
	}
	cause := strings.Join(processes, ", ")
	p := wire.Problem{Code: wire.ProblemUsedOutside, Command: "rc describe " + ids[0], Devices: ids, Hosts: model.ListHosts(host), Cause: cause, Full: full}
	if full {
		return []wire.Problem{stated(p, areNamed(ids)+" full", ": used outside rc by "+cause)}
	}
	return []wire.Problem{stated(p, areNamed(ids)+" used outside rc", " by "+cause)}
}

// slotsProblem reports the full slots for which jobs wait. The counts of devices omit slots.
func (v *view) slotsProblem() []wire.Problem {
	waiting, slots := v.FullSlots()
	if len(waiting) == 0 {
		return nil
	}
	var ids []string
	unlimited := 0
	for _, d := range slots {
		ids = append(ids, d.ID)
		if d.FreeByMS == 0 {
			unlimited++
		}
	}
	title, text := "no CPU slot is free for "+textfmt.Count(len(waiting), "queued job"), ": "+areNamed(ids)+" in use"
	if unlimited > 0 {
		text += fmt.Sprintf(", %d without a time limit. To give new CPU jobs a time limit, set cpu_slot_max_runtime in agent.yaml", unlimited)
	}
	return []wire.Problem{stated(wire.Problem{Code: wire.ProblemSlotsFull, Command: "rc devices --slots"}, title, text)}
}

// versionProblems lists the controllers and hosts that an upgrade has left out.
func (v *view) versionProblems(peers []wire.RaftPeer) (out []wire.Problem) {
	controllers := map[string][]string{} // by version
	for _, p := range peers {
		if p.Build != "" {
			controllers[p.Build] = append(controllers[p.Build], p.ID)
		}
	}
	if len(controllers) > 1 {
		var parts []string
		for _, version := range slices.Sorted(maps.Keys(controllers)) {
			parts = append(parts, strings.Join(controllers[version], ", ")+": "+version)
		}
		out = append(out, stated(wire.Problem{Code: wire.ProblemVersions, Command: "rc version"},
			"the controllers run different versions", " ("+strings.Join(parts, "; ")+"). Complete the upgrade"))
	}
	var hosts []string
	for _, a := range v.Agents() {
		version := v.agentVersion(a.Host)
		if a.Silent || version == "" || len(controllers) == 0 {
			continue
		}
		if controllers[version] == nil || v.hasOlderProtocol(a.Host) {
			hosts = append(hosts, a.Host)
		}
	}
	if len(hosts) > 0 {
		out = append(out, stated(wire.Problem{Code: wire.ProblemVersions, Command: "rc hosts", Hosts: model.ListHosts(hosts...)},
			areNamed(hosts)+" running a different version than the controllers", ". Complete the upgrade"))
	}
	return out
}

// hasOlderProtocol reports whether the agent of a host has an older protocol than this build. Only that
// distinguishes builds from source, which have the same version if their commit is unknown.
func (v *view) hasOlderProtocol(host string) bool {
	return slices.ContainsFunc(v.DevicesOn(host), func(d *model.Device) bool {
		text, _ := d.Label(model.ProtocolLabel)
		protocol, err := strconv.Atoi(text)
		return !d.Absent && err == nil && protocol < wire.AgentProtocol
	})
}

// restoreProblem reports that the lease table was replaced by an older one.
func (v *view) restoreProblem() []wire.Problem {
	at := v.ReplacedAt()
	if age := v.now.Sub(at); at.IsZero() || age > restoreShown {
		return nil
	}
	at = at.UTC()
	return []wire.Problem{stated(wire.Problem{Code: wire.ProblemRestored, Since: &at, Command: "rc token list"},
		"the cluster state was restored", " from a backup or recovered after quorum loss, so recent changes may be missing. "+
			`Check for revoked tokens that are valid again, and for jobs whose user is "unknown"`)}
}

// areNamed returns the first names with a verb: "box:gpu0 is", "box:gpu0 and 3 more are".
func areNamed(names []string) string {
	if len(names) == 1 {
		return names[0] + " is"
	}
	return firstNamed(names) + " are"
}

// firstNamed returns the first names, and how many more there are.
func firstNamed(names []string) string {
	text := strings.Join(names[:min(len(names), maxNamed)], ", ")
	if more := len(names) - maxNamed; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// CountDevices counts all devices, and the parts of GPUs among them, by what a job can expect of them.
func CountDevices(table *fsm.View) (all, parts wire.DeviceCounts) {
	all, divided := (&view{View: table}).deviceCounts(anyViewer)
	return all, divided.Parts
}

func (v *view) deviceCounts(who auth.Identity) (all wire.DeviceCounts, divided wire.DividedCounts) {
	for _, d := range v.Devices() {
		a, kind := v.deviceSummary(d, v.isForeign(d.Host, who)).Availability, &divided.Whole
		if d.IsPart() {
			kind = &divided.Parts
		}
		v.countDevice(&all, d, a)
		v.countDevice(kind, d, a)
	}
	return all, divided
}

func (v *view) countDevice(n *wire.DeviceCounts, d *model.Device, a wire.Availability) {
	n.Add(a)
	if a != wire.DeviceBusy {
		return
	}
	l := v.Lease(d.Lease)
	if j := v.holderOf(l); j != nil && j.Idle != nil {
		n.Idle++
	}
	if l.Preemptible {
		n.Preemptible++
	}
}

// countDevices counts the devices, and finds when the next one becomes free.
func (v *view) countDevices(out *wire.Status, who auth.Identity) {
	all, divided := v.deviceCounts(who)
	out.Devices = all
	if divided.Parts.Total > 0 {
		out.Divided = &divided
	}
	uptime := v.UptimeMS() + max(v.now.UnixMilli()-v.NowMS(), 0)
	var next *model.Device
	var nextMS int64
	for _, d := range v.Devices() {
		if d.State != model.DeviceBusy || d.IsPart() {
			continue
		}
		after := v.deviceSummary(d, v.isForeign(d.Host, who))
		after.Device.State, after.UsedOutside, after.Availability = model.DeviceReady.String(), "", ""
		if wire.AvailabilityOf(&after) != wire.DeviceFree {
			continue
		}
		if freeMS := v.ExpectedFreeMS(d, uptime); freeMS != 0 && (next == nil || freeMS < nextMS) {
			next, nextMS = d, freeMS
		}
	}
	out.Queued = v.Counts().Queued
	if next != nil {
		at := v.now.Add(time.Duration(max(nextMS-uptime, 0)) * time.Millisecond).UTC().Truncate(time.Second)
		out.NextFree = &wire.NextFree{DeviceID: next.ID, By: at}
	}
}

// endedSince counts the jobs that ended in a period until now, by state.
func (v *view) endedSince(period time.Duration) map[string]int {
	ended := map[string]int{}
	for j := range v.EndedAfter(v.UptimeMS() - period.Milliseconds()) {
		if j.Kind == model.KindJob && !j.IsTransfer() {
			ended[j.State.String()]++
		}
	}
	return ended
}

// changesSince lists the changes of controllers, hosts and devices after a time, newest first.
func (v *view) changesSince(l *eventlog.Log, from time.Time) []wire.StatusChange {
	out := []wire.StatusChange{}
	for _, r := range slices.Backward(eventlog.All(l)) {
		if len(out) == maxChanges || r.AtMS < from.UnixMilli() {
			break
		}
		if r.AtMS > v.now.UnixMilli()+fsm.ClockToleranceMS { // the time has been set back since
			continue
		}
		if change := r.StatusChange(); change.Message != "" && !v.repeatsRack(r) && !r.OfSlot() {
			change.At = wireTime(r.AtMS)
			out = append(out, change)
		}
	}
	return out
}
