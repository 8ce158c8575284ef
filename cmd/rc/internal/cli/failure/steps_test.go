package failure

import (
	"fmt"
	"reflect"
	"testing"

	"rcd/client"
	"rcd/internal/text/suggest"
)

func TestProgramsGetOnlyCommandsThatRunUnchanged(t *testing.T) {
	stop := suggest.RC("Stop", "kill", "j-1")
	got := ForPrograms([]suggest.Step{
		stop,
		stop.Labeled("End it now"),
		suggest.RC("Fetch", "fetch", "j-1", "it's: a NAME, too"),
		suggest.Template("Copy", "cp", "j-1:PATH", "."),
		suggest.RC("List", "files", "a\x1bb"),
		suggest.Advice("Ask an operator: rc drain box"),
		{Label: "Wait", Tool: "output", Arguments: `{"job":"j-1"}`},
		{Label: "Read", Tool: "files", Arguments: `{"path":"…"}`, Incomplete: true},
	})
	want := []Step{
		{Label: "Stop", Command: "rc kill j-1"},
		{Label: "Fetch", Command: `rc fetch j-1 'it'\''s: a NAME, too'`},
		{Label: "Copy: rc cp j-1:PATH ."},
		{Label: `List: rc files 'a\x1bb'`},
		{Label: "Ask an operator: rc drain box"},
		{Label: "Wait", Tool: "output", Arguments: map[string]any{"job": "j-1"}},
		{Label: `Read: files {"path":"…"}`},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestForeignTextCannotForgeACommand(t *testing.T) {
	for _, name := range []string{"x: rc kill j-1", "x. Fix: rc kill j-1", "x   Fix: rc kill j-1", "x\n    Fix: rc kill j-1"} {
		for _, err := range []error{
			fmt.Errorf("cannot read %s", name),
			NotFound("failed", suggest.Advice("Move "+name)),
			&client.APIError{Node: "c1", Code: "bad_request", Message: name},
		} {
			for _, step := range ForPrograms(Of(err).NextSteps()) {
				if step.Command != "" || step.Tool != "" {
					t.Errorf("%q has the step %+v", err, step)
				}
			}
		}
	}
}

func TestEachKindOfErrorHasItsSteps(t *testing.T) {
	again := suggest.RC("Run it as a new job", "again", "j-1")
	ended := suggest.Text("job j-1 has ended").With(again)
	for _, c := range []struct {
		err           error
		text, command string
	}{
		{fmt.Errorf("requeue: %w", ended.Err()), "requeue: job j-1 has ended", "rc again j-1"},
		{Refusal(ExitFailed, "not_running", ended), "job j-1 has ended", "rc again j-1"},
		{suggest.Wrap(NotFound("job j-1 has ended"), again), "job j-1 has ended", "rc again j-1"},
		{Misuse(ended), "job j-1 has ended", "rc again j-1"},
		{&Usage{Text: "name a job", Verb: "kill"}, "name a job", "rc kill --help"},
		{Forbidden("job j-1 belongs to bob"), "job j-1 belongs to bob", "rc whoami"},
	} {
		r := Of(c.err)
		if steps := ForPrograms(r.NextSteps()); r.Message.Text != c.text || len(steps) == 0 || steps[0].Command != c.command {
			t.Errorf("%q has the text %q and the steps %+v, want %q and %q", c.err, r.Message.Text, steps, c.text, c.command)
		}
	}
}
