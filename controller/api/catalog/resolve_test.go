package catalog

import (
	"testing"

	"rcd/model"
)

func TestShortNamesBecomeTheModelsOfTheCluster(t *testing.T) {
	const small, large = "NVIDIA A100-SXM4-40GB", "NVIDIA A100 80GB PCIe"
	var devices []*model.Device
	for _, d := range [][2]string{
		{small, "40960M"}, {large, "81920M"}, {"NVIDIA A10", "23028M"}, {"T4", "15360M"}, {"Tesla T4", "15360M"},
		{"NVIDIA GeForce RTX 3060", "12288M"}, {"NVIDIA GeForce RTX 3060", "8192M"},
		{"Arc(TM) A770", "16G"}, {"Arc(TM) A750", "8G"}, {"", "80G"},
	} {
		devices = append(devices, &model.Device{Detected: []model.Label{{Key: Key, Value: d[0]}, {Key: "vram", Value: d[1]}}})
	}
	devices = append(devices, &model.Device{Absent: true, Declared: []model.Label{{Key: Key, Value: "A100"}}})
	c := New(devices)
	for text, want := range map[string]string{
		"model=A100":                      "model in (" + large + "," + small + ")",
		"model=A10":                       "model=NVIDIA A10",
		"model=a100_80gb":                 "model=" + large,
		"model!=a100":                     "model!=" + large + ",model!=" + small,
		"model in (a10, T4, H100)":        "model in (NVIDIA A10,T4)",
		"rack in (a,b) , model = a10,ecc": "rack in (a,b) ,model=NVIDIA A10,ecc",
		"model=rtx3060-12gb":              "model=NVIDIA GeForce RTX 3060,vram=12288M",
		"model=a770":                      "model=Arc(TM) A770",
		"model=arc":                       "", // an error: "in (...)" cannot list names with parentheses
	} {
		if got, err := c.Resolve(text); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, error %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"model=T4", "model!=T4", "model=A1", "model=H100", "model=-", "model", "!model", "model>=A10", "cpu_model=A10", "model=A10,,"} {
		if got, err := c.Resolve(text); got != text || err != nil {
			t.Errorf("%s: %q, error %v; want no change", text, got, err)
		}
	}
}
