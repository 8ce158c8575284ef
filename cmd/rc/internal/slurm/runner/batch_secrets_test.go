package runner

import (
	"strings"
	"testing"
)

func TestOnlyTheLogsOfSbatchAreMaskedAndOnlyTokens(t *testing.T) {
	const token = "hf_4f1c9a7e5b2d8c3a"
	env := [][]byte{[]byte("HF_TOKEN=" + token), []byte("LABEL_KEY=sentiment")}
	for srun, want := range map[bool]string{false: strings.Repeat("*", len(token)) + " sentiment", true: token + " sentiment"} {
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
