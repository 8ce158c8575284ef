package wire

import "testing"

func TestADeviceThatAwaitsRanksIsNotFree(t *testing.T) {
	for _, awaits := range []bool{false, true} {
		d, q := DeviceView{AwaitsRanks: awaits}, DeviceQuery{Use: UseFree}
		d.Device.State = "ready"
		if q.Selects(&d) == awaits {
			t.Errorf("awaits ranks: %v, and is free: %[1]v", awaits)
		}
	}
}
