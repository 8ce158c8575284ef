package job

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

func TestTheLogsOfAnArrayTakeRequestsByPage(t *testing.T) {
	const size = 5000
	var requests atomic.Int64
	c := clientOf(t, 0, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.URL.Path != "/v1/arrays/a-1/members" {
			http.Error(w, `{"code":"bad_request","message":"not a page"}`, http.StatusBadRequest)
			return
		}
		q := r.URL.Query()
		from, _ := model.ParseJobID(q.Get("cursor"))
		limit, _ := strconv.Atoi(q.Get("limit"))
		page := wire.ArrayMembers{Array: wire.Array{ID: "a-1", Size: size, Succeeded: size}}
		for number := max(from, 1); number <= size; number++ {
			m := wire.ArrayMember{JobID: model.JobID(number), Result: wire.ArraySucceeded}
			if len(page.Members) == limit {
				page.NextCursor = m.JobID
				break
			}
			if q.Get("logs") == "true" {
				m.Logs = &wire.MemberLogs{Parts: []wire.LogPart{{Data: fmt.Appendf(nil, "score %d", number)}}, Complete: true}
			}
			page.Members = append(page.Members, m)
		}
		_ = json.NewEncoder(w).Encode(page)
	})
	var got, want strings.Builder
	for number := 1; number <= size; number++ {
		fmt.Fprintf(&want, "j-%d: score %[1]d\n", number)
	}
	err := Cluster{Client: c}.LogsOfArray(t.Context(), "a-1", &got, client.LogsOptions{Tail: new(1)})
	if err != nil || got.String() != want.String() || requests.Load() > 12 {
		t.Errorf("%.60q, %v, after %d requests", &got, err, requests.Load())
	}
}
