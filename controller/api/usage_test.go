package api

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestUsageOfUsersAndHosts(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		c.advance(12*time.Hour - 250*time.Millisecond) // to the first day whose capacity is known
		c.must(&command.AgentRegister{Host: "far", MachineID: "m", BootID: "b", Instance: "i", Devices: []model.DeviceSpec{{Name: "gpu0"}}})
		n.submit(submitTrue)
		n.submit(submitTrue)
		c.advance(time.Hour)
		code := int32(0)
		c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{
			JobRef: c.ref(1), ExitCode: &code, GPU: &model.GPUUse{MeasuredMS: 3_000_000, IdleMS: 600_000},
		}})
		c.advance(time.Minute)
		c.finish(2, model.EndSupervisorDied, -1, "killed by the kernel")
		used := wire.UsageRow{
			Name: "ann@box", DeviceSeconds: 3660, CapacitySeconds: 3 * (3600 + 60), MeasuredSeconds: 3000, IdleSeconds: 600,
			Jobs: 2, Lost: 1, WaitMedianSeconds: 0, WaitP95Seconds: 3600,
		}
		got := decode[wire.Usage](t, n.ask("GET", "/v1/usage?since=2026-03-02", "", 200))
		if len(got.Rows) != 1 || !reflect.DeepEqual(got.Rows[0], used) || got.By != "user" || got.To.Sub(got.From) != time.Hour+time.Minute {
			t.Errorf("%+v, want %+v", got, used)
		}
		if used.Name = ""; !reflect.DeepEqual(got.Total, used) {
			t.Errorf("total %+v, want %+v", got.Total, used)
		}
		got = decode[wire.Usage](t, n.ask("GET", "/v1/usage?by=host&since=2026-03-02", "", 200))
		used.Name, used.CapacitySeconds = "box", 2*(3600+60)
		if idle := (wire.UsageRow{Name: "far", CapacitySeconds: 3600 + 60}); len(got.Rows) != 2 || !reflect.DeepEqual(got.Rows[0], used) || !reflect.DeepEqual(got.Rows[1], idle) {
			t.Errorf("%+v", got)
		}
		if got = decode[wire.Usage](t, n.ask("GET", "/v1/usage?since=2026-03-03T00:00:00Z", "", 200)); len(got.Rows) != 0 || got.Total.Jobs != 0 || got.Total.CapacitySeconds != 0 {
			t.Errorf("since tomorrow: %+v", got)
		}
		n.submit(submitTrue)
		n.submit(strings.Replace(submitTrue, "ann@box", "bob@box", 1))
		c.advance(time.Hour)
		c.finish(3, model.EndExited, 0, "")
		if got = decode[wire.Usage](t, n.ask("GET", "/v1/usage", "", 200)); len(got.Rows) != 2 || got.Rows[1].Name != "bob@box" || got.Rows[1].WaitMedianSeconds != 3600 {
			t.Errorf("with a running job: %+v", got)
		}
		if got.Total.CapacitySeconds != 0 || got.Rows[0].CapacitySeconds != 0 || got.CapacityFrom == nil || got.CapacityFrom.Day() != 2 {
			t.Errorf("with the day of the upgrade: %+v", got)
		}
		n.ask("GET", "/v1/usage?by=rack", "", 400)
		n.ask("GET", "/v1/usage?since=soon", "", 400)
	})
}

func TestUsageOfAPastPeriodOmitsLaterDays(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		const day = 24 * 3600
		n := withHardware(c)
		c.advance(12*time.Hour - 250*time.Millisecond) // to March 2
		n.submit(submitTrue)
		c.advance(60 * time.Hour)
		c.must(&command.AgentRegister{Host: "far", MachineID: "m", BootID: "b", Instance: "i", Devices: []model.DeviceSpec{{Name: "gpu0"}}})
		c.advance(time.Hour)
		report := func(query string) wire.Usage { return decode[wire.Usage](t, n.ask("GET", "/v1/usage?"+query, "", 200)) }
		check := func() {
			t.Helper()
			for _, until := range []string{"2026-03-04", "2026-03-03T09:00:00Z", "1d"} {
				got := report("by=host&daily=true&since=2026-03-02&until=" + until)
				wantSame(t, got.Rows, []wire.UsageRow{{Name: "box", DeviceSeconds: 2 * day, CapacitySeconds: 4 * day, DailySeconds: []int64{day, day}}})
				wantSame(t, []int64{got.Total.CapacitySeconds, got.To.Unix() - got.From.Unix()}, []int64{4 * day, 2 * day})
			}
		}
		check()
		c.finish(1, model.EndExited, 0, "")
		check()
		wantSame(t, report("until=2030-01-01").Rows, report("").Rows)
		if got := report("by=host&until=2026-01-01"); len(got.Rows) != 0 || got.From.After(got.To) {
			t.Errorf("before the first record: %+v", got)
		}
		for _, query := range []string{"until=soon", "until=9999-12-31T01:00:00Z", "since=2026-03-02&until=2026-03-02"} {
			n.ask("GET", "/v1/usage?"+query, "", 400)
		}
	})
}
