package runner

import (
	"strings"
	"testing"
)

func TestOnlyTokensAreMasked(t *testing.T) {
	const token = "hf_4f1c9a7e5b2d8c3a"
	env := [][]byte{[]byte("HF_TOKEN=" + token), []byte("LABEL_KEY=sentiment")}
	want := strings.Repeat("*", len(token)) + " sentiment"
	for _, srun := range []bool{false, true} {
		var got strings.Builder
		w := newLogWriter(&got, (&Batch{Env: env, Attached: srun}).secrets())
		if _, err := w.Write([]byte(token + " sentiment")); err != nil {
			t.Fatal(err)
		}
		w.end()
		if got.String() != want {
			t.Errorf("srun: %t: got %q, want %q", srun, &got, want)
		}
	}
}
