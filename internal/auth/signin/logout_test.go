package signin

import (
	"path/filepath"
	"testing"
)

func TestRemoveKeepsTheRecordsOfAnotherClientID(t *testing.T) {
	logins := filepath.Join(t.TempDir(), "logins.yaml")
	for token, client := range map[string]string{"current": "lab", "replaced": "lab", "other": "campus"} {
		r := Record{Issuer: "staff", Name: "ann", Client: client, Hash: token}
		if err := r.Store(Path(logins, token), 3600); err != nil {
			t.Fatal(err)
		}
	}
	if removed, err := Remove(t.Context(), logins, "current", nil); err != nil || len(removed) != 2 {
		t.Errorf("removed %+v, %v; want the two records of lab", removed, err)
	}
	if _, err := Read(Path(logins, "other")); err != nil {
		t.Errorf("the other cluster's record is gone: %v", err)
	}
}
