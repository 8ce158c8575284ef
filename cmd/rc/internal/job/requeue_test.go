package job

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestTheMembersOfAnArrayAreRequeuedConcurrently(t *testing.T) {
	list := wire.ArrayMembers{Array: wire.Array{State: wire.ArrayRunning}}
	for n := range uint64(RequestsAtOnce) {
		list.Members = append(list.Members, wire.ArrayMember{JobID: model.JobID(n + 1)})
	}
	var arrived sync.WaitGroup
	arrived.Add(RequestsAtOnce)
	var seen sync.Map
	c := clientOf(t, time.Minute, func(w http.ResponseWriter, r *http.Request) {
		var body any = wire.JobView{Job: wire.Job{ID: "j-2", State: "succeeded"}}
		switch {
		case strings.HasSuffix(r.URL.Path, "/members"):
			body = list
		case strings.HasSuffix(r.URL.Path, "/requeue"):
			if _, repeated := seen.LoadOrStore(r.URL.Path, true); !repeated {
				arrived.Done()
			}
			arrived.Wait()
			body = wire.Job{}
			if strings.Contains(r.URL.Path, "j-2") { // it has just ended
				w.WriteHeader(http.StatusConflict)
				body = wire.Error{Code: codeNotRequeueable, Message: "ended"}
			}
		}
		_ = json.NewEncoder(w).Encode(body) // the client reports a failure
	})
	if _, text, err := (Cluster{Client: c}).Requeue(t.Context(), "a-1", "ann"); err != nil || !strings.Contains(text, "7 jobs") {
		t.Errorf("got %q and %v, want 7 jobs", text, err)
	}
}
