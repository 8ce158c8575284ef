package mirror

import (
	"fmt"
	"testing"
)

func TestOnlyFetchedJobsExpire(t *testing.T) {
	old := func(id string) Job { return Job{ID: id, SubmittedMS: 1000} }
	r := &Record{state: state{
		Jobs: map[Job]Progress{
			old("j-1"): {},
			old("j-2"): {Tried: true},
			old("j-3"): {Tried: true, Fetched: true},
		},
		Unfetched: map[string]Job{"out/model": old("j-2")},
	}}
	r.expireJobs()
	const want = "[{j-1 1000} {j-2 1000}]"
	if got := fmt.Sprint(r.Recent(3)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
