package job

import (
	"slices"
	"testing"
)

// The cluster cleans the path in --from, so the checks of a submission must read it the same way.
func TestEverySpellingOfASourcePathIncludesItsFiles(t *testing.T) {
	sources := []string{"j-1", "j-2:out", "j-3:out/", "j-4:./out", "j-5:./", "j-6:ou", "j-7:out/other"}
	if got, want := sourcesOf("out/model.pt", sources), []string{"j-1", "j-2", "j-3", "j-4", "j-5"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
