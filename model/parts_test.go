package model

import (
	"fmt"
	"strings"
	"testing"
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
		{JobSpec{Selector: partsTerm}, "--vram"},
	} {
		s := test.spec
		s.Submitter, s.Command = "ann", []string{"true"}
		err := s.Validate()
		if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%d bytes, selector %q: got %v, want %q", s.VRAMBytes, s.Selector, err, test.want)
		}
	}
}
