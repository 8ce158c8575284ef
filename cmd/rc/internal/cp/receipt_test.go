package cp

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/filecopy"
)

func TestACopyCoversOnlyTheResultsThatItDelivered(t *testing.T) {
	modified := time.Unix(1000, 123456789)
	// The results a/model and b/model have the same size and time.
	for _, c := range []struct {
		sources, delivered, want string
		overwritten              string        // a local file that another job's copy replaces
		later                    time.Duration // how much newer the listed results are
	}{
		{sources: ".", delivered: "a/model b/model", want: "a/model b/model"},
		{sources: ".", delivered: "a/model", want: "a/model"},
		{sources: ".", delivered: "a/model b/model", later: time.Nanosecond},
		{sources: ".", delivered: "a/model b/model", overwritten: "a/model", want: "b/model"},
		{sources: "a", delivered: "model", want: "a/model"},
		{sources: "b/model", delivered: "model", want: "b/model"},
		{sources: "a b", delivered: "a/model b/model", want: "a/model b/model"},
		{sources: "{a,b}", delivered: "a/model b/model", want: "a/model b/model"},
		{sources: "*/model", delivered: "model model", want: "a/model"},
	} {
		var downloads Downloads
		for name := range strings.FieldsSeq(c.delivered) {
			downloads.recorder("j-1")(name, filecopy.Arrival{Path: name, Size: 1, Modified: modified})
		}
		downloads.recorder("j-2")(c.overwritten, filecopy.Arrival{Path: c.overwritten, Size: 1, Modified: modified})
		copied, present := finishedCopy{sources: strings.Fields(c.sources)}, downloads.present()
		var got []string
		for _, name := range []string{"a/model", "b/model"} {
			if copied.claim(files.File{JobID: "j-1", Path: name, Bytes: 1, Modified: modified.Add(c.later)}, present) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: the copy covers %q", c, got)
		}
	}
}

func TestOnlyFilesThatAreStillOnDiskCountAsDelivered(t *testing.T) {
	t.Chdir(t.TempDir())
	// The hard link stands for two spellings of one file on a case-insensitive file system.
	if err := errors.Join(os.WriteFile("log", nil, 0o600), os.WriteFile("model", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := os.Link("model", "Model"); err != nil && !os.IsExist(err) {
		t.Fatal(err)
	}
	var downloads Downloads
	for _, name := range []string{"log", "model", "Model", "failed/model"} {
		downloads.recorder("j-1")(name, filecopy.Arrival{Path: name})
	}
	downloads.verify()
	if got := slices.Collect(maps.Keys(downloads.byLocal)); !slices.Equal(got, []string{"log"}) {
		t.Errorf("%q count as delivered, want only log", got)
	}
}
