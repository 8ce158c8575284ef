//go:build cgo && linux

package probe

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// The reasons of nvml.h for which a clock is lowered. The others are settings, or mean that the GPU is idle.
const (
	reasonsHeat  = nvml.ClocksEventReasonSwThermalSlowdown | nvml.ClocksThrottleReasonHwThermalSlowdown
	reasonsPower = nvml.ClocksEventReasonSwPowerCap
	reasonsBrake = nvml.ClocksThrottleReasonHwPowerBrakeSlowdown
	// reasonsSlowdown accompanies the slowdowns of the hardware for heat and for the brake. Alone, it means
	// too high a draw of power, or only a change of the clock.
	reasonsSlowdown = nvml.ClocksThrottleReasonHwSlowdown
)

// readClocks never fails, because its result is only for reports. It needs the utilisation in s.
func (n *NVML) readClocks(d nvml.Device, s *State) nvml.Return {
	reasons, ret := query(n, "nvmlDeviceGetCurrentClocksEventReasons", d.GetCurrentClocksEventReasons)
	if ret == nvml.ERROR_FUNCTION_NOT_FOUND { // older drivers have only the deprecated name
		reasons, ret = query(n, "nvmlDeviceGetCurrentClocksThrottleReasons", d.GetCurrentClocksThrottleReasons)
	}
	c := Clocks{HasReasons: ret == nvml.SUCCESS}
	if !c.HasReasons {
		reasons = 0
	}
	has := func(bits uint64) bool { return reasons&bits != 0 }
	// The utilisation is that of the last second, and a split GPU has none. The reasons are those of now.
	idle := s.Idle || has(nvml.ClocksEventReasonGpuIdle)
	loaded := !idle && (s.Measured || c.HasReasons)
	c.IdleSlowdown = !loaded && has(reasonsHeat|reasonsBrake)
	c.Heat = loaded && has(reasonsHeat)
	c.Power = loaded && has(reasonsPower)
	nonThermalSlowdown := has(reasonsSlowdown) && !has(nvml.ClocksThrottleReasonHwThermalSlowdown)
	c.Hardware = loaded && (has(reasonsBrake) || nonThermalSlowdown)
	if loaded {
		mhz, ret := query(n, "nvmlDeviceGetClockInfo", func() (uint32, nvml.Return) { return d.GetClockInfo(nvml.CLOCK_SM) })
		if ret == nvml.SUCCESS {
			c.LoadedMHz = mhz
		}
	}
	s.Clocks = c
	return nvml.SUCCESS
}
