package agent

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"rcd/agent/probe"
	"rcd/deploy/monitoring"
	"rcd/internal/testing/await"
)

func TestMetricsShowEachGPUWithItsJob(t *testing.T) {
	gpus := newFakeGPUs()
	gpus.set("GPU-0", using(probe.Use{TotalBytes: 80 << 30, UsedBytes: 1 << 30, Exact: true}),
		func(context.Context) (probe.State, error) {
			return probe.State{Measured: true, Utilization: 0.25, Uncorrected: 2}, nil
		})
	a := newHealthAgent(t, gpuConfig(t), gpus)
	a.leaderContact.Store(1)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	a.serveMetrics(l)
	scrape := func() string {
		response, err := http.Get("http://" + l.Addr().String() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	job := a.hold(t, 7, 0, "gpu0")
	var last string
	await.True(t, "a scrape with the GPU and its job", func() bool {
		last = scrape()
		return strings.Contains(last, `rc_gpu_utilization_ratio{device="box:gpu0",job_id="j-7"} 0.25`)
	})
	for _, line := range []string{
		`rc_gpu_memory_used_bytes{device="box:gpu0",job_id="j-7"} 1.073741824e+09`, `rc_gpu_memory_used_bytes{device="box:gpu1",job_id=""} 0`,
		`rc_gpu_memory_errors_total{device="box:gpu0"} 2`, `rc_agent_jobs{phase="running"} 1`,
	} {
		if !strings.Contains(last, "\n"+line+"\n") {
			t.Errorf("no line %s", line)
		}
	}
	if missing, err := monitoring.Missing(last, "rc_gpu", "rc_agent_leader"); err != nil || len(missing) > 0 {
		t.Errorf("the alerts and the dashboard use %q, which an agent does not have, %v", missing, err)
	}
	if strings.Contains(last, "sleep") {
		t.Error("the metrics contain the command of a job")
	}
	job.finish(t)
}
