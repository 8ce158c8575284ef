package mcp

import (
	"context"
	"strings"
	"testing"

	"rcd/internal/text/textfmt"
)

// The tool files makes a text printable before Call sees it.
func TestASecretWithControlCharactersIsMaskedInAPrintableText(t *testing.T) {
	const key = "first half\r\nsecond half\r"
	t.Setenv("SSH_KEY", key)
	tools, _ := arrayTools(t)
	tools.PassSecrets([]string{"SSH_KEY"})
	read := func(_ context.Context, text string, _ func(string)) (*Answer, error) {
		return &Answer{Output: textfmt.Lines(text)}, nil
	}
	for _, text := range []string{"key=" + key, "key=" + key + "\nmore"} {
		a, err := Call(t.Context(), tools, read, text, nil)
		if err != nil || !strings.HasPrefix(a.Output, "key=****") || strings.Contains(a.Output, "half") {
			t.Errorf("%q has become %+v, %v", text, a, err)
		}
	}
}

func TestToolsRefuseATokenThatOtherUsersCouldRead(t *testing.T) {
	const token = "hf_s3cret4f1c9a7e5b2d"
	t.Setenv("HF_TOKEN", token)
	tools, _ := arrayTools(t)
	check := func(want string) func(*Answer, error) {
		return func(_ *Answer, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token) {
				t.Errorf("got %v, want %q and no token", err, want)
			}
		}
	}
	ctx, quiet := t.Context(), func(string) {}
	check("rc mcp --secret HF_TOKEN")(Call(ctx, tools, tools.Run, RunArgs{Command: "train " + token, MaxRuntime: "1h"}, quiet))
	check("rc mcp --secret HF_TOKEN")(Call(ctx, tools, tools.Again, AgainArgs{Job: "j-1", Command: "train " + token}, quiet))
	check("SECRET_URL in env")(Call(ctx, tools, tools.Run, RunArgs{Command: "tune mysql://ann:pw@db", MaxRuntime: "1h"}, quiet))
	check("the name contains")(Call(ctx, tools, tools.Run, RunArgs{Command: "train", Name: token, MaxRuntime: "1h"}, quiet))
	check("each contains")(Call(ctx, tools, tools.Run, RunArgs{Command: "train {key}", ArrayArgs: ArrayArgs{Each: []string{"key=a," + token}}, MaxRuntime: "1h"}, quiet))
	check("the reason contains")(Call(ctx, tools, tools.Hold, HoldArgs{TTL: "1h", Reason: token}, quiet))
}
