package selector

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"rcd/internal/testing/seed"
)

func TestSizesAndVersionsCompareByValueAndLegacyStaysAsItWas(t *testing.T) {
	for _, c := range []struct {
		text, label  string
		want, legacy bool
	}{
		{"vram>=40GB", "8GB", false, true}, {"vram>=40GB", "100GB", true, false}, {"vram>=40GB", "81920M", true, false},
		{"vram>=40G", "80 GiB", true, false}, {"vram=80gb", "81920MiB", true, false}, {"vram!=80Gi", "80G", false, true},
		{"vram in (40GB,80GB)", "80G", true, false}, {"vram=80 G", "80G", true, false}, {"vram>=40g", "80G", true, true},
		{"scratch>=40GB", "unknown", false, true}, {"scratch>=1Ti", "unknown", false, true}, {"scratch>=1Ti", "2T", true, false},
		{"scratch>=1Ti", "2000000000000", true, false}, {"disk_free_bytes>=100B", "200", true, false}, {"scratch>=1P", "2PB", true, true},
		{"util<=50%", "100%", false, true}, {"util<=50%", "9%", true, false}, {"util=50", "50%", false, false},

		{"cuda>=12.4", "12.10", true, false}, {"cuda=12.1", "12.10", false, true}, {"cuda=12", "12.0", true, true},
		{"gpu0.driver>=550.54", "550.120", true, false}, {"compute_cap<=8.9", "8.10", false, true}, {"compute_cap>=9.0a", "10.0", true, false},
		{"load>=12.4", "12.10", false, false}, {"load=12.1", "12.10", true, true}, {"cuda>=12", "none", false, false},

		{"nvlink=true", "True", true, false}, {"ecc!=no", "off", false, true}, {"ecc=yes", "off", false, false}, {"row=y", "t", false, false},

		{"arch>=sm_80", "sm_90", true, true}, {"mig=1g.10gb", "1g.10gb", true, true}, {"mig=1g.10gb", "1g.20gb", false, false},
		{"model=4090Ti", "4090Ti", true, true}, {"model=4090Ti", "4090", false, false}, {"model<=3080Ti", "4090", false, false},
		{"model>=3080Ti", "4080Super", true, true}, {"rack=1B", "1", false, false}, {"rack>=1B", "1C", true, true},
	} {
		s := mustParse(t, c.text)
		device := labels(s.Keys()[0], c.label)
		if legacy, got := s.Legacy().Match(device), s.Match(device); got != c.want || legacy != c.legacy {
			t.Errorf("%q matches %q: %v, legacy %v; want %v, %v", c.text, c.label, got, legacy, c.want, c.legacy)
		}
	}
}

func TestTypoInANumberIsRefusedWithItsCause(t *testing.T) {
	for text, cause := range map[string]string{
		"vram>=40GB+": "write vram>=40GB", "vram=40G +": "write vram>=40G", `vram>="40GB"`: "quotes", "vram!='8G'": "quotes",
		"cuda>=“12.4”": "quotes", `"vram>=40G"`: "quotes", "vram>=40,5G": "comma in 40,5G", "a=b,vram>=81,920MiB,z": "comma in 81,920MiB",
		"vram>=40G,5G": "", "5G,vram>=1": "", "vram>=1,ecc,5G": "", "rack=1,5G": "", "vram in (1,2),5G": "", `screen=27"`: "", "kernel>=6.1+": "",
	} {
		s := mustParse(t, text)
		if err := s.CheckUnits(); (err == nil) != (cause == "") || (err != nil && (!strings.Contains(err.Error(), cause) || s.CheckBytes() != nil)) {
			t.Errorf("%q: %v, bytes: %v; want %q", text, err, s.CheckBytes(), cause)
		}
		if err := s.Legacy().CheckUnits(); err != nil {
			t.Errorf("%q, legacy: %v", text, err)
		}
	}
}

func TestUnknownUnitIsRefusedOnlyWhereANumberIsNeeded(t *testing.T) {
	for text, refused := range map[string]bool{
		"vram>=40GX": true, "rack=r1,vram>=40 gigs": true, "vram!=40X": true, "gpu0.vram_free in (1G,2Q)": true, "link<=100Gbps": true,
		"vram>=40GB": false, "model=4090Ti": false, "model>=4090Ti": false, "model!=7900XTX": false, "mig=1g.10gb": false,
		"arch>=sm_80": false, "compute_cap>=9.0a": false, "util<=50%": false, "kernel>=6.8.0-45-generic": false,
	} {
		s := mustParse(t, text)
		var e *Error
		if err := s.CheckUnits(); errors.As(err, &e) != refused {
			t.Errorf("%q: %v, want refused: %v", text, err, refused)
		}
		if err := s.Legacy().CheckUnits(); err != nil {
			t.Errorf("%q, legacy: %v", text, err)
		}
	}
}

func TestSpellingOfASizeNeverChangesAMatch(t *testing.T) {
	r := seed.Rand(t, 0)
	spell := func(gib int64) string {
		power := r.IntN(4)
		unit := [][]string{{"G", "g", "GB", "GiB", "Gi", "gb"}, {"M", "MB", "MiB"}, {"k", "kB", "KiB"}, {"", "B"}}[power]
		return fmt.Sprint(gib<<(10*power), []string{"", " "}[r.IntN(2)], unit[r.IntN(len(unit))])
	}
	for range 1000 {
		has, wants, key := 1+r.Int64N(12), 1+r.Int64N(12), []string{"vram", "scratch"}[r.IntN(2)]
		for op, want := range map[string]bool{">=": has >= wants, "<=": has <= wants, "=": has == wants, "!=": has != wants} {
			text, label := key+op+spell(wants), spell(has)
			if got := mustParse(t, text).Match(labels(key, label)); got != want {
				t.Fatalf("%q matches %q: %v, want %v", text, label, got, want)
			}
		}
	}
}

func TestMemoryOfAFewBytesIsAnError(t *testing.T) {
	for text, want := range map[string]string{
		"rack=7, vram >= 40": "vram>=40G", "vram_free>=40960": "vram_free>=40960M", "vram<=24": "vram<=24G",
		"vram>=40G": "", "vram>=1": "", "vram>=40B": "", "vram>=40000000000": "", "cpus>=40": "", "vram": "", "vram>=big": "",
	} {
		s, err := Parse(text)
		if got := s.CheckBytes(); err != nil || (got == nil) != (want == "") || (got != nil && !strings.HasSuffix(got.Error(), want)) {
			t.Errorf("%q: %v, error %v, want %q", text, got, err, want)
		}
	}
}
