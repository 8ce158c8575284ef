package backlog

import (
	"bytes"
	"slices"
	"testing"

	"rcd/internal/testing/seed"
)

// TestBytesBehavesLikeASlice compares a backlog with a plain slice, and
// checks that returned bytes do not change until they are dropped.
func TestBytesBehavesLikeASlice(t *testing.T) {
	rng := seed.Rand(t, 1)
	type out struct {
		got, want []byte
		at        int
	}
	var b Bytes
	var want []byte
	var handed []out
	next := byte(0)
	for range 5000 {
		if rng.IntN(2) == 0 {
			p := make([]byte, rng.IntN([]int{3, 3000, 200_000}[rng.IntN(3)]))
			for i := range p {
				next = next*5 + 3
				p[i] = next
			}
			b.Add(p)
			want = append(want, p...)
			clear(p) // Add must have copied it
		}
		if n := rng.IntN(len(want) + 1); len(want) > 1<<20 || rng.IntN(2) == 0 {
			b.Drop(n)
			handed = slices.DeleteFunc(handed, func(h out) bool { return h.at < n })
			for i := range handed {
				handed[i].at -= n
			}
			want = append([]byte(nil), want[n:]...)
		}
		if b.Len() != len(want) {
			t.Fatalf("%d bytes, want %d", b.Len(), len(want))
		}
		at, limit := rng.IntN(len(want)+1), 1+rng.IntN(100_000)
		got := b.From(at, limit)
		if len(got) > limit || len(got) == 0 && at < len(want) || !bytes.Equal(got, want[at:at+len(got)]) {
			t.Fatalf("%d bytes from %d of %d on, limit %d, or other ones", len(got), at, len(want), limit)
		}
		if n := min(limit, len(want)-at); !bytes.Equal(b.Append(nil, at, n), want[at:at+n]) {
			t.Fatalf("Append of %d bytes from %d on returns other ones", n, at)
		}
		if len(got) > 0 {
			handed = append(handed, out{got, bytes.Clone(got), at})
		}
		for _, h := range handed {
			if !bytes.Equal(h.got, h.want) {
				t.Fatal("returned bytes have changed")
			}
		}
	}
}

func TestAnEmptyBacklogUsesNoMemory(t *testing.T) {
	var b Bytes
	b.Add(make([]byte, 300_000))
	b.Drop(299_999)
	if len(b.pieces) != 1 {
		t.Errorf("%d pieces for one byte", len(b.pieces))
	}
	b.Drop(1)
	if b.pieces != nil || b.From(0, 9) != nil {
		t.Error("an empty backlog has memory")
	}
}
