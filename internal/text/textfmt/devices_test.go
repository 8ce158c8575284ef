package textfmt

import (
	"strings"
	"testing"
)

func TestDeviceRangesNameEachHostOnce(t *testing.T) {
	for ids, want := range map[string]string{
		"":                                   "",
		"a:gpu0":                             "a:gpu0",
		"a:gpu0,a:gpu1,a:gpu2,a:gpu3":        "a:gpu0-3",
		"a:gpu0,a:gpu1,a:gpu2,a:gpu5":        "a:gpu0-2,gpu5",
		"a:gpu10,a:gpu11,a:gpu8,a:gpu9":      "a:gpu8-11",
		"b:gpu0,a:gpu0,b:gpu1,a:gpu1,a:gpu1": "b:gpu0-1, a:gpu0-1",
		"node-01:gpu0,node-02:gpu1":          "node-01:gpu0, node-02:gpu1",
		"a:gpu08,a:gpu09,a:gpu10":            "a:gpu08-10",
		"a:gpu1,a:gpu02":                     "a:gpu1,gpu02",
		"a:fpga1,a:gpu2,a:gpu,a:board":       "a:board,fpga1,gpu,gpu2",
		"a:card-0,a:card-1":                  "a:card-0-1",
		"a:mig0-1,a:mig0-2":                  "a:mig0-1,mig0-2",
		"gpu1,gpu0":                          "gpu0-1",
		"a:g99999999999999999999,a:g0":       "a:g0,g99999999999999999999",
	} {
		if got := DeviceRanges(strings.Split(ids, ",")); got != want {
			t.Errorf("%s: %q, want %q", ids, got, want)
		}
	}
}
