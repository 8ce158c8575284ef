package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestOnlyTheOwnerSeesVolumesAndTheHomePath(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelVolumes})
		c.must(&command.FeatureRaise{Level: command.LevelVolumes})
		c.protocol = model.ProtocolVolumes
		c.register()
		const options = `{"mirror":{"path":"/home/ann/net","home":"/home/ann"},"volume_subdir":"a-7/j-8",
			"volumes":[{"path":"out","hosts":["box"],"dir":"/data/out","mode":"outputs"}],`
		own := n.submit(strings.Replace(submitBundle, "{", options, 1))
		const want = "[out=box:/data/out:outputs] a-7/j-8 /home/ann"
		if got := fmt.Sprintf("%v %s %s", own.Volumes, own.VolumeSubdir, own.Mirror.Home); got != want {
			t.Errorf("the owner sees %q; want %q", got, want)
		}
		other := fetchAs[wire.JobView](n, adminToken, "GET", "/v1/jobs/j-1", "").Job
		if other.Volumes != nil || other.VolumeSubdir != "" || other.Mirror != nil {
			t.Errorf("an administrator sees private paths: %+v", other)
		}
	})
}

func TestAWaitReasonNamesTheVolumeOnlyToItsOwner(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelVolumes})
		c.must(&command.FeatureRaise{Level: command.LevelVolumes})
		c.protocol = model.ProtocolVolumes
		c.register()
		c.must(&command.AgentRegister{
			Host: "other", MachineID: "machine-2", BootID: "boot", Instance: "agent-2", Protocol: c.protocol,
			Devices: []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "rack", Value: "r3"}}, Detected: []model.KV{{Key: model.HostLabel, Value: "other"}}}},
			Proof:   model.Proof{SurvivorsChecked: true},
		})
		n.submit(strings.Replace(submitTrue, "box:gpu1", "box:gpu0", 1))
		n.submit(strings.Replace(submitTrue, "box:gpu1", "other:gpu0", 1))
		job := n.submit(strings.Replace(submitBundle, `"device_id":"box:gpu1"`, `"selector":"rack=r3","volumes":[{"path":"out","hosts":["other"],"dir":"/data/out"}]`, 1))
		for token, want := range map[string]string{clientToken: `its volume "out" restricts it to other`, adminToken: "its volume restricts it to other"} {
			reasons := fetchAs[wire.JobView](n, token, "GET", "/v1/jobs/"+job.ID, "").Waiting.Reasons
			if got := reasons[len(reasons)-1]; got.Code != wire.WaitVolume || got.Message != want || got.Devices != nil {
				t.Errorf("got the reasons %+v, want %q last", reasons, want)
			}
			if state := fetchAs[wire.Why](n, token, "GET", "/v1/why/"+job.ID, "").State; !strings.Contains(state, want) {
				t.Errorf("rc why says %q, want %q in it", state, want)
			}
		}
	})
}
