package slurm

import (
	"strings"
	"testing"
)

func TestHostListsExpandInTheirOrder(t *testing.T) {
	for list, want := range map[string]string{
		"":                  "",
		"b,a b\nc,":         "b a b c",
		"gpu[08-10,7],big":  "gpu08 gpu09 gpu10 gpu7 big",
		"n[9-10]":           "n9 n10",
		"r[1-2]n[0,5].site": "r1n0.site r1n5.site r2n0.site r2n5.site",
	} {
		if got, err := expandHosts(list); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, %v; want %q", list, got, err, want)
		}
	}
	for _, list := range []string{"n[1", "n1]", "n[]", "n[2-1]", "n[a]", "n[[1]]", "n[1-99999999999]", "n[1-300]m[1-300]", "n[1-65536],m"} {
		if got, err := expandHosts(list); err == nil {
			t.Errorf("%q was accepted, with %d names", list, len(got))
		}
	}
}
