package api

import (
	"testing"

	"rcd/wire"
)

func TestStatusListsTheAlarmAboutClocksOnce(t *testing.T) {
	peer := func(id, offset string) wire.RaftPeer {
		return wire.RaftPeer{ID: id, Reachable: true, Alarms: []wire.Alarm{
			{Code: wire.AlarmClocks, Message: "c3 " + offset}, {Code: wire.AlarmDisk, Message: "the disk of " + id},
		}}
	}
	if got := controllerProblems([]wire.RaftPeer{peer("c1", "+9.9 s"), peer("c2", "+10.0 s")}, wire.Quorum{}); len(got) != 3 {
		t.Errorf("want one problem for the clocks and one for each disk, got %+v", got)
	}
}

func TestALowDiskKeepsItsHostAndCommand(t *testing.T) {
	alarm := wire.Alarm{Code: wire.AlarmHostDisk, Host: "box", Command: "rc describe box"}
	one := alarmProblem(alarm, wire.RaftPeer{ID: "c1"}, nil)
	if one.Host != alarm.Host || one.Command != alarm.Command {
		t.Errorf("got %+v for %+v", one, alarm)
	}
}
