package systemd

import "testing"

func TestOnlyAJobThatStartsTheTargetIsAShutdown(t *testing.T) {
	for jobs, want := range map[string]bool{
		"":                                   false,
		"No jobs running.\n":                 false,
		"312 shutdown.target stop waiting\n": false,
		"312 shutdown.target start waiting\n340 final.target    start waiting\n": true,
	} {
		if got := hasStartJob(jobs); got != want {
			t.Errorf("%q: %v, want %v", jobs, got, want)
		}
	}
}
