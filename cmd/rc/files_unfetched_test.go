package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"rcd/client"
	"rcd/wire"
)

func TestOnlyACompleteListOffersToDeleteAnotherUsersResults(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		reply(w, http.StatusOK, wire.Whoami{Role: "admin", Name: "dana"})
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for state, offered := range map[string]bool{wire.InventoryComplete: true, wire.InventoryHostAway: false, wire.InventoryPartial: false} {
		var said strings.Builder
		var v filesCmd
		v.User = "ann"
		v.summarizeUnfetched(&app{ctx: t.Context(), stderr: &said}, c, &wire.UnfetchedList{
			Results: []wire.UnfetchedResults{{JobID: "j-1", User: "ann", Host: "a", Path: "/files/j-1"}},
			Hosts:   []wire.UnfetchedHost{{Host: "a", State: wire.InventoryComplete}, {Host: "b", State: state}},
		})
		if got := said.String(); !strings.Contains(got, "sudo tar") || strings.Contains(got, "--delete") != offered {
			t.Errorf("with a host that is %s, want tar, and a deletion: %t\n%s", state, offered, got)
		}
	}
}
