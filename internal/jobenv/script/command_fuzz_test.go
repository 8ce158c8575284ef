package script

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// FuzzCalls checks that any line has a bounded number of calls, and that a program is found with
// its quoted argument after prefixes, a cd and a nested shell.
func FuzzCalls(f *testing.F) {
	f.Add("pip", "cd a && A=1 timeout 5m bash -euo pipefail x.sh 'b c' | tee \"d;\"")
	f.Add("python3.12", `sh -c 'sh -c "(cd /; . env)"' "`)
	f.Add("ssh", "")
	f.Add("dd", "it's\n")
	name := regexp.MustCompile(`^[a-z][\w.-]*$`)
	quote := func(word string) string { return "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'" }
	f.Fuzz(func(t *testing.T, program, text string) {
		calls := Calls([]string{"sh", "-c", text})
		if len(calls) > len(text) || slices.ContainsFunc(calls, func(c Call) bool { return c.File == "" && !c.ByShell }) {
			t.Fatalf("%q has the calls %+v", text, calls)
		}
		if !name.MatchString(program) || IsShell(program) || slices.Contains(prefixes, program) {
			return
		}
		line := "cd sub; A=1 timeout -k 5 1.5h " + program + " " + quote(text)
		for _, line := range []string{line, "bash -ec " + quote(line)} {
			calls := Calls([]string{"sh", "-c", line})
			if len(calls) != 2 || calls[1].File != program || calls[1].Dir != "sub" || !slices.Equal(calls[1].Args, []string{text}) {
				t.Fatalf("%q has the calls %+v, want cd and %s", line, calls, program)
			}
		}
	})
}
