package history

import (
	"testing"
	"time"
)

func TestAWriteMustSucceedWithinTheLimitOfItsFault(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		fault Fault
		want  int
	}{
		"in time":  {Fault{WriteLimit: 5 * s, Write: Probe{Call: 10 * s, Return: 15 * s}}, 0},
		"late":     {Fault{WriteLimit: 5 * s, Write: Probe{Call: 10 * s, Return: 16 * s}}, 1},
		"failed":   {Fault{WriteLimit: 5 * s, Write: Probe{Call: 10 * s, Return: 11 * s, Failed: true}}, 1},
		"no limit": {Fault{}, 0},
	} {
		h := &History{Faults: []Fault{c.fault}}
		if found := h.Check(); len(found) != c.want {
			t.Errorf("%s: violations %+v, want %d", name, found, c.want)
		}
	}
}
