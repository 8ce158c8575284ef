package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestPagesShowWhatHostsReportOfTheirGPUs(t *testing.T) {
	const process = "python (pid 4711)"
	bodies := lab(1, 1, 1)
	outside := wire.DeviceView{Device: wire.Device{ID: "box0:gpu0", Host: "box0", Name: "gpu0", State: "ready"}, UsedOutside: process}
	returning := wire.DeviceView{Device: wire.Device{ID: "box0:gpu1", Host: "box0", Name: "gpu1", State: "unhealthy"}, QuarantineReason: "in use", ReturnsByItself: true}
	bodies["/v1/devices"] = []wire.DeviceView{outside, returning}
	bodies["/v1/devices/box0:gpu0/describe"] = wire.Describe{DeviceView: outside}
	bodies["/v1/devices/box0:gpu1/describe"] = wire.Describe{DeviceView: returning}
	bodies["/v1/hosts"] = []wire.Host{{Name: "box0", Shares: "cpu"}}
	bodies["/v1/status"] = wire.Status{Devices: wire.DeviceCounts{Total: 2, UsedOutside: 1}, Problems: []wire.Problem{
		{Code: wire.ProblemUsedOutside, Headline: "box0:gpu0 is used outside rc", Message: "box0:gpu0 is used outside rc by " + process, Devices: []string{"box0:gpu0"}},
		{Code: "device_quarantined", Message: "in use", Devices: []string{"box0:gpu1"}, ReturnsByItself: true},
	}}
	bodies["/v1/jobs/j-1/gpus"] = []wire.GPUUse{{Device: "box0:gpu0", JobUsed: &wire.Used{PeakGPUBytes: 3 << 30}}}
	bodies["/v1/jobs/j-3"] = wire.JobView{Job: wire.Job{
		ID: "j-3", Kind: "hold", State: "failed", Origin: "device", Used: &wire.Used{MeanGPUPercent: new(87), PeakHostBytes: 5 << 20},
		EarlierAttempts: []wire.Attempt{{Number: 1, Message: "killed: gpu0 reported XID 79"}},
	}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for path, c := range map[string]struct{ wanted, unwanted []string }{
		"/":                  {[]string{"1 used outside rc", process}, []string{"/clear"}},
		"/devices":           {[]string{"0 of 2 devices free", "used outside rc by " + process, "returns to service automatically"}, nil},
		"/devices/box0:gpu0": {[]string{"used outside rc by " + process}, []string{">free<"}},
		"/devices/box0:gpu1": {[]string{"returns to service automatically"}, nil},
		"/hosts/box0":        {[]string{"<dd>cpu</dd>"}, nil},
		"/jobs/j-1":          {[]string{"3.0 GiB"}, []string{"utilisation", "utilization", "host memory"}},
		"/jobs/j-3":          {[]string{"87 %", "5 MiB", "XID 79", "<dd>device</dd>"}, []string{"GPU memory"}},
	} {
		_, page := b.get(path)
		for _, text := range c.wanted {
			if !strings.Contains(page, text) {
				t.Errorf("%s does not contain %q", path, text)
			}
		}
		for _, text := range c.unwanted {
			if strings.Contains(page, text) {
				t.Errorf("%s contains %q", path, text)
			}
		}
	}
}
