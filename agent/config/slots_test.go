package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestSlotsAndTheirUser(t *testing.T) {
	const ann, bob = "{name: a, run_as: ann}", "{name: b, run_as: bob}"
	for text, want := range map[string]string{ // slots with GPUs and without, and run_as
		"run_as: job\ndevices: auto":                        "2 0 job",
		"run_as: job\ndevices: auto\ncpu_slots: 0":          "0 0 job",
		"run_as: job\ndevices: [a]\ncpu_slots: 5":           "5 5 job",
		"run_as: job\ncpu_slots: 8":                         "8 8 job",
		"run_as: job\ndevices: [" + ann + ", b]":            "2 0 job",
		"devices: [" + ann + ", {name: b, run_as: ann}]":    "2 0 ann",
		"devices: [" + ann + ", " + bob + "]":               "0 0 ",
		"run_as: root\ndevices: [" + ann + "]":              "0 0 root",
		"run_as: job\ndevices: [" + ann + "]\ncpu_slots: 1": "1 1 job",
	} {
		c, err := load(t, "controllers: [a:1]\n"+text+"\n")
		if got := fmt.Sprint(c.Slots(true), c.Slots(false), " ", c.DeviceRunAs("cpu/0")); err != nil || got != want {
			t.Errorf("%q: %q, %v, want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"cpu_slots: -1\ndevices: auto":                      ":2: cpu_slots is -1",
		"cpu_slots: 65\ndevices: auto":                      "from 0 to 64",
		"cpu_slots: many\ndevices: auto":                    "expected an integer",
		"cpu_slots: 1\ncpu_slot_max_runtime: -1h":           ":3: cpu_slot_max_runtime is -1h",
		"cpu_slots: 1\ncpu_slot_max_runtime: 5ms":           "use 1s to 3650d",
		"cpu_slots: 0":                                      "no devices",
		"cpu_slots: 2\ndevices: [" + ann + ", " + bob + "]": "set run_as",
	} {
		if _, err := load(t, "controllers: [a:1]\n"+text+"\n"); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
