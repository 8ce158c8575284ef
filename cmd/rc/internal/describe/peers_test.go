package describe

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestPeersAreGroupedByRackAndShowAFailedDisk(t *testing.T) {
	peers := []wire.RaftPeer{
		{ID: "c1", Reachable: true},
		{ID: "c2", Rack: "r2", Reachable: true, Alarms: []wire.Alarm{{Code: wire.AlarmDisk}}},
		{ID: "c3", Rack: "r1"},
		{ID: "c4", Rack: "r2", Reachable: true},
	}
	var out strings.Builder
	if err := Peers(wire.GroupByRack(peers)).Table(&out, peers, false); err != nil {
		t.Fatal(err)
	}
	const want = `ID  RACK  LEADER  VOTER  ADDRESS  LAST  APPLIED  VERSION  STATE
c3  r1    no      no     -        -     -        -        unreachable
c2  r2    no      no     -        0     0        -        disk_failed
c4  r2    no      no     -        0     0        -        up
c1  -     no      no     -        0     0        -        up
`
	if out.String() != want {
		t.Errorf("got\n%s", &out)
	}
}
