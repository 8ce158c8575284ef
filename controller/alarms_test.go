package controller

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/wire"
)

func TestAlarmsAreLoggedEachMinuteUntilTheyEnd(t *testing.T) {
	var out bytes.Buffer
	c := &Controller{machine: fsm.New(fsm.Options{}), log: slog.New(slog.NewTextHandler(&out, nil))}
	zero := time.Unix(1_000_000, 0)
	var logger alarmLogger
	lines := func(after time.Duration) int {
		out.Reset()
		logger.log(c, zero.Add(after))
		return strings.Count(out.String(), "level=ERROR")
	}
	if n := lines(0); n != 0 {
		t.Errorf("%d lines about nothing", n)
	}
	c.alarms.raise("tables_differ", zero, "look", "")
	c.alarms.raise("tables_differ", zero.Add(time.Second), "look", " again") // updates the open alarm
	if list := c.allAlarms(); len(list) != 1 || !list[0].Since.Equal(zero) || list[0].Message != "look again" {
		t.Errorf("alarms %+v", list)
	}
	for _, step := range []struct {
		after time.Duration
		want  int
	}{{time.Second, 1}, {2 * time.Second, 0}, {time.Minute, 0}, {61 * time.Second, 1}, {62 * time.Second, 0}} {
		if n := lines(step.after); n != step.want {
			t.Errorf("after %v: %d lines, want %d", step.after, n, step.want)
		}
	}
	c.alarms.clear("tables_differ")
	if n := lines(3 * time.Minute); n != 0 {
		t.Errorf("%d lines when it is over", n)
	}
}

func TestAnAlarmNeverBeginsAfterTheClusterTime(t *testing.T) {
	c := &Controller{machine: fsm.New(fsm.Options{})}
	c.alarms.raise("clocks_differ", c.now(c.machine.View()), "look", "")
	leader := time.Now().Add(-time.Hour)
	c.contacts.observeLeader(leader)
	c.allAlarms()
	c.contacts.observeLeader(leader.Add(10 * time.Minute))
	if age := c.now(c.machine.View()).Sub(c.allAlarms()[0].Since); age.Round(time.Minute) != 10*time.Minute {
		t.Errorf("the alarm is %v old, want 10m", age)
	}
}

func TestDeviceChangesAreLoggedInOneLinePerReason(t *testing.T) {
	var out bytes.Buffer
	c := &Controller{machine: fsm.New(fsm.Options{}), log: slog.New(slog.NewTextHandler(&out, nil))}
	events := []command.Event{
		{Kind: command.EventJobEnded, Job: 1, Host: "box", Reason: "x"},
		{Kind: command.EventDeviceState, Device: "box:gpu9"}, // busy or free
		{Kind: command.EventDeviceRecovered, Device: "box:gpu1", Reason: "worker_lost"},
		{Kind: command.EventRecoveryWithheld, Device: "box:gpu2", Reason: "worker_lost"},
		{Kind: command.EventDeviceState, Device: "far:gpu0", Reason: "fault"},
		{Kind: command.EventDeviceRetired, Device: "box:gpu3"},
	}
	for i := range 7 {
		events = append(events, command.Event{Kind: command.EventDeviceState, Device: fmt.Sprintf("m%d:gpu0", i), Reason: "worker_lost"})
	}
	c.logDevices(events)
	var lines []string
	for line := range strings.Lines(out.String()) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), " ") // without the time
		lines = append(lines, line)
	}
	want := []string{
		`level=WARN msg="devices taken out of service" devices=far:gpu0 reason=fault`,
		`level=WARN msg="devices taken out of service" devices="m0:gpu0, m1:gpu0, m2:gpu0, m3:gpu0, m4:gpu0 and 2 more" reason=worker_lost`,
		`level=INFO msg="devices recovered automatically" devices=box:gpu1 reason=worker_lost`,
		`level=WARN msg="devices stay out of service because they have no automatic recoveries left; check them, then use rc clear" devices=box:gpu2 reason=worker_lost`,
		`level=INFO msg="devices removed" devices=box:gpu3`,
	}
	if got := strings.Join(lines, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
}

func TestAlarmsWithOneCodeBeginAndEndSeparately(t *testing.T) {
	var a alarms
	first := time.Unix(1000, 0)
	disk := func(subject string, since time.Time) wire.Alarm {
		return wire.Alarm{Code: wire.AlarmHostDisk, Subject: subject, Since: since}
	}
	a.raise(wire.AlarmClocks, first, "the clocks differ", "")
	a.replace(wire.AlarmHostDisk, []wire.Alarm{disk("a", first), disk("b", first)})
	later := first.Add(time.Hour)
	a.replace(wire.AlarmHostDisk, []wire.Alarm{disk("b", later), disk("c", later)})
	got := map[string]int64{}
	for _, alarm := range a.list() {
		got[alarm.Subject] = alarm.Since.Unix()
	}
	if want := map[string]int64{"": first.Unix(), "b": first.Unix(), "c": later.Unix()}; !maps.Equal(got, want) {
		t.Errorf("start times by subject: got %v, want %v", got, want)
	}
}
