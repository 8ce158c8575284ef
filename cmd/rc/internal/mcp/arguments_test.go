package mcp

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// connect returns a session of the SDK's client with a server.
func connect(t *testing.T, server *mcp.Server) *mcp.ClientSession {
	t.Helper()
	near, far := mcp.NewInMemoryTransports()
	served, err := server.Connect(t.Context(), far, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = served.Close() })
	session, err := mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(t.Context(), near, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = session.Close() })
	return session
}

// callText returns the text of a result, with "error: " in front if it is one.
func callText(t *testing.T, session *mcp.ClientSession, tool, arguments string) string {
	t.Helper()
	result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: json.RawMessage(arguments)})
	if err != nil {
		t.Fatal(err)
	}
	text := result.Content[0].(*mcp.TextContent).Text
	if result.IsError {
		return "error: " + text
	}
	return text
}

func TestArgumentsWithOneMeaningAreAcceptedAndOthersNamed(t *testing.T) {
	server := mcp.NewServer(&mcp.Implementation{Name: "rc"}, nil)
	add(server, &Tools{ctx: t.Context()}, "echo", "", reads, func(_ context.Context, in AgainArgs, _ func(string)) (*Answer, error) {
		text, err := json.Marshal(in)
		return &Answer{Message: string(text)}, err
	})
	session := connect(t, server)
	for given, want := range map[string]string{
		`"wait":"20","sync":null`:               `"wait":20`,
		`"wait":20.0,"gpus":null,"colour":null`: `"wait":20`,
		`"wait":"2m","gpus":"","after":""`:      `"wait":120`,
		`"gpus":"0"`:                            `"gpus":0`,
		`"failed":"True"`:                       `"failed":true`,
		`"name":1.10`:                           `"name":"1.10"`,
		`"name":""`:                             `"name":""`,
		`"after":"j-1"`:                         `"after":["j-1"]`,
		`"after":"[\"j-1\", \"j-2\"]"`:          `"after":["j-1","j-2"]`,
		`"env":{"A":1e-3,"B":true,"C":null}`:    `"env":{"A":"1e-3","B":"true"}`,
		`"env":"{\"A\": \"1\"}"`:                `"env":{"A":"1"}`,
		`"wait":"soon"`:                         `error: wait: "soon" is not a whole number`,
		`"gpus":0.5`:                            `error: gpus: 0.5 is not a whole number`,
		`"gpus":"2m"`:                           `error: gpus: "2m" is not a whole number`,
		`"failed":"some"`:                       `error: failed: "some" is not true or false`,
		`"command":["ls"]`:                      `error: command: ["ls"] is not a string`,
		`"env":["A=1"]`:                         `error: env: ["A=1"] is not an object of strings, such as {"SEED":"1"}`,
		`"after":[{}]`:                          `error: after: [{}] is not a list of strings`,
		`"max_runtme":"1h"`:                     `error: unknown argument "max_runtme"; did you mean "max_runtime"?`,
	} {
		if !strings.HasPrefix(want, "error: ") {
			want = `{"job":"j-9",` + want + "}"
		}
		if got := callText(t, session, "echo", `{"job":"j-9",`+given+"}"); got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
	if got, want := callText(t, session, "echo", `{"job":null}`), "error: job is missing; add it"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestARelativeDirectoryIsNotSent(t *testing.T) {
	session := connect(t, newServer(&Tools{ctx: t.Context()}, "test"))
	for tool, others := range map[string]string{"run": `"command":"true","max_runtime":"1h","cwd":null`, "again": `"job":"j-1"`} {
		for _, dir := range []string{".", "..", "~/project"} {
			if got := callText(t, session, tool, `{"sync":"`+dir+`",`+others+"}"); !strings.HasPrefix(got, "error: sync: ") || !strings.Contains(got, "absolute path") {
				t.Errorf("%s with %s: %s", tool, dir, got)
			}
		}
	}
}
