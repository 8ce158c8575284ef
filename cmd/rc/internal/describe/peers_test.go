package describe

import (
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/table"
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

func TestPeersFitEightyColumns(t *testing.T) {
	peers := []wire.RaftPeer{
		{ID: "control-1", Address: "192.168.100.101:7400", HTTP: "0.0.0.0:7400", Build: "0.6.0-dev+794d2ba1", Reachable: true, LastLog: 1234567, Applied: 1234566},
		{ID: "control-2", Address: "192.168.100.102:7400"},
	}
	var out strings.Builder
	if err := Peers(false).Table(&table.Page{Writer: &out, Cols: 80}, peers, false); err != nil {
		t.Fatal(err)
	}
	const want = `ID         LEADER  VOTER  ADDRESS               APPLIED  VERSION    STATE
control-1  no      no     192.168.100.101:7400  1234566  0.6.0-dev  up
control-2  no      no     192.168.100.102:7400  -        -          unreachable
`
	if out.String() != want {
		t.Errorf("got\n%s", &out)
	}
}
