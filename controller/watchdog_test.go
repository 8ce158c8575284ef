package controller

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/fsm"
	"rcd/jepsen/alarmtext"
	"rcd/raftnode"
	"rcd/wire"
)

func TestTheSnapshotAlarmNamesTheControllerAndClears(t *testing.T) {
	c := &Controller{config: Config{NodeID: "c2"}, machine: fsm.New(fsm.Options{})}
	now := time.Now()
	c.reportHealth(raftnode.Health{Snapshot: errors.New("no snapshot"), SnapshotSince: now}, now)
	if list := c.alarms.list(); len(list) != 1 || list[0].Code != wire.AlarmSnapshot || !strings.Contains(list[0].Message, "c2") {
		t.Errorf("%+v", list)
	}
	c.reportHealth(raftnode.Health{}, now)
	if len(c.alarms.list()) != 0 {
		t.Errorf("%+v", c.alarms.list())
	}
}

func TestTheAlarmsOfAControllerAreShort(t *testing.T) {
	now := time.Now()
	for _, h := range []raftnode.Health{
		{Disk: syscall.EIO, Paused: true}, {Disk: syscall.EROFS}, {Disk: syscall.ENOSPC}, {SlowWrite: time.Second},
		{Snapshot: syscall.EIO}, {GivenUp: raftnode.GivenUp{At: now, Reason: "its disk does not respond"}},
	} {
		c := &Controller{machine: fsm.New(fsm.Options{})}
		c.reportHealth(h, now)
		if len(c.alarms.list()) != 1 {
			t.Errorf("%+v raises %+v, want one alarm", h, c.alarms.list())
		}
		alarmtext.CheckAlarms(t, c.alarms.list()...)
	}
}
