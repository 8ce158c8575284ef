package mcp

import (
	"context"
	"encoding/json"
	"errors"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/auth/mask"
	"rcd/internal/text/textfmt"
)

func TestErrorsHaveStepsWithoutSecrets(t *testing.T) {
	for err, want := range map[error]string{
		failure.NotFound("no such job"):                                       `[{"label":"List the devices and your jobs","tool":"status","arguments":{}}]`,
		&client.APIError{Status: 403, Code: "forbidden"}:                      `[{"label":"Show your submitter name and role","command":"rc whoami"}]`,
		&failure.Usage{Text: "no command"}:                                    `null`,
		errors.New("failed. " + textfmt.Step + "Get: rc fetch hunter2hunter"): `[{"label":"Get"}]`,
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
