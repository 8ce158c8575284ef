package project

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/config"
)

func TestVolumesMergeByPathInTheSyncedDirectory(t *testing.T) {
	top := tree(t, map[string]string{"p/.git/": "", "p/src/sub/": "", "p/" + FileName: `defaults:
  sync: src
  volume:
    - data=a,b:d:ro
    - sub/out=a:o:outputs
profiles:
  other: {volume: ./data/=/nfs}
  less: {volume: data=}
  bare: {volume: []}
  wide: {sync: .}
`})
	const both = "[data=a,b:d:ro sub/out=a:o:outputs]"
	for _, c := range []struct {
		dir  string
		r    Request
		want string
	}{
		{"p", Request{In: true}, both},
		{"p/src/sub", Request{Service: true}, both},
		{".", Request{Options: Options{Sync: "p/src"}}, both},
		{"p", Request{Profile: "other"}, "[sub/out=a:o:outputs data=/nfs]"},
		{"p", Request{Profile: "less"}, "[sub/out=a:o:outputs]"},
		{"p", Request{Profile: "bare"}, "[]<nil>"},
		{"p", Request{Profile: "wide"}, "[src/data=a,b:d:ro src/sub/out=a:o:outputs]"},
		{"p", Request{Without: []string{"volume"}, VolumeFlags: []string{top + "/p/src/x=/x"}}, "[x=/x]"},
		{"p/src/sub", Request{VolumeFlags: []string{"out=", "../data=/x:outputs"}}, "[data=/x:outputs]"},
		{"p/src/sub", Request{Options: Options{Sync: "."}}, "[../data=a,b:d:ro out=a:o:outputs]"},
		{"p", Request{VolumeFlags: []string{"typo="}}, "no volume at typo"},
		{"p", Request{VolumeFlags: []string{"data/x=/x"}}, "overlap"},
		{".", Request{VolumeFlags: []string{"x=/x"}}, "add --sync"},
	} {
		c.r.Dir = filepath.Join(top, c.dir)
		_, _, err := c.r.Apply(config.Config{})
		if got := fmt.Sprintf("%v%v", c.r.Volumes, err); !strings.Contains(got, c.want) {
			t.Errorf("in %s with %q %q: got %s, want %s", c.dir, c.r.Profile, c.r.VolumeFlags, got, c.want)
		}
	}
}
