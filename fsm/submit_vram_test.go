package fsm

import (
	"testing"

	"rcd/model"
	"rcd/model/selector"
)

func TestOnlyAJobThatStatesItsGPUMemoryMatchesAPart(t *testing.T) {
	const reported = 81559 << 20
	whole := &model.Device{Detected: []model.Label{{Key: "vram", Value: "81559M"}}}
	part := &model.Device{Declared: []model.Label{{Key: model.PartLabel, Value: "true"}}, Detected: []model.Label{{Key: "vram", Value: model.PartVRAM(reported, 5)}}}
	for name, test := range map[string]struct {
		spec        model.JobSpec
		whole, part bool
	}{
		"a selector":            {model.JobSpec{Selector: "vram>=10G"}, true, false},
		"the label of parts":    {model.JobSpec{Selector: model.PartLabel}, false, false},
		"GPU memory":            {model.JobSpec{VRAMBytes: 15 << 30}, true, true},
		"with a selector":       {model.JobSpec{Selector: "vram", VRAMBytes: 15 << 30}, true, true},
		"a byte more":           {model.JobSpec{VRAMBytes: 15<<30 + 1}, true, false},
		"the next nominal size": {model.JobSpec{VRAMBytes: 16 << 30}, true, false},
		"the advertised size":   {model.JobSpec{VRAMBytes: 80 << 30}, true, false},
		"too much":              {model.JobSpec{VRAMBytes: 81 << 30}, false, false},
		"two devices":           {model.JobSpec{VRAMBytes: 1 << 30, Count: 2}, true, false},
		"two hosts":             {model.JobSpec{VRAMBytes: 1 << 30, Hosts: 2}, true, false},
	} {
		s := test.spec
		s.SelectHosts()
		parsed, err := selector.Parse(s.Selector)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if w, p := parsed.MatchStable(whole.Label), parsed.MatchStable(part.Label); w != test.whole || p != test.part {
			t.Errorf("%s: %q matches the whole GPU: %v, the part: %v", name, s.Selector, w, p)
		}
		if shown := model.WithoutProtocol(s.Selector); shown != test.spec.Selector {
			t.Errorf("%s: users see the selector %q", name, shown)
		}
	}
	if listing, _ := selector.Parse("vram>=10G"); !listing.WithParts().Match(part.Label) || listing.Match(part.Label) {
		t.Error("want a part to match with WithParts, and only with it")
	}
}
