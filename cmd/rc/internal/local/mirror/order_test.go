package mirror

import (
	"fmt"
	"testing"
)

func TestJobsWithOneSubmissionTimeAreOrderedByNumber(t *testing.T) {
	f := &folder{files: map[string]Job{}}
	for i := range 30 {
		f.files[fmt.Sprint(i)] = Job{ID: fmt.Sprint("j-", 9+i%3), SubmittedMS: 1000}
	}
	const want = "[{j-9 1000} {j-10 1000} {j-11 1000}]"
	if got := fmt.Sprint(f.jobs()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
