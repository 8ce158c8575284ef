package agent

import "testing"

// Two directories for one job would be two jobs after a restart.
func FuzzAJobHasOneDirectory(f *testing.F) {
	f.Add("12-3", uint64(12), uint64(3))
	f.Add("012-3", uint64(12), uint64(3))
	f.Add("1-2-3", uint64(0), ^uint64(0))
	f.Fuzz(func(t *testing.T, name string, job, lease uint64) {
		want := key{job, lease}
		if got, ok := parseKey(want.name()); !ok || got != want {
			t.Errorf("%q is %v, %v", want.name(), got, ok)
		}
		if got, ok := parseKey(name); ok && got.name() != name {
			t.Errorf("%q is a second name for %q", name, got.name())
		}
	})
}
