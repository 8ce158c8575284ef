package history

import (
	"strings"
	"testing"
)

// withParts adds to a valid history a GPU that had two neighbors, and then a job in another division.
func withParts() *History {
	h := valid()
	h.Submits = append(h.Submits,
		Submit{Mark: "p", IDs: []string{"j-20"}, Shares: true},
		Submit{Mark: "q", IDs: []string{"j-21"}, Part: "big:gpu0-2of2"})
	h.Jobs = append(h.Jobs, Job{ID: "j-20", Mark: "p"}, Job{ID: "j-21", Mark: "q"})
	h.Uses = append(h.Uses,
		Use{"big:gpu0-1of2", Begin, "j-20", 20, 1}, Use{"big:gpu0-2of2", Begin, "j-21", 21, 1},
		Use{"big:gpu0-1of2", Finish, "j-20", 20, 1}, Use{"big:gpu0", Begin, "j-22", 22, 1}, Use{"big:gpu0", Finish, "j-22", 22, 1})
	return h
}

func TestMisusedPartsAreFound(t *testing.T) {
	if found := withParts().Check(); len(found) > 0 {
		t.Fatalf("a valid history has the violations %+v", found)
	}
	leased := func(ids ...string) func(*History) {
		return func(h *History) {
			r := Read{Call: 55_000 * ms, Return: 55_005 * ms}
			for i, id := range ids {
				r.Devices = append(r.Devices, Device{ID: id, State: "busy", Lease: uint64(30 + i)})
			}
			h.Reads = append(h.Reads, r)
		}
	}
	for name, c := range map[string]struct {
		text   string
		broken func(*History)
	}{
		"leases on a GPU and its part": {"on the same GPU", leased("big:gpu0", "big:gpu0-1of2")},
		"leases on two divisions":      {"on the same GPU", leased("big:gpu0-1of2", "big:gpu0-3of3")},
		"processes in two divisions":   {"j-22 started on big:gpu0 while j-21", func(h *History) { h.Uses = append(h.Uses, Use{"big:gpu0-2of2", Finish, "j-21", 21, 1}) }},
		"plain job on a part":          {"j-20 got the part", func(h *History) { h.Submits[len(h.Submits)-2].Shares = false }},
		"another part than named":      {"j-21 got the part", func(h *History) { h.Submits[len(h.Submits)-1].Part = "big:gpu0-1of2" }},
	} {
		h := withParts()
		c.broken(h)
		if found := h.Check(); len(found) != 1 || !strings.Contains(found[0].Text, c.text) {
			t.Errorf("%s: found %+v, want one violation with %q", name, found, c.text)
		}
	}
}
