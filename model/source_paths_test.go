package model

import (
	"strings"
	"testing"
)

func TestSourcePathsApplyUnlessTheWholeSourceIsAlsoRequested(t *testing.T) {
	for typed, want := range map[string]string{ // "": an error
		"j-2:out/ a-2:x:y j-2:./out j-2:b": "j-2:out j-2:b a-2:x:y",
		"j-2:out j-1:out j-2":              "j-2 j-1:out",
		"j-2:. j-2:out":                    "j-2",
		"j-2:":                             "",
		":out":                             "",
		"j-2:../out":                       "",
		"j-2:/out":                         "",
	} {
		from, paths, err := ParseSourcePaths(strings.Fields(typed))
		spec := JobSpec{From: from, FromPaths: paths}
		if got := strings.Join(spec.NamedSources(), " "); got != want || (err != nil) != (want == "") || spec.checkResults() != nil {
			t.Errorf("%s: %q, %v; want %q", typed, got, err, want)
		}
	}
	for _, p := range []SourcePath{{Job: 3, Path: "out"}, {Job: 2, Path: "../out"}, {Job: 2, Path: "out/"}} {
		if spec := (JobSpec{From: []Dependency{{Job: 2}}, FromPaths: []SourcePath{p}}); spec.checkResults() == nil {
			t.Errorf("%+v is accepted", p)
		}
	}
}
