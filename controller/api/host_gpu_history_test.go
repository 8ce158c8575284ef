package api

import (
	"net"
	"reflect"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func sampleHistory(job *model.Job) wire.GPUHistory {
	return wire.GPUHistory{StepSeconds: 4, GPUs: []wire.GPUSeries{{Device: job.Devices[0], MemorySize: 80 << 30, Points: []wire.GPUPoint{
		{Utilization: new(0), MemoryUsed: new(uint64(0))}, {Seconds: 12, Utilization: new(97), MemoryUsed: new(uint64(70 << 30))},
	}}}}
}

// serveHistory simulates an agent that has the history of job 1, has deleted the history of job 2,
// and does not respond for other jobs.
func serveHistory(conn net.Conn, job *model.Job, lease uint64) {
	switch {
	case job.Number == 1 && lease == job.Lease:
		_ = wire.WriteFrame(conn, wire.GPUHistoryFrame(sampleHistory(job)))
	case job.Number == 2:
		_ = wire.WriteFrame(conn, wire.GPUHistoryFrame(wire.GPUHistory{Missing: wire.HistoryNotKept}))
	}
}

func TestTheHistoryOfGPUsComesFromTheHostOrHasAReason(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			read := func(id string) wire.GPUHistory {
				t.Helper()
				resp, raw := c.nodes[via].do("GET", "/v1/jobs/"+id+"/gpus/history", viewerToken, "")
				if resp.StatusCode != 200 {
					t.Fatalf("%s on %s: %d %s", id, via, resp.StatusCode, raw)
				}
				return decode[wire.GPUHistory](t, raw)
			}
			missing := func(id, want string) {
				t.Helper()
				if got := read(id); got.Missing != want || got.Message == "" || got.GPUs == nil || len(got.GPUs) > 0 {
					t.Errorf("%s: %+v, want %s", id, got, want)
				} else if host := c.job(1).Host; host != "" && strings.HasPrefix(got.Message, host) {
					t.Errorf("%s: the dashboard would show the name of the host with a capital: %s", id, got.Message)
				}
			}
			c.nodes["c1"].submit(submitTrue)
			missing("j-1", wire.HistoryNotMeasured)
			c.start(1)
			c.finish(1, model.EndExited, 0, "")

			c.protocol = wire.AgentProtocol
			c.register()
			if got := read("j-1"); !reflect.DeepEqual(got, sampleHistory(c.job(1))) {
				t.Errorf("after the end: %+v", got)
			}
			for n := uint64(2); n <= 3; n++ {
				c.nodes["c1"].submit(submitTrue)
				c.start(n)
				c.finish(n, model.EndExited, 0, "")
			}
			missing("j-2", wire.HistoryNotKept)
			missing("j-3", wire.HistoryHostAway)
			c.nodes["c1"].detached.Store(true)
			missing("j-1", wire.HistoryHostAway)
			if resp, raw := c.nodes[via].do("GET", "/v1/jobs/j-9/gpus/history", viewerToken, ""); resp.StatusCode != 404 {
				t.Errorf("an unknown job: %d %s", resp.StatusCode, raw)
			}
		})
	}
}
