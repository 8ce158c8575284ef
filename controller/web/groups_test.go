package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestPagesShowGroupsAndOfferNoForeignOrFullGPU(t *testing.T) {
	const process = "python (pid 4711)"
	bodies := lab(1, 1, 1)
	full := wire.DeviceView{Device: wire.Device{ID: "box0:gpu0", Host: "box0", Name: "gpu0", State: "ready"}, UsedOutside: process, Full: true}
	foreign := wire.DeviceView{Device: wire.Device{ID: "box1:gpu0", Host: "box1", Name: "gpu0", State: "ready"}, Group: "vision", Foreign: true}
	bodies["/v1/devices"] = []wire.DeviceView{full, foreign}
	bodies["/v1/devices/box0:gpu0/describe"] = wire.Describe{DeviceView: full}
	bodies["/v1/devices/box1:gpu0/describe"] = wire.Describe{DeviceView: foreign}
	bodies["/v1/hosts"] = []wire.Host{{Name: "box0"}, {Name: "box1", Group: "vision"}}
	bodies["/v1/status"] = wire.Status{Devices: wire.DeviceCounts{Total: 2, Free: 1, Foreign: 1, UsedOutside: 1, Full: 1}}
	bodies["/v1/groups"] = []wire.Group{{
		Name: "vision", Members: []string{"eve"}, Hosts: []string{"box1", "box9"}, NotJoined: []string{"box9"}, Foreign: []wire.ForeignJob{{ID: "j-7"}},
	}}
	bodies["/v1/quotas"] = []wire.Quota{
		{QuotaRequest: wire.QuotaRequest{User: "*", Max: new(int64(16))}},
		{QuotaRequest: wire.QuotaRequest{User: "ann", Devices: new(int64(8))}, InUse: 5, Counted: new(int64(3))},
	}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for path, c := range map[string]struct{ wanted, unwanted []string }{
		"/":                  {[]string{"1 full", "1 for another group"}, []string{"/holds/new"}},
		"/devices":           {[]string{"0 of 2 devices free, 1 for another group", ">full<", process, ">group vision<", "members of group vision"}, nil},
		"/devices?free=1":    {nil, []string{"/hosts/box"}},
		"/devices/box0:gpu0": {[]string{">full<", process}, []string{"/holds/new"}},
		"/devices/box1:gpu0": {[]string{"vision"}, []string{"/holds/new"}},
		"/holds/new":         {nil, []string{"gpu0"}},
		"/hosts/box1":        {[]string{"vision"}, nil},
		"/cluster":           {[]string{"vision", "/users/eve", "box9", "/jobs/j-7"}, []string{"/hosts/box9"}},
		"/users/ann":         {[]string{"5 of 8", "3 of 16"}, nil},
	} {
		status, page := b.get(path)
		for _, text := range c.wanted {
			if !strings.Contains(page, text) {
				t.Errorf("%s does not contain %q", path, text)
			}
		}
		for _, text := range c.unwanted {
			if status != 200 || strings.Contains(page, text) {
				t.Errorf("%s has the status %d, or contains %q", path, status, text)
			}
		}
	}
}
