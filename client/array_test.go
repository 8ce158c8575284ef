package client

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestSubmitArrayRepeatsOneRequestAtTheNextController(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		ids := make(chan string, 2)
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			ids <- r.Header.Get(wire.HeaderRequestID)
			answerError(w, http.StatusGatewayTimeout, wire.CodeOutcomeUnknown)
		})
		n.serve(t, "b:1", "c2", func(w http.ResponseWriter, r *http.Request) {
			ids <- r.Header.Get(wire.HeaderRequestID)
			var in wire.ArrayRequest
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil || r.URL.Path != "/v1/arrays" {
				t.Errorf("%s: %v", r.URL.Path, err)
			}
			answerJSON(w, http.StatusCreated, wire.Array{ID: "a-1", Command: in.Job.Command, Size: len(in.Each[0].Values), AtOnce: in.AtOnce, MaxFails: in.MaxFails})
		})
		c, _ := n.client(t, Options{})
		o := SubmitOptions{Selector: AnyGPU, Command: []string{"echo", "{x}"}}
		a, err := c.SubmitArray(t.Context(), o, ArrayOptions{Each: []wire.Axis{{Name: "x", Values: []string{"1", "2", "3"}}}, AtOnce: 2, MaxFails: 1})
		if err != nil || a.Size != 3 || a.AtOnce != 2 || a.MaxFails != 1 || !slices.Equal(a.Command, o.Command) {
			t.Fatalf("array %+v, error %v", a, err)
		}
		if first, second := <-ids, <-ids; first == "" || first != second {
			t.Errorf("request IDs %q and %q", first, second)
		}
		_, err = c.SubmitArray(t.Context(), o, ArrayOptions{Each: []wire.Axis{{Name: "x", Values: []string{"\xff"}}}})
		wantCode(t, err, http.StatusBadRequest, wire.CodeBadRequest)
	})
}

func TestWaitArrayReportsProgressUntilTheLastMemberHasEnded(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			ended, _ := strconv.Atoi(r.URL.Query().Get("index"))
			w.Header().Set(wire.HeaderIndex, strconv.Itoa(ended+1))
			answerJSON(w, http.StatusOK, wire.Array{ID: "a-1", Size: 2, Running: 2 - ended, Failed: ended})
		})
		c, _ := n.client(t, Options{})
		var failed []int
		a, err := c.WaitArray(t.Context(), "a-1", func(a *wire.Array) { failed = append(failed, a.Failed) })
		if err != nil || !a.Ended() || !slices.Equal(failed, []int{0, 1, 2}) {
			t.Fatalf("array %+v, progress %v, error %v", a, failed, err)
		}
	})
}

func TestArrayMembersJoinsShortPages(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			q := r.URL.Query()
			if q.Get("last_line") != "true" || q.Get("result") != "failed" {
				t.Errorf("query %v", q)
			}
			next, _ := model.ParseJobID(q.Get("cursor"))
			limit, err := strconv.Atoi(q.Get("limit"))
			if err != nil {
				limit = 2
			}
			var page wire.ArrayMembers
			for next = max(next, 1); next <= 5 && len(page.Members) < min(limit, 2); next++ {
				page.Members = append(page.Members, wire.ArrayMember{JobID: model.JobID(next)})
			}
			if next <= 5 {
				page.NextCursor = model.JobID(next)
			}
			answerJSON(w, http.StatusOK, page)
		})
		c, _ := n.client(t, Options{})
		for _, want := range []struct {
			limit, rows int
			cursor      string
		}{{0, 5, ""}, {3, 3, "j-4"}, {9, 5, ""}} {
			got, err := c.ArrayMembers(t.Context(), "a-1", MembersOptions{Result: wire.ArrayFailed, LastLines: true, Limit: want.limit})
			if err != nil || len(got.Members) != want.rows || got.NextCursor != want.cursor {
				t.Errorf("limit %d: %+v, error %v", want.limit, got, err)
			}
		}
	})
}
