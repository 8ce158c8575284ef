package diagnosis

import "testing"

func TestAMissingPathOfFromGetsTheNearestResult(t *testing.T) {
	for missing, want := range map[string]string{
		"out/chkpt": "out/ckpt", "out/checkpoint": "out/ckpt", "ckpt": "out/ckpt", "out/lgo": "out/log", "zzz": "",
	} {
		if got := nearestPath(missing, []string{"out/ckpt/w", "out/log"}); got != want {
			t.Errorf("%s: got %q, want %q", missing, got, want)
		}
	}
}
