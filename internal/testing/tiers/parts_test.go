package tiers

import (
	"strings"
	"testing"
)

func TestPartsChooseRunsByTheirNumbers(t *testing.T) {
	runs := []run{{pkg: "a"}, {pkg: "b"}, {pkg: "c"}}
	for text, want := range map[string]string{
		"2": "2/3 b", "3,1-2": "3/3 c 1/3 a 2/3 b", "1-3": "1/3 a 2/3 b 3/3 c",
		"": "", "0": "", "4": "", "2-4": "", "3-2": "", "2-": "2/3 b 3/3 c", "4-": "", "-2": "", "a": "",
	} {
		var p parts
		var chosen []run
		err := p.set(text)
		if err == nil {
			chosen, err = p.choose(runs)
		}
		var got []string
		for _, r := range chosen {
			got = append(got, r.part, r.pkg)
		}
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("--parts %q: %v, error %v; want %q", text, got, err, want)
		}
	}
	if all, err := parts(nil).choose(runs); len(all) != len(runs) || err != nil {
		t.Errorf("without --parts: %v, error %v", all, err)
	}
}
