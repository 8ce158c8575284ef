package fsm

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"rcd/internal/codec"
	"rcd/internal/testing/base"
)

// TestTheLogOfTheBaseBuildGivesItsDigests: while a cluster is upgraded, controllers with the base build, or a
// released one, and with this one apply the same entries and must have the same lease table (law 5).
//
// If it fails, a change of this build affects clusters that still have the feature level of that build. It must
// depend on the feature level: if t.meta.Feature >= N, with N above the featureLevel of every release. Do not
// update a golden file because of it.
func TestTheLogOfTheBaseBuildGivesItsDigests(t *testing.T) { base.Each(t, replaysTheLog) }

func replaysTheLog(t *testing.T, file func(path string) string) {
	lines := strings.Split(strings.TrimSpace(file("fsm/testdata/log.txt")), "\n")
	m := New(Options{PanicOnInvariant: true})
	for _, line := range lines {
		index, term, data, digest := entryOf(t, line)
		if _, _, err := m.Apply(index, term, data); err != nil {
			t.Fatal(err)
		}
		if got := m.Digest().String(); got != digest {
			t.Fatalf("digest at index %d is %s, and %s in the base build", index, got, digest)
		}
	}
	snapshot := strings.TrimSpace(file("fsm/testdata/snapshot.txt"))
	if got := strings.Join(records(t, contents(t, m)), "\n"); got != snapshot {
		t.Error("the snapshot has other bytes than in the base build")
	}
	var stored bytes.Buffer
	for line := range strings.SplitSeq(snapshot, "\n") {
		data, err := hex.DecodeString(line)
		if err == nil {
			err = codec.WriteRaw(&stored, data, maxRecord)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Restore(&stored); err != nil {
		t.Error(err)
	}
}
