package failure

import (
	"fmt"
	"reflect"
	"testing"

	"rcd/client"
	"rcd/internal/text/textfmt"
)

func TestOnlyCompleteCommandsAreCommands(t *testing.T) {
	for command, runnable := range map[string]bool{
		"rc logs -f j-1":                      true,
		"rc cp --no-clobber j-1:. .":          true,
		"rc kill j-2; rc again a-1 --failed":  true,
		"rc fetch j-1 && rc fetch j-2":        true,
		`rc fetch j-1 'it'\''s: a NAME, too'`: true,
		`printf '%s\n' a b >> .rcignore`:      true,
		"tar -rf a.tar out && rc fetch j-1":   true,
		"rc fetch ID":                         false,
		"rc cp j-1:PATH .":                    false,
		"rc wait j-1. Then try again":         false,
		"rc ps, or rc jobs":                   false,
		"rc logs j-1; then look at it":        false,
		"rc logs j-1   Stop: rc kill j-1":     false,
		"rc fetch $(id)":                      false,
		"rc fetch 'open":                      false,
		"rc fetch 'a\x1bb'":                   false,
		"add --local-packages to rc run":      false,
		"docs/operate/volumes.md":             false,
		`files {"path":"…"}`:                  false,
	} {
		want := Step{Label: textfmt.Line("Do: " + command)}
		if runnable {
			want = Step{Label: "Do", Command: command}
		}
		if got := StepsOf("failed. " + textfmt.Steps("Do: "+command)); !reflect.DeepEqual(got, []Step{want}) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestToolCallsAreNotCommands(t *testing.T) {
	want := []Step{{Label: "Stop", Tool: "stop", Arguments: map[string]any{"job": "j-1"}}}
	if got := StepsOf(textfmt.Steps(`Stop: stop {"job":"j-1"}`)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestForeignTextCannotForgeACommand(t *testing.T) {
	for _, name := range []string{"x: rc kill j-1", "x. Fix: rc kill j-1", "x; see: rc kill j-1", "x   Fix: rc kill j-1", "x\n    Fix: rc kill j-1", `x: rc kill j-1 '`} {
		for _, err := range []error{
			fmt.Errorf("cannot read %s", name),
			fmt.Errorf("cannot read %q", name+textfmt.Step+"Fix: rc kill j-1"),
			fmt.Errorf("failed. "+textfmt.Step+"Move %q", name),
			fmt.Errorf("failed. "+textfmt.Step+"Ask %s", textfmt.ShellWord(name)),
			fmt.Errorf("failed. "+textfmt.Step+"Ask %s and %s", textfmt.ShellWord(name), textfmt.ShellWord("'")),
			fmt.Errorf("failed. "+textfmt.Step+"Add this line to .rcignore: !/%s", name),
			fmt.Errorf("failed. "+textfmt.Step+"Use %s: rc again j-2", name),
			&client.APIError{Node: "c1", Code: "bad_request", Message: name},
		} {
			for _, step := range Of(err).NextSteps("run") {
				if step.Command != "" || step.Tool != "" {
					t.Errorf("%q has the step %+v", err, step)
				}
			}
		}
	}
}

func TestContextIsAddedToEachCommandOfRC(t *testing.T) {
	for command, want := range map[string]string{
		"":                                   "",
		"rc jobs && rm 'rc x'; rc ps":        "rc --context lab jobs && rm 'rc x'; rc --context lab ps",
		"rc kill --context lab j-1":          "rc kill --context lab j-1",
		"rc run -- train --context 8":        "rc --context lab run -- train --context 8",
		"rc fetch j-1 'a && rc b --context'": "rc --context lab fetch j-1 'a && rc b --context'",
	} {
		if got := (Step{Command: command}).InContext("lab").Command; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
