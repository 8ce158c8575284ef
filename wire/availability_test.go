package wire

import "testing"

// Each step adds a condition to the same device without clearing the earlier ones. The new
// condition must take precedence over all of them.
func TestADeviceHasTheFirstAvailabilityThatApplies(t *testing.T) {
	d := DeviceView{Device: Device{State: "ready"}}
	var counts DeviceCounts
	for _, step := range []struct {
		change func()
		want   Availability
		use    DeviceUse
	}{
		{func() { d.Suspect = "three jobs failed" }, DeviceFree, UseFree},
		{func() { d.ReservedFor = "j-1" }, DeviceReserved, UseFree},
		{func() { d.Foreign = true }, DeviceForeign, UseFree},
		{func() { d.UsedOutside = "python" }, DeviceUsedOutside, UseOutside},
		{func() { d.Full = true }, DeviceFull, UseOutside},
		{func() { d.Display = true }, DeviceDisplay, ""},
		{func() { d.AwaitsRanks = true }, DeviceClaimed, ""},
		{func() { d.AwaitsRanks, d.ClaimedFor = false, "j-2" }, DeviceClaimed, ""},
		{func() { d.Drain = &Drain{} }, DeviceDrained, ""},
		{func() { d.Device.State, d.JobID = "busy", "j-3" }, DeviceBusy, ""},
		{func() { d.Device.State = "unknown" }, DeviceNoContact, ""},
		{func() { d.NotDeclared = true }, DeviceUndeclared, ""},
		{func() { d.Device.State = "unhealthy" }, DeviceQuarantined, ""},
	} {
		step.change()
		if got := AvailabilityOf(&d); got != step.want {
			t.Errorf("%+v is %s, want %s", d, got, step.want)
		}
		for _, use := range []DeviceUse{UseFree, UseOutside} {
			if got := (&DeviceQuery{Use: use}).Selects(&d); got != (use == step.use) {
				t.Errorf("use=%s selects a device that is %s: %v", use, step.want, got)
			}
		}
		counts.Add(step.want)
	}
	want := DeviceCounts{Total: 13, Display: 1, Free: 3, Reserved: 1, Foreign: 1, UsedOutside: 2, Full: 1, Claimed: 2, Drained: 1, Busy: 1, OutOfService: 3, NoContact: 1, Undeclared: 1}
	if counts != want {
		t.Errorf("the counts are %+v, want %+v", counts, want)
	}
}

func TestADeviceCountsForOneAvailability(t *testing.T) {
	for _, a := range Availabilities() {
		var counts DeviceCounts
		counts.Add(a)
		for _, other := range Availabilities() {
			if n := counts.Of(other); (a == other && n != 1) || (a != other && n != 0) {
				t.Errorf("a device that is %s counts %d times as %s", a, n, other)
			}
		}
	}
}

func TestAClientShowsAnUnknownAvailabilityFromANewerController(t *testing.T) {
	d := DeviceView{Device: Device{State: "ready"}, Availability: "powered_off"}
	if got := AvailabilityOf(&d).Text(); got != "powered off" {
		t.Errorf("the device is %q, want powered off", got)
	}
}
