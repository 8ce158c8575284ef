package scheduler

import (
	"strings"
	"testing"

	"rcd/model"
)

// TestAJobOnSeveralHostsGetsOneRackIfItCan has one character for each of the hosts a, b and so on: its rack
// or "-", and whether its device is free (.), busy (b), suspect (s) or used outside rc (o).
func TestAJobOnSeveralHostsGetsOneRackIfItCan(t *testing.T) {
	for _, tt := range []struct{ name, racks, states, want string }{
		{"one rack", "1212", "....", "ac"},
		{"the rack that is free", "1212", "b...", "bd"},
		{"it does not wait", "1212", "bb..", "cd"},
		{"hosts without a rack are no rack", "--11", "....", "cd"},
		{"the large rack stays free", "11122", ".....", "de"},
		{"no suspect device for a rack", "121", "..s", "ab"},
		{"no GPU in use for a rack", "121", "..o", "ab"},
		{"a suspect device in any case", "121", ".ss", "ac"},
	} {
		s := New(nil)
		s.Hardware, s.Racks = true, true
		for i, state := range tt.states {
			d := &model.Device{Host: string(rune('a' + i)), State: model.DeviceReady}
			d.ID = d.Host + ":"
			if tt.racks[i] != '-' {
				d.Declared = []model.Label{{Key: model.RackLabel, Value: tt.racks[i : i+1]}}
			}
			switch state {
			case 'b':
				d.State, d.Lease = model.DeviceBusy, 1
			case 's':
				d.Suspect = "why"
			case 'o':
				d.Detected = []model.Label{{Key: model.UsedOutsideLabel, Value: "python"}}
			}
			s.PutDevice(d)
		}
		s.Add(&model.Job{Number: 1, JobSpec: model.JobSpec{Selector: "!none", Hosts: 2}})
		if _, devices := s.Next(0); strings.ReplaceAll(strings.Join(devices, ""), ":", "") != tt.want {
			t.Errorf("%s: got %v, want %s", tt.name, devices, tt.want)
		}
	}
}
