package controller_test

import (
	"log/slog"
	"strings"
	"testing"

	"rcd/client"
	"rcd/controller"
	"rcd/jepsen/rig"
)

func TestSlotsAppearWhenTheFeatureLevelRises(t *testing.T) {
	t.Parallel()
	var config controller.Config
	nodes := rig.Start(t, rig.Config{Controllers: 1, Change: func(_ string, c *controller.Config, _ *controller.Deps) {
		config = *c
		c.MaxFeatureLevel = 2
	}})
	_, rc := rig.StartBox(t, nodes, nil)
	t.Cleanup(rig.StartHost(rig.HostConfig{
		Name: "small", Instance: "i2", Slots: 2, Addresses: []string{nodes[0].Addr}, Token: rig.WorkerToken, Logger: slog.New(slog.DiscardHandler),
	}).Stop)
	polling.True(t, "the second host", func() bool {
		hosts, _ := rc.Hosts(t.Context())
		return len(hosts) == 2
	})
	job := client.SubmitOptions{NoGPU: true, Command: []string{"true"}, Submitter: "ann"}
	if _, err := rc.Submit(t.Context(), job); err == nil || !strings.Contains(err.Error(), "max_feature_level") {
		t.Errorf("a job without a GPU: %v", err)
	}
	if slots, err := rc.Slots(t.Context()); err != nil || len(slots) > 0 {
		t.Fatalf("%d slots at level 2, %v", len(slots), err)
	}

	succeed(t, nodes[0].Controller.Reload(config))
	polling.True(t, "the slots", func() bool {
		slots, _ := rc.Slots(t.Context())
		return len(slots) == 2
	})
	if j, err := rc.Submit(t.Context(), job); err != nil || j.DeviceID != "small:cpu/0" {
		t.Errorf("%+v, %v", j, err)
	}
}
