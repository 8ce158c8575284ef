package main

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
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
	parser, err := newParser(&cli{}, "", io.Discard, io.Discard)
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
	check := func(verb string, err error) {
		t.Helper()
		steps := (&app{verb: verb}).encodable(failure.Of(err)).Steps
		if len(steps) == 0 || slices.ContainsFunc(steps, func(s failure.Step) bool { return s.Command == "" }) {
			t.Errorf("rc %s, %v: got the steps %+v, want commands", verb, err, steps)
		}
		if err := checkSteps(steps); err != nil {
			t.Error(err)
		}
	}
	for _, code := range strings.Fields(`unknown_device device_not_found runtime_above_ceiling bad_selector no_matching_device
		no_device_available device_busy queue_full hold_ended hold_waiting hold_full host_silent unknown_setting above_max
		host_of_group feature_not_supported bundle_unsupported not_changeable unauthorized forbidden not_job_owner disk_full`) {
		check("run", &client.APIError{Node: "c1", Code: code})
	}
	for _, code := range []string{wire.CodeOverloaded, wire.CodeNoLeader, wire.CodeNotReady, wire.CodeNotInCluster, wire.CodeHalted} {
		check("run", &client.OutageError{Failures: []client.Failure{{Err: &client.APIError{Status: 503, Code: code}}}})
	}
	check("run", &client.OutageError{Unknown: true})
	check("run", failure.Busy("no GPU is free"))
	for verb := range verbs(t) {
		check(verb, &failure.Usage{Verb: verb})
		if verb != "cp" {
			check(verb, failure.NotFound("no such thing"))
		}
	}
}
