package files

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

func TestMembersOnAHostThatIsAwayShareAWarning(t *testing.T) {
	array := wire.ArrayMembers{Array: wire.Array{ID: "a-1", Size: 6}}
	for i := range uint64(6) {
		array.Members = append(array.Members, wire.ArrayMember{JobID: model.JobID(i + 1), Work: &wire.Work{Hosts: []string{"far"}}})
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var body any = model.Layer{}
		switch id := path.Base(r.URL.Path); {
		case r.Method != http.MethodGet:
			w.WriteHeader(http.StatusConflict)
			body = map[string]string{"code": codeHostSilent, "error": codeHostSilent, "message": "away"}
		case strings.Contains(r.URL.Path, "a-1"):
			body = array
		case strings.HasPrefix(id, "j-"):
			job := wire.Job{ID: id, Kind: "job", State: "failed", Results: []string{"out"}, Work: &wire.Work{Hosts: []string{"far"}}}
			if id == "j-1" {
				job.Work.Stored = &wire.StoredResults{Complete: true}
			}
			body = wire.JobView{Job: job}
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret", Submitter: "ada"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	l, err := OfArray(t.Context(), c, "a-1", Query{Path: "."})
	if err != nil {
		t.Fatal(err)
	}
	if got := l.ShortWarnings(); len(got) != 1 || !strings.HasPrefix(got[0], "j-2, j-3, j-4 and 2 others: cannot list") || len(l.Warnings) != 5 {
		t.Errorf("got %q of %q, want one line for five jobs", got, l.Warnings)
	}
}
