package api

import (
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestHostsDevicesAndJobsShowASharedAccount(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		device := func(name string, kind model.AccountKind) model.DeviceSpec {
			return model.DeviceSpec{Name: name, Detected: []model.KV{{Key: model.AccountLabel, Value: string(kind)}}}
		}
		c.must(&command.AgentRegister{Host: "far", MachineID: "far", BootID: "boot", Instance: "agent-2", Devices: []model.DeviceSpec{
			device("gpu0", model.AccountSubmitter), device("gpu1", model.AccountShared), device("gpu2", model.AccountShared), device("gpu3", model.AccountPerUser),
		}})
		hosts := decode[[]wire.Host](t, n.ask("GET", "/v1/hosts", "", 200))
		if hosts[0].Accounts != nil || !slices.Equal(hosts[1].Accounts, []string{"per-user", "shared", "submitter"}) {
			t.Errorf("%+v", hosts)
		}
		for i, test := range []struct {
			device, account string
			shared          bool
		}{
			{"box:gpu0", "", false},
			{"far:gpu0", "submitter", false},
			{"far:gpu1", "shared", true},
			{"far:gpu3", "per-user", true}, // all users of the test's token share an account
		} {
			n.submit(`{"command":["true"],"submitter":"ann","device_id":"` + test.device + `"}`)
			job := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/"+model.JobID(uint64(i+1)), "", 200))
			d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/"+test.device+"/describe", "", 200))
			if d.Account != test.account || job.SharedAccount != test.shared {
				t.Errorf("%+v: the device has %q, and its job %t", test, d.Account, job.SharedAccount)
			}
		}
	})
}
