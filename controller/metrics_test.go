package controller_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/client"
	"rcd/controller"
	"rcd/controller/copies"
	"rcd/deploy/monitoring"
	"rcd/internal/files/bundle"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

func TestAlertsAndDashboardUseMetricsOfControllers(t *testing.T) {
	c := start(t)
	job := c.submit("box:gpu0")
	c.waitRunning(job)
	c.host.Print(job, "hello\n")
	polling.NoError(c.t, "complete scrape of the leader", func() error {
		leader := rig.Leader(c.nodes)
		if leader == nil {
			return fmt.Errorf("no leader")
		}
		_, scrape, err := get(leader, "/metrics")
		if err != nil {
			return err
		}
		missing, err := monitoring.Missing(scrape+"\nrc_alarms 0\nrc_host_unable 0", "rc_raft", "rc_controller", "rc_devices", "rc_jobs", "rc_queue", "rc_host", "rc_output", "rc_agent_sessions", "rc_alarms", "rc_http", "process_")
		if err != nil || len(missing) > 0 {
			return fmt.Errorf("missing %q, %v", missing, err)
		}
		for _, line := range []string{
			`rc_devices{state="busy"} 1`, `rc_devices{state="used_outside"} 0`, `rc_devices{state="free"} 1`, `rc_jobs{state="active"} 1`, "rc_leases 1", "rc_controller_ready 1",
			`rc_output_copied_bytes_total 6`,
		} {
			if !strings.Contains(scrape, "\n"+line+"\n") {
				return fmt.Errorf("no line %s in\n%s", line, scrape)
			}
		}
		return nil
	})
	c.host.Exit(job, 0)
	if _, err := c.rc.WaitTerminal(context.Background(), model.JobID(job), 0); err != nil {
		t.Fatal(err)
	}
	polling.NoError(c.t, "metrics that only the leader counts", func() error {
		started, ended, devices := 0, 0, 0
		for _, n := range c.nodes {
			_, scrape, err := get(n, "/metrics")
			if err != nil {
				return err
			}
			started += strings.Count(scrape, "rc_queue_wait_seconds_count 1")
			ended += strings.Count(scrape, `rc_jobs_ended_total{state="succeeded"} 1`)
			devices += strings.Count(scrape, `rc_devices{state="free"} 2`)
		}
		if started != 1 || ended != 1 || devices != 1 {
			return fmt.Errorf("%d controllers count the start of the job, %d its end, and %d the devices; want one", started, ended, devices)
		}
		return nil
	})
}

func TestMetricsShowStoredAndNeededBundlesAndThoseAtRisk(t *testing.T) {
	c := startWith(t, rig.Config{Controllers: 3, Change: func(id string, config *controller.Config, _ *controller.Deps) {
		config.BundleSpace = &copies.Limit{Bytes: 900_000}
		if id == "c3" {
			config.BundleSpace.Bytes = 0
		}
	}})
	c.waitRunning(c.submit("box:gpu0"))
	object := []byte("print(1)")
	stored, err := c.rc.StoreBundle(t.Context(), client.BundleSource{
		Manifest: bundle.Manifest{Data: []bundle.Ref{{Sum: bundle.SumOf(object), Size: int64(len(object))}}}.Encode(),
		Object:   func([32]byte) ([]byte, error) { return object, nil },
	}, client.BundleOptions{Submitter: "ann"})
	if err == nil {
		_, err = c.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"true"}, Submitter: "ann", Bundle: &wire.Bundle{ID: stored.ID}})
	}
	if err != nil {
		t.Fatal(err)
	}
	// want waits until the controllers together have these lines, and no others about bundles.
	want := func(nodes []*rig.Node, want ...string) {
		t.Helper()
		polling.NoError(t, "the metrics of bundles", func() error {
			var got []string
			for _, n := range nodes {
				_, scrape, err := get(n, "/metrics")
				if err != nil {
					return err
				}
				for line := range strings.SplitSeq(scrape, "\n") {
					if rest, ok := strings.CutPrefix(line, "rc_bundles_"); ok {
						got = append(got, rest)
					}
				}
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	// The manifest and the object take one block each.
	want(c.nodes, "at_risk 0", "bytes 0", "bytes 8192", "bytes 8192", "limit_bytes 0", "limit_bytes 900000", "limit_bytes 900000", "needed 1")
	if err := c.nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	want(c.nodes[1:], "at_risk 1", "bytes 0", "bytes 8192", "limit_bytes 0", "limit_bytes 900000", "needed 1")
}

func TestMetricsShowBackgroundWorkAndCountNoReturnAsAnEnd(t *testing.T) {
	c := startWith(t, rig.Config{Controllers: 1})
	submit := func(o client.SubmitOptions) {
		t.Helper()
		o.Command, o.Submitter = []string{"true"}, "ann"
		if _, err := c.rc.Submit(t.Context(), o); err != nil {
			t.Fatal(err)
		}
	}
	want := func(lines ...string) {
		t.Helper()
		polling.NoError(t, "the metrics", func() error {
			_, scrape, err := get(c.nodes[0], "/metrics")
			for _, line := range lines {
				if err == nil && !strings.Contains(scrape, "\n"+line+"\n") {
					err = fmt.Errorf("no line %s in\n%s", line, scrape)
				}
			}
			return err
		})
	}
	if _, err := c.rc.SetSettings(t.Context(), map[string]any{"preempt_after_ms": 600_000}); err != nil {
		t.Fatal(err)
	}
	submit(client.SubmitOptions{DeviceID: "box:gpu0", Preemptible: true})
	c.waitRunning(1)
	submit(client.SubmitOptions{DeviceID: "box:gpu0,box:gpu1"})
	want("rc_devices_preemptible 1", "rc_devices_full 0", `rc_devices{state="claimed"} 1`, `rc_devices{state="free"} 0`, "rc_queue_wait_seconds_count 0")

	if _, err := c.rc.SetSettings(t.Context(), map[string]any{"preempt_after_ms": 0}); err != nil {
		t.Fatal(err)
	}
	c.waitRunning(2)
	want(`rc_jobs_returned_total{cause="preempted"} 1`, "rc_devices_preemptible 0", `rc_jobs{state="queued"} 1`, "rc_queue_first_wait_seconds 0")

	if _, err := c.rc.Requeue(t.Context(), "j-2", "ann"); err != nil {
		t.Fatal(err)
	}
	want(`rc_jobs_returned_total{cause="requeued"} 1`, `rc_jobs_ended_total{state="killed"} 0`, "rc_queue_wait_seconds_count 1")
}
