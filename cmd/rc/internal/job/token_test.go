package job

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

func TestASuggestedCommandPassesTheSameArguments(t *testing.T) {
	const short, long = "s3cret4f1c9a7e5b2d", "s3cret4f1c9a7e5b2d$*'9x"
	environ := []string{"PATH=/usr/bin:/bin", "RC_TOKEN=" + short, "SHORT_KEY=" + short, "LONG_KEY=" + long}
	output := func(command ...string) string {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Env = environ
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%q: %v: %s", command, err, out)
		}
		return string(out)
	}
	tokens := FindTokens(environ, nil)
	for _, command := range [][]string{
		{"printf", "[%s]", short, "--key=" + short + "x", "", "it's $HOME *", "Bearer " + long + short},
		{"sh", "-c", "echo a" + short + "b | cat"},
		{"sh", "-c", "echo '" + short + "' \"" + short + "\""},
	} {
		line := tokens.Line([]string{"sh", "-c", tokens.In(command...).Script(command, nil)})
		if got, want := output("sh", "-c", line), output(command...); got != want || strings.Contains(line, "s3cret") {
			t.Errorf("%s printed %q, want %q and no token in the line", line, got, want)
		}
	}
}

func TestATokenIsFoundAfterTheShellHasSplitIt(t *testing.T) {
	const key = "BEGIN KEY\nb3BlbnNzaC1rZXktdjEAAAAABG5vbmU\n"
	command := strings.Fields("echo " + key)
	found := FindTokens([]string{"SSH_KEY=" + key}, nil).In(command...)
	if script := found.Script(command, nil); !slices.Equal(found.Names(), []string{"SSH_KEY"}) || script != "" {
		t.Errorf("found %q with the script %q, want SSH_KEY and no script", found.Names(), script)
	}
}
