package controller_test

import (
	"log/slog"
	"slices"
	"testing"

	"rcd/client"
	"rcd/controller"
	"rcd/controller/api"
	"rcd/fsm/command"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

func TestPartsAppearWhenTheFeatureLevelRises(t *testing.T) {
	t.Parallel()
	var config controller.Config
	nodes := rig.Start(t, rig.Config{Controllers: 1, Change: func(_ string, c *controller.Config, _ *controller.Deps) {
		config = *c
		c.MaxFeatureLevel = command.LevelParts - 1
	}})
	_, rc := rig.StartBox(t, nodes, nil)
	host := rig.StartHost(rig.HostConfig{
		Name: "small", Instance: "i2", Devices: 1, Parts: 2, Addresses: []string{nodes[0].Addr}, Token: rig.WorkerToken, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(host.Stop)
	host.SetFacts(wire.Facts{Labels: []model.DeviceLabels{{Name: "gpu0-1of2", Labels: []model.KV{{Key: "model", Value: "H100"}}}}})
	has := func(id string) bool {
		devices, _ := rc.Devices(t.Context())
		return slices.ContainsFunc(devices, func(d wire.DeviceView) bool { return d.Device.ID == id })
	}
	polling.True(t, "the whole GPU", func() bool { return has("small:gpu0") })
	whole, err := rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "small:gpu0", Command: []string{"true"}, Submitter: "ann"})
	succeed(t, err)
	if has("small:gpu0-1of2") {
		t.Fatal("a part exists below its feature level")
	}

	succeed(t, nodes[0].Controller.Reload(config))
	polling.True(t, "a part with the labels that its host sent earlier, beside the running job", func() bool {
		view, _, err := nodes[0].Controller.Read(t.Context(), api.ReadOptions{})
		if err != nil {
			return false
		}
		number, _ := model.ParseJobID(whole.ID)
		part, j := view.Device("small:gpu0-1of2"), view.Job(number)
		return part != nil && len(part.Detected) == 1 && j != nil && j.State == model.JobRunning
	})
}
