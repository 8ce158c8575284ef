package job

import (
	"slices"
	"strings"
	"testing"
)

func TestTheWarningOfTorchIsFoundInPiecesOfAnySize(t *testing.T) {
	const text = "UserWarning: " + oldDriverText + " (found version 12080).\nepoch 1\n"
	for size := 1; size <= len(text); size++ {
		var out strings.Builder
		found := 0
		w := driverWatch{Writer: &out, found: func() { found++ }}
		for piece := range slices.Chunk([]byte(text), size) {
			_, _ = w.Write(piece)
		}
		if found != 1 || out.String() != text {
			t.Errorf("pieces of %d: found %d times in %q", size, found, &out)
		}
	}
}
