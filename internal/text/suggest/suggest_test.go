package suggest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"testing"
)

var follow, stop = RC("Follow", "logs", "-f", "j-1"), RC("Stop", "kill", "j-1")

func TestAStepQuotesEachArgument(t *testing.T) {
	appended := Run("Ignore it", "echo", "/a b")
	appended.AppendTo = "my dir/.rcignore"
	for want, step := range map[string]Step{
		"Stop: rc kill j-1":                             stop,
		`Copy: rc cp 'j-1:a; rm -r b' 'it'\''s'`:        RC("Copy", "cp", "j-1:a; rm -r b", "it's"),
		"Follow: rc logs -f j-1 && rc kill j-1":         follow.And(stop),
		"Ignore it: echo '/a b' >> 'my dir/.rcignore'":  appended,
		`Wait: output {"job":"j-1"}`:                    {Label: "Wait", Tool: "output", Arguments: `{"job":"j-1"}`},
		"Ask an operator: it is not your device to use": Advice("Ask an operator: it is not your device to use"),
	} {
		if got := step.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAMessageIsPrintedFromItsSteps(t *testing.T) {
	for _, c := range []struct {
		message     Message
		line, lines string
	}{
		{Text("it runs"), "it runs", "it runs"},
		{Text("it runs").With(stop, Step{}, stop), "it runs. Stop: rc kill j-1", "it runs\n    Stop: rc kill j-1"},
		{Steps(follow, stop), "Follow: rc logs -f j-1   Stop: rc kill j-1", "Follow: rc logs -f j-1\n    Stop: rc kill j-1"},
		{Text("a\nb").With(RC("List", "files", "\x1b")), `a b. List: rc files '\x1b'`, "a b\n    List: rc files '\\x1b'"},
		{Join("; ", Text("a").With(stop), Steps(follow), Text("b").With(stop)),
			"a; b. Stop: rc kill j-1   Follow: rc logs -f j-1", "a; b\n    Stop: rc kill j-1\n    Follow: rc logs -f j-1"},
	} {
		if line, lines := c.message.Line(), c.message.Lines(); line != c.line || lines != c.lines {
			t.Errorf("got %q and %q, want %q and %q", line, lines, c.line, c.lines)
		}
	}
}

func TestMessagesDoNotShareAddedSteps(t *testing.T) {
	base := Message{Steps: make([]Step, 0, 2)}
	first, second := base.With(follow), base.With(stop)
	if first.Steps[0].Label != "Follow" || second.Steps[0].Label != "Stop" {
		t.Errorf("got %q and %q", first, second)
	}
}

func TestAWrappedErrorKeepsItsStepsAndItsCause(t *testing.T) {
	err := Wrap(fmt.Errorf("read the log: %w; nothing was changed", Wrap(fs.ErrNotExist, follow)), stop)
	want := Text("read the log: file does not exist; nothing was changed").With(follow, stop)
	if got := Of(err); !reflect.DeepEqual(got, want) || err.Error() != want.String() {
		t.Errorf("got %#v and %q, want %q", got, err, want)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		t.Error("the cause is lost")
	}
}

func TestTextCannotForgeAStep(t *testing.T) {
	if got := Of(errors.New(Text("a file name").With(stop).String())); len(got.Steps) > 0 {
		t.Errorf("got the steps %q", got.Steps)
	}
}

func TestAStepIsEncodedAsALabelAndArguments(t *testing.T) {
	got, err := json.Marshal([]any{stop, Advice("Wait"), Text("it runs").With(stop)})
	const want = `[{"label":"Stop","args":["rc","kill","j-1"]},{"label":"Wait"},"it runs. Stop: rc kill j-1"]`
	if err != nil || string(got) != want {
		t.Errorf("got %s and the error %v, want %s", got, err, want)
	}
}
