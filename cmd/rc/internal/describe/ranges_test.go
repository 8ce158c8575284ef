package describe

import (
	"strings"
	"testing"
)

func TestARangeInPlaceOfAnIDGetsAdvice(t *testing.T) {
	for ids, want := range map[string]string{"node-01:gpu0-7": "node-01:gpu0, node-01:gpu1 ", "a:gpu0,a:gpu09-12": "a:gpu09, a:gpu10 ", "node-1-2:gpu0": ""} {
		if got := RangeAdvice(ids); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", ids, got, want)
		}
	}
}
