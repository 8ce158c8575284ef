package controller

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/fsm"
	"rcd/wire"
)

// contactRefresh is the maximum age of a follower's contact data before it requests new data with
// its next report. For 10,000 hosts, these are 250 KB.
const contactRefresh = 3 * time.Second

// hostContacts contains the last contact with each host and the cluster time, for display only. The
// leader derives verdicts from separate data (session.Liveness).
type hostContacts struct {
	mu sync.Mutex // guards the fields below
	// ages is the time since the last contact with each host, measured at at; nil: no report of a
	// leader yet. The map is immutable.
	ages map[string]time.Duration
	at   time.Time
	// now is the cluster time at nowAt, which has a monotonic reading.
	now, nowAt time.Time
	// state is the cluster time of the last entry or snapshot.
	state time.Time
	// ledUntil is the last cluster time that a leader has reported, or at which this controller has ceased to lead.
	ledUntil time.Time
	// clocks contains the last report of a leader, see hostClocks. It is immutable.
	clocks map[string]time.Duration
	// led: this process has received the time from a leader, or was the leader itself.
	led bool
}

// merge merges the ages that a leader reported at a time into the known ones, and stores its clocks. A
// leader that has just started knows fewer hosts.
func (t *hostContacts) merge(view *fsm.View, ages, clocks map[string]time.Duration, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at.Before(t.at) {
		return // a late response of a former leader
	}
	merged := map[string]time.Duration{}
	for _, a := range view.Agents() {
		if age, known := t.ages[a.Host]; known {
			merged[a.Host] = age + at.Sub(t.at)
		}
		if age, known := ages[a.Host]; known {
			minAge(merged, a.Host, age)
		}
	}
	t.ages, t.clocks, t.at = merged, clocks, at
}

// minAge sets the age of a host unless a smaller one is known.
func minAge(ages map[string]time.Duration, host string, age time.Duration) {
	if old, known := ages[host]; !known || age < old {
		ages[host] = max(age, 0)
	}
}

// hosts returns the ages at a time, and the age of the leader's report: negative without a report.
// The caller owns the map.
func (t *hostContacts) hosts(at time.Time) (map[string]time.Duration, time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ages := make(map[string]time.Duration, len(t.ages))
	if t.ages == nil {
		return ages, -1
	}
	since := max(at.Sub(t.at), 0)
	for host, age := range t.ages {
		ages[host] = age + since
	}
	return ages, since
}

// stale reports whether to request new contact data from the leader.
func (t *hostContacts) stale(at time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ages == nil || at.Sub(t.at) >= contactRefresh
}

// beginEpoch records that this controller is the leader, so that its state contains the cluster
// time.
func (t *hostContacts) beginEpoch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.led = true
}

// observeLeader updates the cluster time from a message of the leader.
func (t *hostContacts) observeLeader(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now, t.nowAt, t.led = now, time.Now(), true
	t.ledUntil = now
}

// ledUntilMS returns command.EpochBegin.LedUntilMS.
func (t *hostContacts) ledUntilMS() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(t.ledUntil.UnixMilli(), 0)
}

// observeEntry updates the cluster time from an entry or a snapshot. During the replay of a log,
// entries are old, so an earlier time counts only if an entry has set it back.
func (t *hostContacts) observeEntry(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := time.Now(); t.nowAt.IsZero() || now.Before(t.state) || now.After(t.now.Add(at.Sub(t.nowAt))) {
		t.now, t.nowAt = now, at
	}
	if now.Before(t.state) {
		t.ledUntil = time.Time{}
	}
	t.state = now
}

// clock returns the estimated cluster time, but at least state. The time of the state does not
// advance while the log is idle, so the time since the last update is added. A process without a
// message from a leader since its start does not know how long it was stopped. It then uses the
// local clock if that is ahead, because old data would otherwise look current.
func (t *hostContacts) clock(state time.Time) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	times := []time.Time{state}
	if !t.nowAt.IsZero() {
		times = append(times, t.now.Add(time.Since(t.nowAt)))
	}
	if !t.led {
		times = append(times, time.UnixMilli(time.Now().UnixMilli()))
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// now returns the cluster time at the time of a read.
func (c *Controller) now(view *fsm.View) time.Time {
	return c.contacts.clock(time.UnixMilli(view.NowMS()))
}

// contactAges returns the time since the last contact with each host, and the age of the leader's
// report: 0 on the leader, negative without a report. Contacts with this controller count too,
// because agents connect to any controller to find the leader. Hosts without a known contact are
// missing; their rows contain the last one.
func (c *Controller) contactAges(view *fsm.View) (map[string]time.Duration, time.Duration) {
	now := time.Now()
	ages, old := c.contacts.hosts(now)
	agents := view.Agents()
	if c.Leader().Self {
		c.term.Load().live.RecordSessions(c.hub.Contacts())
		for host, age := range c.term.Load().live.Ages(now, agents) {
			minAge(ages, host, age)
		}
		return ages, 0
	}
	instances := make(map[string]string, len(agents))
	for _, a := range agents {
		instances[a.Host] = a.Instance
	}
	for _, h := range c.hub.Contacts() {
		// A different process with the same host name does not count.
		if instance, known := instances[h.Host]; known && instance == h.Instance && !h.LastContact.IsZero() {
			minAge(ages, h.Host, now.Sub(h.LastContact))
		}
	}
	return ages, old
}

// saveContacts saves the contacts of this leader, for the time after its leadership or after a
// reset of the data for verdicts.
func (c *Controller) saveContacts() {
	view, now := c.machine.View(), time.Now()
	c.term.Load().live.RecordSessions(c.hub.Contacts())
	c.contacts.merge(view, c.term.Load().live.Ages(now, view.Agents()), c.hostClocks(), now)
}

// hostClocks returns the clocks of hosts minus the median of those of the controllers, without differences
// below minClockDifference. Without leadership, this is the last report of a leader. Do not change the map.
func (c *Controller) hostClocks() map[string]time.Duration {
	if !c.Leader().Self {
		c.contacts.mu.Lock()
		defer c.contacts.mu.Unlock()
		return c.contacts.clocks
	}
	middle, _ := c.clocks.median(len(c.voters()))
	middle += c.clock.Now().Sub(time.Now()) // not 0 in tests
	clocks := map[string]time.Duration{}
	for _, h := range c.hub.Contacts() {
		if offset := h.Clock - middle; h.Attached && offset.Abs() >= minClockDifference {
			clocks[h.Host] = offset
		}
	}
	return clocks
}

// compareHostClocks raises an alarm while the clock of a host differs too much from those of the controllers.
// It returns the hosts with a wrong clock. One that was not wrong at the previous check does not count, because
// messages that arrive late look like a difference.
func (c *Controller) compareHostClocks(previous map[string]bool) map[string]bool {
	wrong, clocks := map[string]bool{}, c.hostClocks()
	var names, hosts []string
	for _, host := range slices.Sorted(maps.Keys(clocks)) {
		if clocks[host].Abs() <= maxClockSkew {
			continue
		}
		wrong[host] = true
		if previous[host] {
			hosts = append(hosts, host)
			names = append(names, fmt.Sprintf("%s %+.1f s", host, clocks[host].Seconds()))
		}
	}
	if len(names) == 0 {
		c.alarms.clear(wire.AlarmHostClocks)
		return wrong
	}
	c.alarms.raise(wire.AlarmHostClocks, c.now(c.machine.View()), "host clocks differ from the controllers' clocks",
		", so the timestamps in job logs are wrong ("+firstFew(names)+"). Synchronize the clocks, for example with chrony", hosts...)
	return wrong
}
