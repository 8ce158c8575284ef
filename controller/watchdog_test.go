package controller

import (
	"errors"
	"strings"
	"testing"
	"time"

	"rcd/fsm"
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
	if c.reportHealth(raftnode.Health{}, now); len(c.alarms.list()) != 0 {
		t.Errorf("%+v", c.alarms.list())
	}
}
