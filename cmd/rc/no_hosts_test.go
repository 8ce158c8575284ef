package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/wire"
)

func TestSubmitWithoutHostsNamesHowToAddOne(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/hosts" {
			reply(w, http.StatusOK, []wire.Host{})
			return
		}
		refuse(w, http.StatusBadRequest, failure.CodeNoMatch, "no registered device matches")
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var messages bytes.Buffer
	r := (&app{ctx: t.Context(), stderr: &messages}).runner(c, "")
	r.AnyGPU = true
	err = r.Submit(client.SubmitOptions{Selector: describe.GPULabel, Submitter: "ann", Command: []string{"train"}})
	if !failure.HasCode(err, failure.CodeNoMatch) {
		t.Fatalf("error %v, want %s", err, failure.CodeNoMatch)
	}
	wantTexts(t, messages.String()+err.Error(), []string{"rc token create", "rcd init"}, "no GPU")
}
