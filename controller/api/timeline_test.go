package api

import (
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestTheTimelineShowsJobsOutagesAndWhatIsExpected(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.must(&command.DeviceFault{Device: "box:gpu1", Detail: "XID 79"})
		n.submit(`{"submitter":"ann","device_id":"box:gpu0","command":["true"]}`)
		c.start(1)
		c.advance(time.Hour)
		c.finish(1, model.EndExited, 0, "")
		hold := `{"submitter":"ann","kind":"hold","device_id":"box:gpu0","reason":"profiling","max_runtime_seconds":3600}`
		n.ask("POST", "/v1/jobs", hold, 201)
		n.ask("POST", "/v1/jobs", hold, 201) // waits for the first one
		c.start(2)
		n.ask("PATCH", "/v1/settings", `{"idle_after_ms":3600000}`, 200)
		c.advance(40 * time.Minute)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Idle: []model.IdleJob{{JobRef: c.ref(2), IdleMS: (35 * time.Minute).Milliseconds()}}})

		all := decode[wire.Timeline](t, n.ask("GET", "/v1/timeline?back=6h&ahead=4h", "", 200))
		if len(all.Devices) != 2 || all.Now.Sub(all.From) != 6*time.Hour || all.To.Sub(all.Now) != 4*time.Hour {
			t.Fatalf("%+v", all)
		}
		var kinds []wire.PeriodKind
		for _, p := range all.Devices[0].Periods {
			kinds = append(kinds, p.Kind)
		}
		if len(kinds) != 3 || kinds[0] != wire.PeriodJob || kinds[1] != wire.PeriodHold || kinds[2] != wire.PeriodExpected {
			t.Fatalf("%+v", all.Devices[0])
		}
		job, held, next := all.Devices[0].Periods[0], all.Devices[0].Periods[1], all.Devices[0].Periods[2]
		if job.JobID != "j-1" || job.End.Sub(job.Start) != time.Hour {
			t.Errorf("%+v", job)
		}
		if held.Reason != "profiling" || held.Submitter != "ann" || held.End == nil || !held.End.After(all.Now) || held.IdleSince == nil {
			t.Errorf("%+v", held)
		}
		if next.JobID != "j-3" || !next.Start.After(all.Now) || next.End == nil || !next.End.After(next.Start) {
			t.Errorf("%+v", next)
		}
		if out := all.Devices[1].Periods; len(out) != 1 || out[0].Kind != wire.PeriodOut || out[0].Reason != "XID 79" || out[0].End != nil {
			t.Errorf("%+v", out)
		}
		n.ask("GET", "/v1/timeline?back=90d", "", 400)
		for of, want := range map[string]int{"box": 2, "box:gpu1": 1, "bo": 0} {
			if part := decode[wire.Timeline](t, n.ask("GET", "/v1/timeline?of="+of, "", 200)); len(part.Devices) != want {
				t.Errorf("%s: %+v", of, part.Devices)
			}
		}

		queue := decode[wire.Queue](t, n.ask("GET", "/v1/queue?limit=5", "", 200))
		if queue.Total != 1 || len(queue.Jobs) != 1 || queue.Jobs[0].QueuePosition != 1 || len(queue.Jobs[0].Waiting.Reasons) == 0 {
			t.Errorf("%+v", queue)
		}
		n.ask("GET", "/v1/queue?limit=0", "", 400)
		usage := decode[wire.Usage](t, n.ask("GET", "/v1/usage?daily=true", "", 200))
		if len(usage.Rows) == 0 || len(usage.Rows[0].DailySeconds) == 0 {
			t.Errorf("%+v", usage)
		}
	})
}
