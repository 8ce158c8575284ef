package worktree

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyRenamesAndCopiesKeepACheckoutsID(t *testing.T) {
	base := build(t, "git init -q p; mk p/sub/a plain/a; git -C p add .; git -C p commit -qm first")
	idOf := func(get func(string) (string, error), dir string) string {
		t.Helper()
		id, err := get(filepath.Join(base, dir))
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	first, plain := idOf(MarkCheckout, "p"), idOf(MarkCheckout, "plain")
	if got := names(list(t, base+"/plain")); got != "a" {
		t.Errorf("an upload contains %q, want only a", got)
	}
	shell(t, base, "git -C p worktree add -q ../tree; git clone -q p clone; cp -r p copy; git init -q plain; git -C plain add -A")
	if got := shell(t, base, "git -C p status --short; git -C plain ls-files"); strings.TrimSpace(got) != "a" {
		t.Errorf("git sees %q, want only a", got)
	}
	for dir, want := range map[string]string{"p": first, "copy": first, "plain": plain, "tree": "", "clone": ""} {
		if got := idOf(CheckoutID, dir); got != want {
			t.Errorf("%s has the ID %q, want %q", dir, got, want)
		}
	}
	seen := map[string]bool{"": true}
	for _, dir := range []string{"p", "p/sub", "tree", "clone", "plain"} {
		id := idOf(MarkCheckout, dir)
		if seen[id] {
			t.Errorf("%s has the ID %q, want a new one", dir, id)
		}
		seen[id] = true
	}

	shell(t, base, "mkdir linked; ln -s ../p linked/.rc")
	if _, err := MarkCheckout(base + "/linked"); err == nil {
		t.Error("the ID was written through a link")
	}
}
