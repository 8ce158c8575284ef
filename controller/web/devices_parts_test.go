package web

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestPagesDoNotCountPartsAsGPUs(t *testing.T) {
	device := func(name, vram, partOf string) wire.DeviceView {
		labels := []wire.Label{{Key: "model", Value: "A100"}, {Key: "vram", Value: vram}}
		if partOf != "" {
			labels = append(labels, wire.Label{Key: model.PartLabel, Value: "true"})
		}
		return wire.DeviceView{Device: wire.Device{ID: "box0:" + name, Host: "box0", Name: name, State: "ready", Labels: labels}, PartOf: partOf}
	}
	part, blocked := device("gpu0-1of2", "38G", "box0:gpu0"), device("gpu0-2of2", "38G", "box0:gpu0")
	blocked.BlockedBy = "box0:gpu0"
	bodies := lab(1, 1, 1)
	bodies["/v1/devices"] = []wire.DeviceView{part, blocked, device("gpu1", "80G", "")}
	bodies["/v1/devices/box0:gpu0-1of2/describe"] = wire.Describe{DeviceView: part, MaxRuntimeSeconds: 1800}
	bodies["/v1/hosts"] = []wire.Host{{Name: "box0", Devices: []string{"box0:gpu0-1of2", "box0:gpu0-2of2", "box0:gpu1"}, Parts: 2}}
	bodies["/v1/status"] = wire.Status{
		Devices: wire.DeviceCounts{Total: 3, Free: 2, Claimed: 1},
		Divided: &wire.DividedCounts{Whole: wire.DeviceCounts{Total: 1, Free: 1}, Parts: wire.DeviceCounts{Total: 2, Free: 1, Claimed: 1}},
	}
	api := &fakeAPI{bodies: bodies}
	b := open(t, api, false)
	for path, wanted := range map[string][]string{
		"/":                       {"1 of 1 device free", "1 of 2 GPU parts free"},
		"/devices":                {"1 of 1 device free; 1 of 2 GPU parts free", "2 parts of A100", "1 × A100", "2 parts: 1 claimed, 1 free"},
		"/devices?q=2of2":         {"gpu0-2of2", "waits for the job on box0:gpu0"},
		"/hosts/box0":             {"gpu0-1of2", "waits for the job on box0:gpu0"},
		"/devices/box0:gpu0-1of2": {"--vram", "<dt>Time limit</dt><dd>30"},
		"/cluster":                {"1 &#43; 2 parts"},
		"/holds/new":              {`name="vram"`},
	} {
		_, page := b.get(path)
		for _, text := range wanted {
			if !strings.Contains(page, text) {
				t.Errorf("%s does not contain %q", path, text)
			}
		}
		if path == "/devices" && strings.Index(page, "<b>gpu0</b>") > strings.Index(page, "box0:gpu1") {
			t.Error("the parts of gpu0 are listed after gpu1")
		}
	}
	if status, _ := b.post("/holds", url.Values{"hours": {"1"}, "vram": {"lots"}}); status != 400 || api.posted != nil {
		t.Errorf("a hold with an invalid size: status %d, requests %q", status, api.posted)
	}
}

// dividedLab returns a cluster whose GPUs have 16 parts, each with a job of its own.
func dividedLab(hosts int) *fakeAPI {
	bodies := lab(1, 1, 1)
	var all []wire.Host
	var devices []wire.DeviceView
	labels := []wire.Label{{Key: "model", Value: "A100"}, {Key: "vram", Value: "5G"}, {Key: model.PartLabel, Value: "true"}}
	for h := range hosts {
		host := fmt.Sprint("box", h)
		all = append(all, wire.Host{Name: host})
		for i := range 8 * 16 {
			gpu := fmt.Sprint("gpu", i/16)
			name := fmt.Sprintf("%s-%dof16", gpu, i%16+1)
			devices = append(devices, wire.DeviceView{
				Device: wire.Device{ID: host + ":" + name, Host: host, Name: name, State: "busy", Labels: labels}, PartOf: host + ":" + gpu,
				JobID: fmt.Sprint("j-", len(devices)+1), Holder: []string{"bob", "ann"}[i%2], Command: []string{"python", "train.py"},
			})
		}
	}
	bodies["/v1/hosts"], bodies["/v1/devices"] = all, devices
	return &fakeAPI{bodies: bodies}
}

func TestTheDevicesPageHasOneRowForEachDividedGPU(t *testing.T) {
	b := open(t, dividedLab(2), false)
	for path, summary := range map[string]string{"/devices": "16 parts: 16 busy", "/devices?q=ann": "8 parts: 8 busy"} {
		_, page := b.get(path)
		if rows := strings.Count(page, `<li class="occupied`); rows != 16 || strings.Count(page, summary) != 16 || !strings.Contains(page, "used by ann") {
			t.Errorf("%s has %d rows, want 16 with %q and their users:\n%s", path, rows, summary, page)
		}
	}
}

func TestPartsAreOrderedInThePlaceOfTheirGPU(t *testing.T) {
	want := []string{"box:gpu0", "box:gpu1", "box:gpu1-2of16", "box:gpu1-10of16", "box:gpu2", "box:gpu10"}
	if got := slices.SortedFunc(slices.Values(slices.Sorted(slices.Values(want))), compareDevices); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestEachPageShowsTheLimitOfAPartAndAJobItsNeighbors(t *testing.T) {
	labels := []wire.Label{{Key: "vram", Value: "19G"}, {Key: model.WholeVRAMLabel, Value: "81920M"}, {Key: model.PartLabel, Value: "true"}}
	part := func(gpu, name, job, holder string) wire.DeviceView {
		name = gpu + "-" + name
		return wire.DeviceView{Device: wire.Device{ID: "box0:" + name, Host: "box0", Name: name, Labels: labels}, PartOf: "box0:" + gpu, JobID: job, Holder: holder}
	}
	bodies := lab(1, 1, 1)
	devices := []wire.DeviceView{part("gpu1", "1of4", "j-1", "ann"), part("gpu1", "2of4", "j-7", "bob"), part("gpu1", "3of4", "", ""), part("gpu10", "1of4", "j-8", "cat")}
	bodies["/v1/devices"] = devices
	bodies["/v1/devices/box0:gpu1-3of4/describe"] = wire.Describe{DeviceView: devices[2], Labels: labels}
	view := bodies["/v1/jobs/j-1"].(wire.JobView)
	view.Job.DeviceID, view.Job.Cards = "box0:gpu1-1of4", []wire.Card{{Count: 1, MemoryGiB: 19, Part: true}}
	bodies["/v1/jobs/j-1"] = view
	limit := []string{"19.4 GiB", "!19.0 GiB"}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/jobs/j-1": {"It shares the GPU box0:gpu1 with bob's j-7, and is killed above 19.4 GiB of GPU memory."},
		"/jobs/j-2": {"!shares"},
		"/devices":  limit, "/devices/box0:gpu1-3of4": limit,
	})
}
