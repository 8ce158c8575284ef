package filecopy

import (
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
)

// Each copy is cut at a random byte of either direction, until one is complete.
func TestCopyIsCompleteAfterAnyInterruptions(t *testing.T) {
	cacheDir(t)
	src := t.TempDir() + "/src"
	tree(t, src)
	write(t, src+"/b", noise(minKept+10), 0o600)
	want := describe(t, src)
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		dir := t.TempDir()
		way, to := "push", dir+"/dst"
		if r.IntN(2) == 0 {
			way = "pull"
		}
		merged := r.IntN(2) == 0
		if merged { // into an existing directory
			write(t, to+"/b", noise(minKept), 0o600)
		}
		var sent, tries int64
		for ; ; tries++ {
			here, there := net.Pipe()
			served := make(chan error, 1)
			limit := 1 + r.IntN(1<<(8+r.IntN(15)))
			var conn, other net.Conn = &cutting{here, limit}, there
			if r.IntN(2) == 0 {
				conn, other = here, &cutting{there, limit}
			}
			go func() { served <- Serve(t.Context(), other) }()
			result, err := both[way](t.Context(), conn, src+"/", to, Options{Sync: way == "push" && r.IntN(2) == 0})
			<-served
			sent += result.Sent
			if err == nil {
				break
			}
			if _, err := os.Lstat(to); !merged && err == nil {
				if describe(t, to) != want {
					t.Fatalf("seed %d: an incomplete directory has its final name", seed)
				}
				merged = true // only the last message was lost
			}
		}
		got := describe(t, to)
		if merged { // the existing directory keeps its time
			_, got, _ = strings.Cut(got, "\n")
			got = want[:strings.Index(want, "\n")+1] + got
		}
		if got != want {
			t.Fatalf("seed %d, %s, after %d interruptions: got\n%swant\n%s", seed, way, tries, got, want)
		}
		t.Logf("seed %d: %s, %d interruptions, %d bytes", seed, way, tries, sent)
	}
}
