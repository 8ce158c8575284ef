package workdir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/bundle/pack"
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
			order := wire.DeleteOrder{Unfetched: true, Directory: 1, Lease: 4, Owner: "ann"}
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
	h.leaveDirectory("old-j-1-A", origin{Cluster: "c", Owner: "ann", Lease: 4})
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
