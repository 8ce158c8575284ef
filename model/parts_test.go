package model

import (
	"strings"
	"testing"

	"rcd/model/selector"
)

func TestGPUOfReversesPartNames(t *testing.T) {
	for parts := 1; parts <= MaxParts; parts++ {
		for _, name := range PartNames("my-box:gpu3", parts) {
			if gpu, n := GPUOf(name); gpu != "my-box:gpu3" || n != parts {
				t.Errorf("GPUOf(%q) = %q, %d", name, gpu, n)
			}
		}
	}
	for _, name := range []string{"1of2", "-1of2", "g-1of1", "g-0of2", "g-3of2", "g-01of2", "g-1of17", "a-1of2:gpu0"} {
		if gpu, n := GPUOf(name); gpu != name || n != 1 {
			t.Errorf("GPUOf(%q) = %q, %d; want a whole GPU", name, gpu, n)
		}
	}
}

func TestOnlyAJobThatStatesItsGPUMemoryMatchesAPart(t *testing.T) {
	const reported = 81559 << 20
	whole := &Device{Detected: []Label{{Key: "vram", Value: "81559M"}}}
	part := &Device{Declared: []Label{{Key: PartLabel, Value: "true"}}, Detected: []Label{{Key: "vram", Value: PartVRAM(reported, 5)}}}
	for name, test := range map[string]struct {
		spec        JobSpec
		whole, part bool
	}{
		"a selector":            {JobSpec{Selector: "vram>=10G"}, true, false},
		"the label of parts":    {JobSpec{Selector: PartLabel}, false, false},
		"GPU memory":            {JobSpec{VRAMBytes: 15 << 30}, true, true},
		"with a selector":       {JobSpec{Selector: "vram", VRAMBytes: 15 << 30}, true, true},
		"a byte more":           {JobSpec{VRAMBytes: 15<<30 + 1}, true, false},
		"the next nominal size": {JobSpec{VRAMBytes: 16 << 30}, true, false},
		"the advertised size":   {JobSpec{VRAMBytes: 80 << 30}, true, false},
		"too much":              {JobSpec{VRAMBytes: 81 << 30}, false, false},
		"two devices":           {JobSpec{VRAMBytes: 1 << 30, Count: 2}, true, false},
		"two hosts":             {JobSpec{VRAMBytes: 1 << 30, Hosts: 2}, true, false},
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
		if shown := WithoutProtocol(s.Selector); shown != test.spec.Selector {
			t.Errorf("%s: users see the selector %q", name, shown)
		}
	}
	if listing, _ := selector.Parse("vram>=10G"); !listing.WithParts().Match(part.Label) || listing.Match(part.Label) {
		t.Error("want a part to match with WithParts, and only with it")
	}
}

func TestGPUMemoryIsValidated(t *testing.T) {
	for _, test := range []struct {
		spec JobSpec
		want string
	}{
		{JobSpec{VRAMBytes: 10 << 30}, ""},
		{JobSpec{VRAMBytes: 10}, "unit"},
		{JobSpec{VRAMBytes: -1}, "unit"},
		{JobSpec{VRAMBytes: 10 << 30, NoGPU: true}, "--vram"},
		{JobSpec{VRAMBytes: 10 << 30, Pinned: "a:cpu/0"}, "--vram"},
		{JobSpec{Selector: PartLabel}, "--vram"},
		{JobSpec{Selector: selector.PartsTerm}, "--vram"},
	} {
		s := test.spec
		s.Submitter, s.Command = "ann", []string{"true"}
		if err := s.Validate(); (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%d bytes, selector %q: got %v, want %q", s.VRAMBytes, s.Selector, err, test.want)
		}
	}
}
