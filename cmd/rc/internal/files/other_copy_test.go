package files

import (
	"testing"
	"time"
)

func TestOnlyTheSameFileReplacesAnEvictedCopy(t *testing.T) {
	listed := File{Path: "model", Bytes: 10, Modified: time.Unix(100, 0), Place: Place{attempt: 1, final: true}}
	for name, test := range map[string]struct {
		change func(wanted, other *File)
		want   int
	}{
		"the same file on a host":   {func(_, other *File) { other.Host = "box" }, 1},
		"another path":              {func(_, other *File) { other.Path = "score" }, 0},
		"another attempt":           {func(_, other *File) { other.attempt++ }, 0},
		"another size":              {func(_, other *File) { other.Bytes++ }, 0},
		"another modification time": {func(_, other *File) { other.Modified = time.Unix(100, 1) }, 0},
		"a symlink":                 {func(_, other *File) { other.Target = "score" }, 0},
		"listed while the job ran":  {func(wanted, _ *File) { wanted.final = false }, 0},
		"saved while the job ran":   {func(_, other *File) { other.final = false }, 0},
	} {
		wanted, other := listed, listed
		test.change(&wanted, &other)
		list := List{Files: []File{other}}
		if got := list.copiesOf([]File{wanted}); len(got) != test.want {
			t.Errorf("%s: got %d copies, want %d", name, len(got), test.want)
		}
	}
}
