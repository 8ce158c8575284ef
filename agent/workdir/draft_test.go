package workdir

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/wire"
)

// mirrored returns a --mirror job of a project whose only file has the contents called name.
func (h *host) mirrored(job uint64, name string) Bundle {
	b := h.bundle(job, name, 1)
	b.Mirror = &model.Mirror{Path: "/home/ann/project"}
	return b
}

// newHostWithDraft returns a host that has run job 1, and the directory of its draft.
func newHostWithDraft(t *testing.T) (*host, string) {
	h := newHost(t, 1000)
	h.minDraftFiles = 1
	first := h.mirrored(1, "a")
	h.run(first, "a", 1)
	h.must(os.WriteFile(filepath.Join(h.Path(first.Job), "data"), []byte("edited by the job"), 0o644))
	h.PrepareDraft(t.Context(), first)
	h.PrepareDraft(t.Context(), first)
	h.Sweep(t.Context(), time.Time{})
	h.want("j-1 tmp")
	return h, h.drafts[0].path
}

// runsIn runs job 2, checks its file, and reports whether dir became its directory.
func (h *host) runsIn(dir, name string) bool {
	f, err := os.Open(dir) // keeps the inode from being reused
	h.must(err)
	defer func() { _ = f.Close() }()
	before, err := f.Stat()
	h.must(err)
	next := h.mirrored(2, name)
	h.run(next, name, 1)
	after, err := os.Stat(h.Path(next.Job))
	h.must(err)
	return os.SameFile(before, after)
}

func TestTheNextJobOfAProjectTakesItsDraft(t *testing.T) {
	for _, name := range []string{"a", "edited with the same size and time"} {
		h, dir := newHostWithDraft(t)
		if !h.runsIn(dir, name) {
			t.Error("the job did not get the draft")
		}
		h.want("j-1 j-2")
		for e, err := range h.Results(t.Context(), Job{Number: 2}, Selection{}) {
			t.Errorf("%s counts as a result: %v", e.Path, err)
		}
	}
}

func TestOtherJobsCannotTakeADraft(t *testing.T) {
	for name, change := range map[string]func(*Bundle){
		"owner":   func(b *Bundle) { b.Owner = "bob" },
		"cluster": func(b *Bundle) { b.Cluster = "other" },
		"account": func(b *Bundle) { b.User = &unpack.Owner{UID: 7} },
		"project": func(b *Bundle) { b.Mirror.Path = "/other" },
		"mode":    func(b *Bundle) { b.Mirror = nil },
	} {
		h, _ := newHostWithDraft(t)
		b := h.mirrored(2, "a")
		change(&b)
		if h.takeDraft(t.Context(), b, room.Space{}) != nil {
			t.Errorf("a job with another %s took the draft", name)
		}
	}
}

func TestAModifiedDraftIsNotUsed(t *testing.T) {
	for name, modify := range map[string]func(data string) error{
		"edited":  func(data string) error { return os.WriteFile(data, contents("b", 1), 0o644) },
		"deleted": os.Remove,
		"added":   func(data string) error { return os.WriteFile(data+"2", nil, 0o644) },
	} {
		t.Run(name, func(t *testing.T) {
			h, dir := newHostWithDraft(t)
			h.must(modify(filepath.Join(dir, "data")))
			if h.runsIn(dir, "a") {
				t.Error("the job got the modified draft")
			}
			h.want("j-1 j-2")
		})
	}
}

func TestDraftsGiveUpTheirSpace(t *testing.T) {
	for name, event := range map[string]func(*host){
		"restart": func(h *host) { h.restart("boot 1") },
		"expiry":  func(h *host) { h.drafts[0].created = time.Now().Add(-draftLifetime) },
		"full disk": func(h *host) {
			h.must(os.WriteFile(filepath.Join(h.base, "filler"), nil, 0o600))
			h.must(os.Truncate(filepath.Join(h.base, "filler"), 850*unit))
			h.Relieve(h.t.Context())
			h.PrepareDraft(h.t.Context(), h.mirrored(1, "a"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, _ := newHostWithDraft(t)
			event(h)
			h.Sweep(t.Context(), time.Time{})
			h.want("j-1")
		})
	}
}

func TestAHostLimitsItsDrafts(t *testing.T) {
	h, oldest := newHostWithDraft(t)
	for i := range maxDrafts {
		b := h.mirrored(1, "a")
		b.Mirror.Path = fmt.Sprint("/project", i)
		h.PrepareDraft(t.Context(), b)
	}
	h.Sweep(t.Context(), time.Time{})
	h.want("j-1 tmp tmp tmp tmp")
	if isDir(oldest) {
		t.Error("the oldest draft remains")
	}
}

func TestPurgingAJobDeletesItsDraft(t *testing.T) {
	h, _ := newHostWithDraft(t)
	b := h.mirrored(1, "a")
	h.Delete(t.Context(), wire.DeleteOrder{Directory: 1, Owner: b.Owner, Bundle: b.ID.String()})
	h.want("")
}

func TestEachAccountHasItsOwnDraft(t *testing.T) {
	h := newHost(t, 1000)
	keyOf := func(uid int) draftKey {
		b := h.mirrored(1, "a")
		b.User = &unpack.Owner{UID: uid}
		key, _ := h.draftKeyOf(b)
		return key
	}
	if keyOf(7) == keyOf(8) {
		t.Error("two accounts share a draft")
	}
}
