package cp

import (
	"strings"
	"testing"

	"rcd/client"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

func TestSuggestedDownloadsKeepLocalFiles(t *testing.T) {
	var note string
	job := &wire.Job{ID: "j-3", Volumes: model.Volumes{{Path: "out", Dir: "vol", Mode: model.VolumeOutputs}}}
	noteOmittedVolumes(job, client.CopyOptions{From: "."}, func(m suggest.Message) { note = m.Line() })
	if want := "rc cp --no-clobber j-3:out ."; !strings.HasSuffix(note, want) {
		t.Errorf("got %q, want the command %q", note, want)
	}
	for kept, wantCommand := range []bool{true, false} {
		var sum filecopy.Result
		addResult(&sum, filecopy.Result{Path: "data", OutsideLinks: 1, Kept: kept})
		warning, err := CheckCopy(sum, []string{"box:data", "."}, false)
		if err != nil || strings.Contains(warning.Line(), "rc cp -L") != wantCommand {
			t.Errorf("with %d kept files: got %q and %v", kept, warning, err)
		}
	}
}
