package config

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func loadDevices(t *testing.T, devices string) (Config, error) {
	t.Helper()
	return load(t, "controllers: [a:1]\nrun_as: job\ndevices: ["+devices+"]\n")
}

func TestImpossibleDivisionsAreRefused(t *testing.T) {
	for devices, want := range map[string]string{
		"{name: a, parts: 1}":                                      "use 2 to 16",
		"{name: a, parts: -2}":                                     "use 2 to 16",
		"{name: a, parts: 17}":                                     "use 2 to 16",
		"{name: auto, parts: 2}":                                   "list a device by its name",
		"{name: a, parts: 2, on_acquire: /bin/true}":               "on_acquire",
		"{name: a, parts: 2, on_release: /bin/true}":               "on_release",
		"{name: a, parts: 2}, a-1of2":                              "rename",
		"a-1of4, {name: a, parts: 2}":                              "rename",
		"{name: " + strings.Repeat("a", 252) + ", parts: 2}":       "shorten",
		"{name: a, parts: 2, kind: simulated}":                     "vram",
		"{name: a, parts: 4, kind: simulated, labels: {vram: 8G}}": "set parts to 3 or less",
		"{name: a, parts: 2, kind: simulated, labels: {vram: 4G}}": "remove parts",
	} {
		if _, err := loadDevices(t, devices); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", devices, err, want)
		}
	}
}

func TestAPartHasTheSettingsOfItsGPU(t *testing.T) {
	c, err := loadDevices(t, "auto, {name: a, parts: 4, run_as: ann, labels: {vram: 80G, x: y}}, {name: b, run_as: bob}, b-1of2")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"a-1of4": "ann", "a-1of2": "ann", "b-1of2": "job"} {
		if got := c.DeviceRunAs(name); got != want {
			t.Errorf("%s runs as %q, want %q", name, got, want)
		}
	}
	if labels := c.PartLabelsOf(c.Devices[0]); labels["vram"] != "19G" || labels["x"] != "y" {
		t.Errorf("labels %v, want vram=19G and x=y", labels)
	}
}

func TestAnotherDivisionNeedsARestart(t *testing.T) {
	now, err := loadDevices(t, "auto, {name: gpu0, parts: 4}")
	if err != nil {
		t.Fatal(err)
	}
	for _, devices := range []string{"auto", "auto, gpu0", "auto, {name: gpu0, parts: 2}"} {
		next, err := loadDevices(t, devices)
		changes := Changes(now, next)
		if err != nil || !slices.ContainsFunc(changes, func(c Change) bool { return c.Key == "devices.gpu0.parts" && c.Restart }) {
			t.Errorf("%s: %+v, %v, want a restart for parts", devices, changes, err)
		}
	}
}
