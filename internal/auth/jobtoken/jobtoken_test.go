package jobtoken

import (
	"reflect"
	"strings"
	"testing"
)

var sampleToken = Token{Job: 12, Lease: 7, Secret: "ABCDEFGHIJKLMNOPQRSTUVW237", Pin: "0a1b", Addresses: []string{"[::1]:7400", "c_2???:7400"}}

func TestAJobTokenIsParsedOnlyIfComplete(t *testing.T) {
	text := sampleToken.Text()
	if got, ok := Parse(text); !ok || !reflect.DeepEqual(got, sampleToken) {
		t.Errorf("%s is parsed as %+v", text, got)
	}
	for _, bad := range []string{"", "rc_" + text, text[:30], text + "!", strings.Replace(text, "_12_", "_0_", 1), strings.Replace(text, "_7_", "_x_", 1), strings.Replace(text, "ABC", "A", 1)} {
		if _, ok := Parse(bad); ok {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestTheSecretOfAJobIsMaskedWhereverTheStreamIsCut(t *testing.T) {
	text := "r rcj job1_ABC xcjob1_ABC rxjob1_ABC rcjob1_ rrcjob1_x A=rcjob" + sampleToken.Text() + "\nRCJOB1_ABC rcjob1_" + sampleToken.Secret + "MORE"
	want := strings.ReplaceAll(text, sampleToken.Secret, strings.Repeat("*", len(sampleToken.Secret)))
	for first := range len(text) {
		for _, size := range []int{1, 7, 8, len(text)} {
			var mask Mask
			stream := []byte(text)
			mask.Apply(stream[:first])
			for at := first; at < len(stream); at += size {
				mask.Apply(stream[at:min(at+size, len(stream))])
			}
			if string(stream) != want {
				t.Fatalf("%d bytes, then parts of %d: %s", first, size, stream)
			}
		}
	}
	if !Contains([]byte(text)) || Contains([]byte(want)) {
		t.Error("the search does not distinguish a secret from a masked one")
	}
}

// BenchmarkMask uses parts of the size that a shim reads at most.
func BenchmarkMask(b *testing.B) {
	for name, line := range map[string]string{
		"numbers":      "1234567\n",
		"training log": "epoch 3, iteration 1200: error rate 0.231, learning rate 3e-4, gradient norm 1.7\n",
		"near matches": "job1_",
		"tokens":       "rcjob1_ABCDEFGHIJKLMNOPQRSTUVW237\n",
	} {
		b.Run(name, func(b *testing.B) {
			text := strings.Repeat(line, 64<<10)[:64<<10]
			part := make([]byte, len(text))
			b.SetBytes(int64(len(part)))
			var mask Mask
			for b.Loop() {
				copy(part, text)
				mask.Apply(part)
			}
		})
	}
}
