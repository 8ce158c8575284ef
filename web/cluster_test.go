package web

import (
	"regexp"
	"testing"

	"rcd/wire"
)

func TestControllersAreGroupedByRack(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/status"] = wire.Status{Racks: &wire.RackSurvival{Verdict: wire.DoesNotSurvive, Message: "the verdict"}}
	bodies["/v1/raft/peers"] = wire.RaftPeers{Peers: []wire.RaftPeer{
		{ID: "c1", Rack: "west", Reachable: true},
		{ID: "c2", Rack: "east", Reachable: true, Alarms: []wire.Alarm{{Code: wire.AlarmDisk}}},
	}}
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/cluster")
	if !regexp.MustCompile(`(?s)the verdict.*>east<.*>c2<.*disk failed.*>west<.*>c1<`).MatchString(page) {
		t.Error(page)
	}
}
