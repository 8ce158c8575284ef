package fetch

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/filecopy"
)

// wantUpload checks which files in out would be uploaded to a new volume, and which checkpoints
// would be reported as incomplete.
func (v *outputVolume) wantUpload(uploaded, incomplete string) {
	v.t.Helper()
	dir := filepath.Join(v.dir, "out")
	tree, err := filecopy.ReadVolumeTree(v.t.Context(), dir, filecopy.Options{})
	must(v.t, err)
	if got := fmt.Sprintf("%+v", ledger.OmitIncomplete(dir, tree)); got != incomplete {
		v.t.Errorf("got %s, want %s", got, incomplete)
	}
	if got := strings.Join(slices.Sorted(maps.Keys(tree)), " "); got != uploaded {
		v.t.Errorf("the upload has %q, want %q", got, uploaded)
	}
}

func TestANewVolumeGetsNoCheckpointWithoutWeights(t *testing.T) {
	v := newOutputVolume(t)
	v.mark()
	v.running = true
	v.set("1", "out/config.json", "out/metrics.csv", "out/run/step-1/config.json", "out/run/step-1/rng_state.pth",
		"out/small/config.json", "out/small/model.pt", "out/part/config.json", "out/notes/text")
	v.set("large", "out/weights", "out/run/step-1/model.safetensors", "out/part/model.pt", "out/part/optimizer.pt", "out/notes/big.log")
	v.fetch()
	v.fetch("out/part/model.pt")
	v.renameAndClearCache()
	v.wantUpload("metrics.csv notes notes/text part part/config.json part/model.pt small small/config.json small/model.pt",
		"{Omitted:[. run/step-1] Missing:[part/optimizer.pt]}")
}

func TestRotatedWeightsAreNotMissing(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/config.json")
	v.set("large", "out/epoch-1.ckpt")
	v.fetch()
	delete(v.listed, "out/epoch-1.ckpt")
	v.set("large", "out/epoch-2.ckpt")
	v.fetch()
	v.fetch("out/epoch-2.ckpt")
	v.wantUpload("config.json epoch-2.ckpt", "{Omitted:[] Missing:[]}")

	must(t, os.Remove(filepath.Join(v.dir, "out/epoch-2.ckpt")))
	v.wantUpload("", "{Omitted:[.] Missing:[]}")
}

func TestWeightsAreStillMissingAfterTheVolumeIsCleared(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/config.json")
	v.set("large", "out/model.pt")
	v.fetch()
	must(t, ledger.KeepLocalCopies(v.volume.Dir, "."))
	clear(v.listed)
	v.set("2", "out/train.log")
	v.fetch()
	v.wantUpload("train.log", "{Omitted:[.] Missing:[]}")
}

func TestLargeFilesThatAnOlderVersionMentionedAreMissing(t *testing.T) {
	v := newOutputVolume(t)
	v.write("out/final/config.json", "1")
	v.write("out/logs/text", "1")
	l := ledger.New()
	for _, name := range []string{"out/final/weights", "out/logs/big.log"} {
		l.Put("mentioned "+filepath.Join(v.dir, name), ledger.Record{Stamps: "11000000 1"})
	}
	l.Save()
	v.wantUpload("logs logs/text", "{Omitted:[final] Missing:[]}")
}
