//go:build cgo && linux

package probe

import (
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"
)

func TestClocksNameOnlyWhatSlowsAGPU(t *testing.T) {
	busy, idle := State{Measured: true}, State{Measured: true, Idle: true}
	for name, c := range map[string]struct {
		state   State
		reasons uint64
		want    Clocks
	}{
		"settings":             {busy, 0x02 | 0x10 | 0x100, Clocks{LoadedMHz: 1410}},
		"power limit":          {busy, 0x04, Clocks{LoadedMHz: 1410, Power: true}},
		"heat":                 {busy, 0x08 | 0x40, Clocks{LoadedMHz: 1410, Heat: true}},
		"heat and brake":       {busy, 0x08 | 0x20 | 0x80, Clocks{LoadedMHz: 1410, Heat: true, Hardware: true}},
		"slowdown":             {busy, 0x08, Clocks{LoadedMHz: 1410, Hardware: true}},
		"the load just ended":  {busy, 0x01, Clocks{}},
		"idle, clock changing": {idle, 0x04 | 0x08, Clocks{}},
		"idle and hot":         {idle, 0x20, Clocks{IdleSlowdown: true}},
		"split":                {State{}, 0, Clocks{LoadedMHz: 1410}},
	} {
		d := &mock.Device{
			GetCurrentClocksEventReasonsFunc: func() (uint64, nvml.Return) { return c.reasons, nvml.SUCCESS },
			GetClockInfoFunc:                 func(nvml.ClockType) (uint32, nvml.Return) { return 1410, nvml.SUCCESS },
		}
		c.want.HasReasons = true
		if ret := newNVML(nil).readClocks(d, &c.state); ret != nvml.SUCCESS || c.state.Clocks != c.want {
			t.Errorf("%s: %+v, want %+v", name, c.state.Clocks, c.want)
		}
	}
}
