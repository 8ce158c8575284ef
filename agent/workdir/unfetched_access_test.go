package workdir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/internal/files/bundle/pack"
	"rcd/model"
	"rcd/wire"
)

// leaveDirectory creates a directory of job 1 with one result.
func (h *host) leaveDirectory(name string, o origin) {
	h.t.Helper()
	dir := filepath.Join(h.Roots()[0], name)
	h.must(os.MkdirAll(dir, 0o700))
	h.must(os.WriteFile(filepath.Join(dir, "model"), []byte(name), 0o600))
	h.must(writeOrigin(dir, o, false))
}

// servedVersion returns the version in the index of a directory of job 1.
func (h *host) servedVersion(owner string, lease uint64) (string, error) {
	var index strings.Builder
	read := wire.ServedRead{Unfetched: true, Owner: owner, Part: model.LayerPart{Host: "box", Directory: 1, Lease: lease}}
	if err := h.ServePart(h.t.Context(), read, &index); err != nil {
		return "", err
	}
	_, version, err := pack.ReadServedIndex(strings.NewReader(index.String()))
	return version, err
}

func TestOnlyAnAdministratorReachesADirectoryThatIsNotProvablyTheCallers(t *testing.T) {
	for name, o := range map[string]origin{
		"another user's":    {Cluster: "c", Owner: "bob", Lease: 4},
		"without an owner":  {Cluster: "c", Lease: 4},
		"another cluster's": {Cluster: "other", Owner: "ann", Lease: 4},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.leaveDirectory("j-1", o)
			if _, err := h.servedVersion("ann", 4); !errors.Is(err, ErrDeleted) {
				t.Errorf("a download returns %v, want %v", err, ErrDeleted)
			}
			if err := h.MarkServedFetched(wire.UnfetchedOrder{Directory: 1, Lease: 4, Owner: "ann", Fetched: "x"}); !errors.Is(err, ErrDeleted) {
				t.Errorf("a receipt returns %v, want %v", err, ErrDeleted)
			}
			order := wire.DeleteOrder{Unfetched: true, Directory: 1, Lease: h.listedLease(h.dir(1)), Owner: "ann"}
			h.Delete(t.Context(), order)
			h.want("j-1")
			order.Admin = true
			h.Delete(t.Context(), order)
			h.want("")
		})
	}
}

func TestEachAttemptsDirectoryIsFetchedAndDeletedSeparately(t *testing.T) {
	h := newHost(t, 100)
	h.leaveDirectory("old-j-1-A", origin{Cluster: "c", Owner: "ann", Lease: 4, Run: lastRun{Job: 1, Lease: 4}})
	h.leaveDirectory("j-1", origin{Cluster: "c", Owner: "ann", Lease: 5})
	version, err := h.servedVersion("ann", 4)
	h.must(err)
	for _, lease := range []uint64{4, 5} { // the version is not that of the second directory
		h.must(h.MarkServedFetched(wire.UnfetchedOrder{Directory: 1, Lease: lease, Owner: "ann", Fetched: version}))
	}
	if left := h.Unfetched(t.Context()); len(left) != 1 || left[0].Lease != 5 {
		t.Errorf("unfetched: %+v, want only the directory of lease 5", left)
	}
	h.Delete(t.Context(), wire.DeleteOrder{Unfetched: true, Directory: 1, Lease: 4, Owner: "ann"})
	h.want("j-1")
}

func TestDeletingAListedDirectorySparesOthersWithItsNumberAndLease(t *testing.T) {
	ran := lastRun{Job: 1, Lease: 4}
	for name, origins := range map[string][2]origin{
		"another cluster's":           {{Cluster: "other", Owner: "ann", Run: ran}, {Cluster: "c", Owner: "ann", Run: ran}},
		"prepared twice":              {{Cluster: "c", Owner: "ann", Lease: 4}, {Cluster: "c", Owner: "ann", Lease: 4, Run: ran}},
		"without metadata":            {},
		"an attempt before a restore": {{Cluster: "c", Owner: "ann", Run: ran}, {Cluster: "c", Owner: "ann", Run: lastRun{Generation: 9, Job: 1, Lease: 9001}}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.leaveDirectory("old-j-1-A", origins[0])
			h.leaveDirectory("j-1", origins[1])
			all := h.Unfetched(t.Context())
			old := all[slices.IndexFunc(all, func(u Unfetched) bool { return u.SetAside })]
			for range 2 { // clients repeat the request
				h.Delete(t.Context(), wire.DeleteOrder{Unfetched: true, Directory: 1, Lease: old.Lease, Admin: true})
				h.want("j-1")
			}
		})
	}
}

func TestAnOrderThatFitsSeveralDirectoriesDeletesNone(t *testing.T) {
	h := newHost(t, 100)
	o := origin{Cluster: "c", Owner: "ann", Run: lastRun{Job: 1, Lease: 4}}
	h.leaveDirectory("old-j-1-A", o)
	h.leaveDirectory("j-1", o)
	if state, _ := h.Delete(t.Context(), wire.DeleteOrder{Unfetched: true, Directory: 1, Lease: 4, Owner: "ann"}); state != wire.DeletionFailed {
		t.Errorf("the state is %s, want %s", state, wire.DeletionFailed)
	}
	h.want("j-1 old")
}

func TestDirectoriesWithTheSameLeaseAreServedSeparately(t *testing.T) {
	h := newHost(t, 100)
	h.leaveDirectory("old-j-1-A", origin{Cluster: "c", Owner: "ann", Lease: 4})
	h.leaveDirectory("j-1", origin{Cluster: "c", Owner: "ann", Lease: 4, Run: lastRun{Job: 1, Lease: 4}})
	versions := map[string]bool{}
	for _, u := range h.Unfetched(t.Context()) {
		version, err := h.servedVersion("ann", u.Lease)
		h.must(err)
		versions[version] = true
	}
	if len(versions) != 2 {
		t.Errorf("two directories are served as %d versions", len(versions))
	}
}
