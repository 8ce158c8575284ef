package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestEachDeviceHasTheLabelsAndTheRackOfItsHost(t *testing.T) {
	c, err := load(t, joined+"rack: 010\nlabels: {site: ams, net: ib}\ndevices: [auto, {name: gpu0, labels: {net: eth}}]\n")
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(c.LabelsOf(c.Devices[0]), c.LabelsOf(Device{Name: "detected"}), c.Notices)
	if want := "map[net:eth rack:010 site:ams] map[net:ib rack:010 site:ams] []"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestContradictingRacksAreReported(t *testing.T) {
	for text, want := range map[string]string{
		"rack: a\nlabels: {rack: b}":         `:2: rack is "a", but labels has rack "b"`,
		"rack: " + strings.Repeat("r", 1025): "longer than 1024 bytes",
		`labels: {"": x}`:                    `:2: label ""`,
	} {
		if _, err := load(t, joined+text+"\ndevices: auto\n"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %s", text, err, want)
		}
	}
	c, err := load(t, joined+"rack: a\ndevices: [gpu0, {name: gpu1, labels: {rack: b}}]\n")
	if err != nil || !strings.Contains(fmt.Sprint(c.Notices), `the racks "a" and "b"`) {
		t.Errorf("notices %q, error %v", c.Notices, err)
	}
}
