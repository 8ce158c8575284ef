//go:build cgo && linux

package probe

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock/server"

	"rcd/model"
)

// Ends of a link, besides the slot of a GPU.
const (
	down = -1 - iota
	toSwitch
	toCPU
	toHidden // a GPU of another virtual machine
)

// link sets the other end of each NVLink of a GPU.
func link(d *server.Device, ends ...int) {
	d.GetNvLinkStateFunc = func(link int) (nvml.EnableState, nvml.Return) {
		switch {
		case link >= len(ends):
			return 0, nvml.ERROR_INVALID_ARGUMENT
		case ends[link] == down:
			return nvml.FEATURE_DISABLED, nvml.SUCCESS
		}
		return nvml.FEATURE_ENABLED, nvml.SUCCESS
	}
	d.GetNvLinkRemoteDeviceTypeFunc = func(link int) (nvml.IntNvLinkDeviceType, nvml.Return) {
		kinds := map[int]nvml.IntNvLinkDeviceType{toSwitch: nvml.NVLINK_DEVICE_TYPE_SWITCH, toCPU: nvml.NVLINK_DEVICE_TYPE_IBMNPU}
		return kinds[ends[link]], nvml.SUCCESS
	}
	d.GetNvLinkRemotePciInfoFunc = func(link int) (nvml.PciInfo, nvml.Return) {
		if ends[link] == toHidden {
			return nvml.PciInfo{Domain: math.MaxUint32, Bus: 0xff, Device: 0xff}, nvml.SUCCESS
		}
		return nvml.PciInfo{Bus: uint32(uint8(ends[link]))}, nvml.SUCCESS
	}
}

// islands returns one character for each GPU: the slot that its label names, or "-".
func islands(t *testing.T, n *NVML) (text string) {
	t.Helper()
	for _, g := range gpusOf(t, n) {
		if value, ok := g.Facts[model.NVLinkLabel]; ok {
			text += strings.TrimSuffix(strings.TrimPrefix(value, "0000:0"), ":00.0")
		} else {
			text += "-"
		}
		for _, part := range g.Instances {
			if value, ok := part.Facts[model.NVLinkLabel]; ok {
				t.Errorf("%s is in the island %q", part.UUID, value)
			}
		}
	}
	return text
}

