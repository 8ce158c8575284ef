package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	goparser "go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// checkSteps returns an error if rc would reject the command of a step.
func checkSteps(steps []failure.Step) error {
	for _, step := range steps {
		for _, command := range regexp.MustCompile(` && |; `).Split(step.Command, -1) {
			words := shellWords(command)
			if len(words) == 0 || words[0] != "rc" {
				continue
			}
			if err := checkArguments(words[1:]); err != nil {
				return fmt.Errorf("the step %q is invalid: %w", step.Command, err)
			}
		}
	}
	return nil
}

func checkArguments(args []string) error {
	parser, err := newParser(&cli{}, args[0], io.Discard, io.Discard)
	if err != nil {
		return err
	}
	args, _ = splitCommand(args)
	if !slices.Contains(args, "--help") {
		_, err = parser.Parse(args)
		return err
	}
	line, err := kong.Trace(parser, args) // Parse would exit
	if err != nil {
		return err
	}
	return line.Error
}

// checkPrintedSteps is checkSteps for the status objects in the output of rc.
func checkPrintedSteps(output string) error {
	for line := range strings.Lines(output) {
		var printed struct{ Steps []failure.Step }
		if json.Unmarshal([]byte(line), &printed) != nil {
			continue
		}
		if err := checkSteps(printed.Steps); err != nil {
			return err
		}
	}
	return nil
}

func TestCommonErrorsHaveValidSteps(t *testing.T) {
	check := func(err error) {
		t.Helper()
		steps := (&app{}).encodable(failure.Of(err)).Steps
		if len(steps) == 0 || slices.ContainsFunc(steps, func(s failure.Step) bool { return s.Command == "" }) {
			t.Errorf("%v: got the steps %+v, want commands", err, steps)
		}
		if err := checkSteps(steps); err != nil {
			t.Error(err)
		}
	}
	for _, code := range []string{wire.CodeOverloaded, wire.CodeNoLeader, wire.CodeNotReady, wire.CodeNotInCluster, wire.CodeHalted} {
		check(&client.OutageError{Failures: []client.Failure{{Err: &client.APIError{Status: 503, Code: code}}}})
	}
	check(&client.OutageError{Unknown: true})
	check(failure.Forbidden("the job is not yours"))
	for verb := range verbs(t) {
		check(&failure.Usage{Verb: verb})
	}
}

// No test provokes every message of rc and the controllers, so this one finds their steps in the source.
func TestStepsInTheSourceParse(t *testing.T) {
	found := 0
	for _, dir := range []string{"client", "cmd/rc", "controller", "fsm", "internal/text/steps"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			for _, args := range stepsInSource(t, path) {
				found++
				if err := checkArguments(args); err != nil {
					t.Errorf("%s: rc %q is invalid: %v", path, args, err)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found == 0 {
		t.Error("found no steps")
	}
}

// stepsInSource returns the arguments of each call of suggest.RC that lists them and names its verb.
// It replaces an expression by 1, which rc accepts as a name, a number or an ID.
func stepsInSource(t *testing.T, path string) (all [][]string) {
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(source, []byte("suggest.RC(")) {
		return nil
	}
	file, err := goparser.ParseFile(token.NewFileSet(), path, source, goparser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		call, ok := node.(*ast.CallExpr)
		if !ok || types.ExprString(call.Fun) != "suggest.RC" || call.Ellipsis.IsValid() {
			continue
		}
		if _, namesVerb := call.Args[1].(*ast.BasicLit); !namesVerb {
			continue
		}
		var args []string
		for _, arg := range call.Args[1:] {
			value := "1"
			if literal, ok := arg.(*ast.BasicLit); ok {
				value, _ = strconv.Unquote(literal.Value) // it is a string, because the file compiles
			}
			args = append(args, value)
		}
		all = append(all, args)
	}
	return all
}

func TestStepsRepeatTheScopeOfTheCommandLine(t *testing.T) {
	s := scope{context: "my lab", as: "bob"}
	rc := func(args ...string) suggest.Step { return suggest.RC("Do", args...) }
	for want, step := range map[string]suggest.Step{
		"rc kill --context 'my lab' --as bob j-1":                  rc("kill", "j-1"),
		"rc cp --context 'my lab' --as bob --no-clobber a-1:out .": rc("cp", "--no-clobber", "a-1:out", "."),
		"rc describe --context 'my lab' j-1":                       rc("describe", "j-1"),
		"rc kill --context 'my lab' --mine":                        rc("kill", "--mine"),
		"rc service show --context 'my lab' chat":                  rc("service", "show", "chat"),
		"rc kill --context=home --as ann j-1":                      rc("kill", "--context=home", "--as", "ann", "j-1"),
		"rc --context home jobs":                                   rc("--context", "home", "jobs"),
		"rc run --context 'my lab' -- tool --context 8 j-1":        rc("run", "--", "tool", "--context", "8", "j-1"),
		"rc --context 'my lab' sbatch job.sh":                      rc("sbatch", "job.sh"),
		"rm rc && rc volume sync --context 'my lab' 'rc kill j-1'": suggest.Run("Do", "rm", "rc").And(rc("volume", "sync", "rc kill j-1")),
	} {
		before := step.String()
		got := s.steps([]suggest.Step{step})
		if got[0].Command() != want || step.String() != before {
			t.Errorf("%s: got %s, want %s, and the original is now %s", before, got[0].Command(), want, step)
		}
		if err := checkSteps(failure.ForPrograms(got)); err != nil {
			t.Error(err)
		}
	}
	const want = "first run rc again --context 'my lab' --as bob --failed a-1, or see rc jobs"
	if got := s.prose("first run rc again --failed a-1, or see rc jobs"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheWrappedLinesOfAPackageWarningStayText(t *testing.T) {
	warning := suggest.Message{Text: "some packages are missing",
		Steps: suggest.AdviceList("a was installed", "from a URL", "b was installed", "from a URL")}
	if got := (scope{context: "lab"}).message(warning); got.String() != warning.String() {
		t.Errorf("with --context, got %q, want %q", got, warning)
	}
	a := &app{outcome: &outcome{}}
	a.cluster(nil).Events(job.PackageNote{Event: job.Warning(warning)})
	if o := a.outcome; len(o.steps) > 0 || len(o.warnings) != 1 || o.warnings[0].String() != warning.String() {
		t.Errorf("got the steps %q and the warnings %q, want only the warning %q", o.steps, o.warnings, warning)
	}
}
