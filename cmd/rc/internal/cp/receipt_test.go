package cp

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/files"
)

func TestACopyCoversOnlyTheResultsThatItWrote(t *testing.T) {
	modified := time.Unix(1000, 123456789)
	// The results a/model and b/model have the same size and time.
	for _, c := range []struct {
		sources, to, local, want string
		later                    time.Duration // how much newer the listed results are
	}{
		{sources: ".", to: ".", local: "a/model b/model", want: "a/model b/model"},
		{sources: ".", to: ".", local: "a/model", want: "a/model"},
		{sources: ".", to: ".", local: "a/model b/model", later: time.Millisecond},
		{sources: "a", to: "new", local: "new/model", want: "a/model"},
		{sources: "b/model", to: "renamed", local: "renamed", want: "b/model"},
		{sources: "a b", to: ".", local: "a/model b/model", want: "a/model b/model"},
		{sources: "{a,b}", to: ".", local: "a/model b/model", want: "a/model b/model"},
		{sources: "a", to: "a", local: "a/model b/model", want: "a/model"},
		{sources: "*/model", to: ".", local: "model", want: "a/model"},
	} {
		dir := t.TempDir()
		for name := range strings.FieldsSeq(c.local) {
			file := filepath.Join(dir, name)
			for _, err := range []error{os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("1"), 0o600), os.Chtimes(file, modified, modified)} {
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		copied := copiedFiles{sources: strings.Fields(c.sources), to: filepath.Join(dir, c.to), used: map[string]bool{}}
		var got []string
		for _, name := range []string{"a/model", "b/model"} {
			if copied.claim(files.File{Path: name, Bytes: 1, Modified: modified.Add(c.later)}) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: the copy covers %q", c, got)
		}
	}
}
