package script

import (
	"slices"
	"testing"
)

func TestCallsFindTheFilesOfALine(t *testing.T) {
	for line, want := range map[string][]string{
		"":                                    nil,
		"bash -euo pipefail a.sh -c x":        {"w/a.sh"},
		"bash -s first":                       {"w/-"},
		`A="1 2" nice -n 5 './my job.sh'|tee`: {"w/my job.sh", "w/tee"},
		"timeout 1.5h sh a.sh":                {"w/a.sh"},
		"cd exp && . env.sh; sh -c '/b.sh 1'": {"w/cd", "w/exp/env.sh", "/b.sh"},
		`echo "a; ./b.sh"`:                    {"w/echo"},
	} {
		var got []string
		for _, call := range Calls([]string{"sh", "-c", line}) {
			got = append(got, call.Path("w"))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
