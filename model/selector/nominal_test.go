package selector

import (
	"fmt"
	"testing"
)

func TestAGPUMatchesItsNominalMemorySize(t *testing.T) {
	for mib, gib := range map[int]int{
		5754: 6, 7611: 8, 10240: 10, 11178: 11, 11264: 11, 11441: 12, 15109: 16, 15360: 16, 16160: 16, 19190: 20, 22528: 22,
		22731: 24, 23028: 24, 23034: 24, 24564: 24, 30712: 32, 32607: 32, 40536: 40, 40960: 40, 45634: 48, 46068: 48, 49140: 48,
		81559: 80, 81920: 80, 95830: 94, 97871: 96, 122570: 128, 143771: 141, 146831: 144, 183359: 180, 189471: 186, 196592: 192,
		275040: 288, 442000: 432,
	} {
		card := labels("vram", fmt.Sprint(mib, "M"))
		for _, c := range []struct {
			op   string
			size int
			want bool
		}{
			{"=", gib, true}, {">=", gib, true}, {"<=", gib, true}, {"!=", gib, false}, {">", gib, false}, {"<", gib, false},
			{"=", gib + 1, false}, {">=", gib + 1, false}, {"<", gib + 1, true}, {">=", gib - 1, true}, {">", gib - 1, true}, {"<", gib - 1, false},
		} {
			if text := fmt.Sprint("vram", c.op, c.size, "G"); mustParse(t, text).Match(card) != c.want {
				t.Errorf("%s on %d MiB: want %v", text, mib, c.want)
			}
		}
	}
}

func TestOtherSizesAreComparedExactly(t *testing.T) {
	for _, c := range []struct {
		text, label string
		want, exact bool
	}{
		{"vram>=80GB", "81559M", true, false}, {"vram in (40G,80G)", "81559M", true, false}, {"gpu0.vram=80G", "81559M", true, false},
		{"vram=81559M", "81559M", true, true}, {"vram=15360M", "15360M", true, true}, {"vram<=23G", "23034M", true, true},
		{"vram>=24000M", "23034M", false, false}, {"vram>=48G", "45G", false, false}, {"vram>=1G", "512M", false, false},
		{"vram_free>=80G", "81559M", false, false}, {"mem_total>=80G", "81559M", false, false},
		{"vram>15360M", "15360M", false, false}, {"vram>1G", "big", false, false}, {"vram<1G", "big", false, false},
		{"cpus>8", "8", false, false}, {"cpus>8", "16", true, true}, {"cuda<12.10", "12.4", true, true}, {"arch>sm_80", "sm_90", true, true},
	} {
		s := mustParse(t, c.text)
		device := labels(s.Keys()[0], c.label)
		if exact, got := s.Exact().Match(device), s.Match(device); got != c.want || exact != c.exact {
			t.Errorf("%q matches %q: %v, exactly %v; want %v, %v", c.text, c.label, got, exact, c.want, c.exact)
		}
	}
}

func TestUnitMistakesAreReportedForStrictComparisons(t *testing.T) {
	if mustParse(t, "link>100Gbps").CheckUnits() == nil || mustParse(t, `cuda<"12"`).CheckUnits() == nil || mustParse(t, "vram>40").CheckBytes() == nil {
		t.Error("a mistake is not reported")
	}
}

func TestRackComparisonIgnoresOnlyLeadingZeros(t *testing.T) {
	for _, c := range []struct {
		text, label string
		want, exact bool
	}{
		{"rack=1", "01", true, true}, {"rack in (2,001)", "1", true, true}, {"rack!=1", "01", false, false}, {"rack=2.3", "2.03", true, false},
		{"rack=1.1", "1.10", false, true}, {"rack=10", "1E1", false, true}, {"rack=r1", "r01", false, false}, {"rack>=9", "10", true, true},
	} {
		s, device := mustParse(t, c.text), labels("rack", c.label)
		if exact, got := s.Exact().Match(device), s.Match(device); got != c.want || exact != c.exact {
			t.Errorf("%q matches %q: %v, at level 3 %v; want %v, %v", c.text, c.label, got, exact, c.want, c.exact)
		}
	}
}
