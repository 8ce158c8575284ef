package controller

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// alarms holds this controller's alarms, one for each code and subject. It excludes the alarms that
// are derived from the lease table; see Controller.allAlarms.
type alarms struct {
	mu  sync.Mutex
	all map[alarmKey]wire.Alarm
}

type alarmKey struct{ code, subject string }

func keyOf(alarm wire.Alarm) alarmKey { return alarmKey{alarm.Code, alarm.Subject} }

// newAlarm returns an alarm whose message is title + rest. The title must not contain figures that
// change while the alarm lasts, because each new title triggers a webhook.
func newAlarm(code string, since time.Time, title, rest string, hosts ...string) wire.Alarm {
	return wire.Alarm{Code: code, Since: since.UTC(), Headline: title, Message: title + rest, Hosts: model.ListHosts(hosts...)}
}

// raise adds an alarm. If it replaces one with the same code, it keeps that start time.
func (a *alarms) raise(code string, since time.Time, title, rest string, hosts ...string) {
	a.put(newAlarm(code, since, title, rest, hosts...))
}

// put makes alarm the only one with its code.
func (a *alarms) put(alarm wire.Alarm) { a.replace(alarm.Code, []wire.Alarm{alarm}) }

// clear removes all alarms with a code.
func (a *alarms) clear(code string) { a.replace(code, nil) }

// replace makes current the only alarms with a code. They must have that code and distinct
// subjects. Each has its own webhook. An alarm that is already open keeps its start time.
func (a *alarms) replace(code string, current []wire.Alarm) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := map[alarmKey]wire.Alarm{}
	for _, alarm := range current {
		alarm.Since = alarm.Since.UTC()
		if old, ok := a.all[keyOf(alarm)]; ok {
			alarm.Since = old.Since
		}
		next[keyOf(alarm)] = alarm
	}
	for key, alarm := range a.all {
		if key.code != code {
			next[key] = alarm
		}
	}
	a.all = next
}

// beganBy moves the start of later alarms back to now. Until a controller has contact with a leader,
// it uses its own clock, which may be ahead of the cluster time.
func (a *alarms) beganBy(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, alarm := range a.all {
		if alarm.Since.After(now) {
			alarm.Since = now.UTC()
			a.all[key] = alarm
		}
	}
}

func (a *alarms) list() []wire.Alarm {
	a.mu.Lock()
	defer a.mu.Unlock()
	var list []wire.Alarm
	for _, alarm := range a.all {
		list = append(list, alarm)
	}
	return list
}

// allAlarms lists all alarms that this controller knows, oldest first.
func (c *Controller) allAlarms() []wire.Alarm {
	c.alarms.beganBy(c.now(c.machine.View()))
	list := c.alarms.list()
	groupByFullDisk(list, c.config.NodeID)
	if alarm, ok := massSilenceAlarm(c.machine.View()); ok {
		list = append(list, alarm)
	}
	if alarm, ok := c.refused.alarm(c.machine.View().ReplacedAt()); ok {
		list = append(list, alarm)
	}
	slices.SortFunc(list, func(a, b wire.Alarm) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Code, b.Code), strings.Compare(a.Subject, b.Subject))
	})
	return list
}

// massSilenceAlarm returns the alarm for hosts that are silent but not marked as lost.
func massSilenceAlarm(view *fsm.View) (wire.Alarm, bool) {
	w, waits := view.Withheld()
	if !waits {
		return wire.Alarm{}, false
	}
	agents := view.Agents()
	silent := slices.DeleteFunc(slices.Clone(agents), func(a *model.Agent) bool { return !a.Silent || a.WrittenOff })
	var names, inRacks, hosts []string
	for _, r := range view.SilentRacks() {
		names, inRacks = append(names, "rack "+r.Name), append(inRacks, r.SilentHosts()...)
	}
	for _, a := range silent {
		hosts = append(hosts, a.Host)
		if !slices.Contains(inRacks, a.Host) {
			names = append(names, a.Host)
		}
	}
	effect := ", so it suspects a network failure and does not end or retry their jobs. Check the network between the hosts and the controllers"
	if view.Settings().MassPermit {
		effect = ". Because mass_permit is set, rc treats them as failed after the usual timeout"
	}
	rest := fmt.Sprintf(": rc has lost contact with %d of %d hosts (%s)%s", len(silent), len(agents), firstFew(names), effect)
	since := time.UnixMilli(view.NowMS() - (view.UptimeMS() - w.SinceMS))
	return newAlarm(wire.AlarmWriteOffWithheld, since, "many hosts are unreachable", rest, hosts...), true
}

// alarmLogger logs all alarms on the leader, once every alarmEvery.
type alarmLogger struct{ last time.Time }

func (r *alarmLogger) log(c *Controller, now time.Time) {
	if !r.last.IsZero() && now.Sub(r.last) < alarmEvery {
		return
	}
	list := c.allAlarms()
	if len(list) > 0 {
		r.last = now
	}
	for _, alarm := range list {
		level := slog.LevelError
		if alarm.Code == wire.AlarmDiskSpace {
			level = slog.LevelWarn
		}
		c.log.Log(context.Background(), level, "alarm", "code", alarm.Code, "since", alarm.Since, "message", alarm.Message)
	}
}

// maxNamed limits the devices in a log message and the hosts in an alarm.
const maxNamed = 5

// deviceMessages are the log messages of the leader about changes of devices.
var deviceMessages = []struct {
	kind  command.EventKind
	level slog.Level
	text  string
}{
	{command.EventDeviceState, slog.LevelWarn, "devices taken out of service"},
	{command.EventDeviceRecovered, slog.LevelInfo, "devices recovered automatically"},
	{command.EventRecoveryWithheld, slog.LevelWarn, "devices stay out of service because they have no automatic recoveries left; check them, then use rc clear"},
	{command.EventDeviceRetired, slog.LevelInfo, "devices removed"},
}

// logDevices logs the changes of devices in an entry, with one message for each kind and reason.
// The goroutine of the state machine calls it.
func (c *Controller) logDevices(events []command.Event) {
	view := c.machine.View()
	for _, message := range deviceMessages {
		var reasons []string
		devices := map[string][]string{}
		for _, e := range events {
			if e.Kind != message.kind || e.Kind == command.EventDeviceState && e.Reason == "" || e.Kind == command.EventDeviceRetired && model.IsSlot(e.Device) {
				continue
			}
			reason := e.Reason
			if h, err := view.RecoveryHistory(e.Device); e.Kind == command.EventDeviceState && err == nil && h.Remaining == 0 {
				reason += " (no automatic recoveries left; check the device, then use rc clear)" // the leader requests no proof from its host
			}
			if !slices.Contains(reasons, reason) {
				reasons = append(reasons, reason)
			}
			devices[reason] = append(devices[reason], e.Device)
		}
		for _, reason := range reasons {
			args := []any{"devices", firstFew(devices[reason])}
			if reason != "" {
				args = append(args, "reason", reason)
			}
			c.log.Log(context.Background(), message.level, message.text, args...)
		}
	}
}

// firstFew returns up to maxNamed names.
func firstFew(names []string) string {
	if len(names) <= maxNamed {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:maxNamed], ", ") + fmt.Sprintf(" and %d more", len(names)-maxNamed)
}
