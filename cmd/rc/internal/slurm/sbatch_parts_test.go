package slurm

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"rcd/client"
	"rcd/wire"
)

func TestBatchJobsNeitherCountNorRequestPartsOfAGPU(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		devices := []wire.DeviceView{}
		if !r.URL.Query().Has("slots") {
			gpu := wire.Device{Host: "box", Labels: []wire.Label{{Key: "vram", Value: "38G"}}}
			devices = []wire.DeviceView{{Device: gpu}, {Device: gpu, PartOf: "box:gpu1"}, {Device: gpu, PartOf: "box:gpu1"}}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(devices) // the client reports a failure
	}))
	defer server.Close()
	api, err := client.New(client.Options{Controllers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	all, err := readInventory(t.Context(), api)
	if got := all.gpusOfHosts()["box"]; err != nil || got != 1 {
		t.Errorf("the host has %d GPUs, error %v; want 1", got, err)
	}
	if got := translateOn(t, all, "--gres=shard:1"); !strings.Contains(got, "rc run --vram") {
		t.Errorf("--gres=shard:1: %s", got)
	}
}
