package admin

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestUsageSeparatesBackgroundWorkInRowsThatAddUp(t *testing.T) {
	const hour = 3600
	rows := []wire.UsageRow{
		{Name: "ann", DeviceSeconds: 5 * hour, Jobs: 1, WaitMedianSeconds: 60},
		{Name: "bob", DeviceSeconds: 3 * hour, Jobs: 2, BackgroundSeconds: 3 * hour, BackgroundJobs: 2, Preemptions: 4},
		{Name: "TOTAL", DeviceSeconds: 8 * hour, CapacitySeconds: 10 * hour, BackgroundSeconds: 3 * hour, Preemptions: 4},
	}
	var none, second, first, csv strings.Builder
	for _, err := range []error{
		PrintBackground(&none, "user", rows[:1], false), PrintBackground(&second, "user", rows, false),
		UsageListing("user").Table(&first, rows[1:2], false), UsageCSV(&csv, "user", rows[1:2]),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if none.Len() > 0 {
		t.Errorf("without background work:\n%s", &none)
	}
	if want := "ann 5.0 0.0 0 bob 0.0 3.0 4 TOTAL 5.0 (50%) 3.0 (30%) 4"; !strings.HasSuffix(strings.Join(strings.Fields(second.String()), " "), want) {
		t.Errorf("want %q in\n%s", want, &second)
	}
	if strings.Contains(first.String(), "0s") || !strings.HasSuffix(csv.String(), "bob,3.000,,,,2,0,,,3.000,2,4\n") {
		t.Errorf("a user with only background work has no wait:\n%s%s", &first, &csv)
	}
}
