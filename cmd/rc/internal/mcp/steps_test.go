package mcp

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/auth/mask"
	"rcd/internal/text/suggest"
)

func TestErrorsHaveStepsWithoutSecrets(t *testing.T) {
	for err, want := range map[error]string{
		failure.NotFound("no such job"): `[{"label":"List the devices and your jobs","tool":"status","arguments":{}}]`,
		&client.APIError{Status: 403, Code: "forbidden", Steps: []suggest.Step{suggest.RC("Show your submitter name and role", "whoami")}}: `[{"label":"Show your submitter name and role","command":"rc whoami"}]`,
		&failure.Usage{Text: "no command"}:                                             `null`,
		suggest.Text("failed").With(suggest.RC("Get", "fetch", "hunter2hunter")).Err(): `[{"label":"Get"}]`,
	} {
		server := mcp.NewServer(&mcp.Implementation{Name: "rc"}, nil)
		tools := &Tools{ctx: t.Context(), secrets: secrets{mask: mask.New([]string{"hunter2hunter"})}}
		add(server, tools, "fail", "", reads, func(context.Context, WaitArgs, func(string)) (*Answer, error) { return nil, err })
		result, callErr := connect(t, server).CallTool(t.Context(), &mcp.CallToolParams{Name: "fail"})
		if callErr != nil {
			t.Fatal(callErr)
		}
		var answer Answer
		encoded, _ := json.Marshal(result.StructuredContent)
		if err := json.Unmarshal(encoded, &answer); err != nil {
			t.Fatal(err)
		}
		steps, _ := json.Marshal(answer.Steps)
		if !result.IsError || answer.Message != result.Content[0].(*mcp.TextContent).Text || answer.Code == "" || string(steps) != want {
			t.Errorf("%q: got %s, want an error with the steps %s", err, encoded, want)
		}
	}
}

func TestToolCallsKeepAnyPath(t *testing.T) {
	for _, path := range []string{"a<b>&c", `"\`, "bell\a\x7f", "\u202egnp.exe", "\U000e0041", "wait…"} {
		steps := failure.ForPrograms([]suggest.Step{callStep("Read it", "files", "path", path, "read", true)})
		if got := steps[0]; got.Tool != "files" || got.Arguments["path"] != path || got.Arguments["read"] != true {
			t.Errorf("%q: got %+v", path, got)
		}
	}
	for _, path := range []any{blank, "\xff", []string{"\xff"}} {
		if got := failure.ForPrograms([]suggest.Step{callStep("Read it", "files", "path", path)})[0]; got.Tool != "" {
			t.Errorf("%q: got %+v, want only a label", path, got)
		}
	}
}
