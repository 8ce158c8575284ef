package describe

import (
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestTheRepairOfADeviceComesBeforeItsReturnToService(t *testing.T) {
	for _, tt := range []struct{ category, reason, want string }{
		{"fault", "XID 79 (the GPU has fallen off the bus)", "power and cooling"},
		{"fault", "XID 48 (uncorrectable memory error); XID 79 (the GPU has fallen off the bus)", "power and cooling"},
		{"fault", "XID 48 (uncorrectable memory error)", "reset the GPU"},
		{"fault", "XID 790 (unknown)", "reset the GPU"},
		{"fault", "fan stopped", "fix the cause on box"},
		{"unrecorded", "unrecorded", "is idle"},
	} {
		for _, manual := range []bool{false, true} {
			d := &wire.Describe{ManualClear: manual}
			d.Device.ID, d.QuarantineCategory, d.QuarantineReason = "box:gpu1", tt.category, tt.reason
			var out strings.Builder
			if err := PrintDevice(&out, d, time.Now(), false); err != nil {
				t.Fatal(err)
			}
			before, _, clears := strings.Cut(out.String(), "rc clear box:gpu1")
			if !clears || !strings.Contains(before, tt.want) || !strings.Contains(before, "only after the repair") {
				t.Errorf("want %q before rc clear:\n%s", tt.want, &out)
			}
		}
	}
}
