package controller

import (
	"context"
	"strings"
	"testing"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/wire"
)

// The alarm ends when the controller is upgraded, also if its row did not change, and when it
// leaves the cluster.
func TestTheAlarmOfAnOutdatedControllerEnds(t *testing.T) {
	old := command.MemberPut{ID: "c3", Incarnation: "inc", Supports: 1, Build: "old"}
	upgraded := command.MemberPut{ID: "c3", Incarnation: "inc", Supports: 2, Build: "new"}
	nameless := command.MemberPut{ID: "c2", Incarnation: "inc", Supports: 2, Build: "long"}
	const message = "c3 knows 1; upgrade it."
	for name, step := range map[string]struct {
		members []command.MemberPut
		want    bool
	}{
		"it reports the same again": {[]command.MemberPut{{ID: "c1"}, nameless, old}, true},
		"another joins":             {[]command.MemberPut{{ID: "c1"}, old, {ID: "c4"}}, true},
		"it was upgraded":           {[]command.MemberPut{{ID: "c1"}, upgraded}, false},
		"it has left":               {[]command.MemberPut{{ID: "c1"}}, false},
		"upgraded, and another is refused for another reason": {[]command.MemberPut{nameless, upgraded}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := &Controller{machine: fsm.New(fsm.Options{})}
			rejected := rejectedMembers{old: {Code: command.FeatureRefused, Message: message}, nameless: {Code: command.BadRequest, Message: "build name too long"}}
			c.updateBehindAlarm(rejected, []command.MemberPut{nameless, old})
			if list := c.allAlarms(); len(list) != 1 || list[0].Code != wire.AlarmMemberBehind || !strings.HasSuffix(list[0].Message, message) {
				t.Fatalf("alarms %+v", list)
			}
			c.updateBehindAlarm(rejected, step.members)
			if list := c.allAlarms(); (len(list) > 0) != step.want {
				t.Errorf("alarms %+v", list)
			}
		})
	}
}

// Only the leader has this alarm, so it ends with the leadership. The next leader checks
// again.
func TestTheAlarmOfAnOutdatedControllerEndsWithTheLeadership(t *testing.T) {
	c := &Controller{machine: fsm.New(fsm.Options{})}
	c.alarms.raise(wire.AlarmMemberBehind, time.Now(), "c3 knows 1", "; upgrade it")
	ctx, end := context.WithCancel(t.Context())
	end()
	c.maintainMembers(ctx)
	if list := c.allAlarms(); len(list) != 0 {
		t.Errorf("alarms after the epoch %+v", list)
	}
}

// A controller halts at a command that it cannot decode, so the leader proposes none before all are upgraded.
func TestNewCommandsWaitForTheUpgradeOfAllControllers(t *testing.T) {
	cmd, err := command.Encode(command.Request{}, &command.DeviceClear{Device: "box:gpu0"})
	if err != nil {
		t.Fatal(err)
	}
	for need, want := range map[uint32]command.Code{1: command.OK, 2: command.FeatureRefused} {
		c := &Controller{machine: fsm.New(fsm.Options{Knows: 2})}
		if r, err := c.checkCommand(cmd, func(any) uint32 { return need }); err != nil || r.Code != want {
			t.Errorf("level %d: %+v, %v", need, r, err)
		}
	}
}
