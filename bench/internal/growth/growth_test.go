package growth

import (
	"testing"
	"time"
)

func TestRatesSeparateTheLeaderTheFollowersAndTheHosts(t *testing.T) {
	const s = time.Second
	first := counters{at: time.Unix(100, 0), succeeded: 40, cpu: []time.Duration{s, s, s, s}}
	last := counters{at: time.Unix(110, 0), succeeded: 540, cpu: []time.Duration{2 * s, 7 * s, 4 * s, 5 * s}}
	if got, want := rates(first, last, 1), (result{finished: 50, leader: 60, followers: 20, hosts: 40}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