func TestGPUsThatNVLinksConnectShareALabel(t *testing.T) {
	for name, tc := range map[string]struct {
		links  [][]int
		change func(*server.Server)
		want   string
	}{
		"none":              {want: "--------"},
		"pairs":             {links: [][]int{{2, 2}, {3, 3}, {0, 0}, {down, 1}, {down}, {down}}, want: "0101----"},
		"four, and a chain": {links: [][]int{{1, 2, 3}, {0, 2, 3}, {0, 1, 3}, {0, 1, 2}, {7}, {6}, {5, 7}, {4, 6}}, want: "00004444"},
		"switch":            {links: [][]int{{down}, {toSwitch}, {down, toSwitch}, {toSwitch}}, want: "-111----"},
		"alone on a switch": {links: [][]int{{toSwitch}}, want: "--------"},
		"CPU":               {links: [][]int{{toCPU}, {toCPU}}, want: "--------"},
		"hidden peers":      {links: [][]int{{toHidden}, {toHidden}}, want: "--------"},
		"other indexes":     {[][]int{{1}, {0}, {3}, {2}}, func(s *server.Server) { permute(s, 3, 1, 2, 0) }, "0022"},
		"split":             {[][]int{{1}, {0}, {toSwitch}, {toSwitch}, {toSwitch}}, func(s *server.Server) { split(card(s, 1), "1g.5gb", 4864, 0); split(card(s, 2), "1g.5gb", 4864, 0) }, "---33---"},
		"refused by the fabric": {[][]int{{toSwitch}, {toSwitch}, {toSwitch}}, func(s *server.Server) {
			setFabric(card(s, 0), nvml.GPU_FABRIC_STATE_COMPLETED, nvml.ERROR_INSUFFICIENT_RESOURCES)
		}, "-11-----"},
		"switch of an old driver": {[][]int{{toSwitch}, {toSwitch}}, func(s *server.Server) {
			for slot := range 2 {
				card(s, slot).GetNvLinkRemoteDeviceTypeFunc = func(int) (nvml.IntNvLinkDeviceType, nvml.Return) { return 0, nvml.ERROR_FUNCTION_NOT_FOUND }
			}
		}, "00------"},
	} {
		s := fleet("dgxa100")
		for slot, ends := range tc.links {
			link(card(s, slot), ends...)
		}
		if tc.change != nil {
			tc.change(s)
		}
		if got := islands(t, newTestNVML(t, s)); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestAnIslandOutlastsFailedQueriesButNotItsLinks(t *testing.T) {
	s := fleet("dgxa100")
	n := newTestNVML(t, s)
	for _, step := range []struct {
		change func(d *server.Device, other int)
		want   string
	}{
		{func(d *server.Device, other int) { link(d, other) }, "00------"},
		{func(d *server.Device, _ int) {
			d.GetNvLinkStateFunc = func(int) (nvml.EnableState, nvml.Return) { return 0, nvml.ERROR_UNKNOWN }
		}, "00------"},
		{func(d *server.Device, _ int) { link(d, down) }, "--------"},
	} {
		step.change(card(s, 0), 1)
		step.change(card(s, 1), 0)
		if got := islands(t, n); got != step.want {
			t.Errorf("%s, want %s", got, step.want)
		}
	}
}

func setFabric(d *server.Device, state uint8, status nvml.Return) {
	d.GetGpuFabricInfoFunc = func() (nvml.GpuFabricInfo, nvml.Return) {
		return nvml.GpuFabricInfo{State: state, Status: uint32(status)}, nvml.SUCCESS
	}
}

func TestOnlyAGPUThatWaitsForItsFabricIsNotReady(t *testing.T) {
	s := fleet("dgxh100")
	setFabric(card(s, 0), nvml.GPU_FABRIC_STATE_NOT_STARTED, nvml.SUCCESS)
	setFabric(card(s, 1), nvml.GPU_FABRIC_STATE_IN_PROGRESS, nvml.SUCCESS)
	setFabric(card(s, 2), nvml.GPU_FABRIC_STATE_COMPLETED, nvml.SUCCESS)
	setFabric(card(s, 3), nvml.GPU_FABRIC_STATE_COMPLETED, nvml.ERROR_NOT_SUPPORTED)
	setFabric(card(s, 4), nvml.GPU_FABRIC_STATE_NOT_SUPPORTED, nvml.SUCCESS)
	setFabric(card(s, 5), nvml.GPU_FABRIC_STATE_IN_PROGRESS, nvml.SUCCESS)
	split(card(s, 5), "1g.10gb", 9856, 0)
	card(s, 6).GetGpuFabricInfoFunc = func() (nvml.GpuFabricInfo, nvml.Return) {
		return nvml.GpuFabricInfo{State: nvml.GPU_FABRIC_STATE_IN_PROGRESS}, nvml.ERROR_UNKNOWN
	}
	for i, g := range gpusOf(t, newTestNVML(t, s)) {
		if waits := i < 2; errors.Is(g.Err, ErrNotReady) != waits || (g.Err != nil) != waits || g.Facts["model"] == "" {
			t.Errorf("%+v", g)
		}
	}
}

func TestAnOlderBoardWithSwitchesNeedsTheFabricManager(t *testing.T) {
	const nvswitch = "driver/nvidia-nvswitch/devices/0000:c0:00.0/information"
	for name, tc := range map[string]struct {
		model string
		proc  map[string]string
		waits bool
	}{
		"no manager":       {"dgxa100", map[string]string{nvswitch: "", "2/comm": "kthreadd\n"}, true},
		"manager":          {"dgxa100", map[string]string{nvswitch: "", "2/comm": "kthreadd\n", "901/comm": "nv-fabricmanage\n"}, false},
		"no switch":        {"dgxa100", map[string]string{"driver/nvidia-nvswitch/permissions": "", "2/comm": "kthreadd\n"}, false},
		"hidden processes": {"dgxa100", map[string]string{nvswitch: "", "2/comm": "sh\n"}, false},
		"Hopper":           {"dgxh100", map[string]string{nvswitch: "", "2/comm": "kthreadd\n"}, false},
	} {
		n := newTestNVML(t, fleet(tc.model))
		for file, text := range tc.proc {
			path := filepath.Join(n.proc, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if err := gpusOf(t, n)[0].Err; errors.Is(err, ErrNotReady) != tc.waits {
			t.Errorf("%s: %v", name, err)
		}
	}
}
