package bubble

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/jepsen/rig"
	"rcd/wire"
)

// A rack has so many hosts that their write-off is withheld, and a controller does not respond either.
func TestALostRackIsOneProblemAndTheLeaderStays(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		var hosts []*rig.Host
		for i := range 4 {
			h := f.addHost(rig.HostConfig{Name: fmt.Sprint("host", i), Devices: 1, Rack: "r1"})
			defer func() {
				f.net.Heal(h.Name)
				h.Stop()
			}()
			hosts = append(hosts, h)
			polling.True(t, "a ready host", func() bool { return f.state(h.Name+":gpu0") == "ready" })
		}
		leader := f.leader()
		epoch := f.status(leader).Epoch
		for _, h := range hosts {
			f.net.Isolate(h.Name)
			time.Sleep(2 * time.Second)
		}
		time.Sleep(6 * time.Minute)
		if s := f.status(leader); s.Epoch != epoch || !f.alarm(leader, wire.AlarmWriteOffWithheld) {
			t.Errorf("epoch %d after %d, alarms %+v", s.Epoch, epoch, s.Alarms)
		}
		_, scrape := f.get(leader, "/metrics")
		for _, line := range []string{`rc_rack_silent{rack="r1"} 1`, `rc_rack_silent_host{host="host3",rack="r1"} 1`, `rc_rack_silent_devices{rack="r1"} 4`} {
			if !strings.Contains(string(scrape), line+"\n") {
				t.Errorf("the metrics lack %s", line)
			}
		}

		gone := f.others(leader)[0]
		f.net.Isolate(gone.ID)
		defer f.net.Heal(gone.ID)
		s, err := f.client(leader.ID, rig.AdminToken).Status(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		var codes []string
		for _, p := range s.OwnProblems() {
			if !p.Minor() {
				codes = append(codes, p.Code)
			}
		}
		if want := []string{wire.ProblemRackSilent, wire.ProblemUnreachable}; s.Health != wire.Degraded || !slices.Equal(codes, want) {
			t.Errorf("%s with %+v; want degraded with %v", s.Health, s.Problems, want)
		}
	})
}
