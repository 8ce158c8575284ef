package main

import (
	"os"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// typedJob is the command line of a job as the user typed it. Tracker.Submit refuses tokens too,
// but only after messages that quote the command line, and it cannot suggest a corrected one.
type typedJob struct {
	flags   []string // the words between rc and the command
	command []string // including leading assignments, such as LR=0.5
	each    []string
	// toEntrypoint is true if the command is only the arguments of --entrypoint.
	toEntrypoint bool
}

// typedJob returns the command line as typed. Call it before takeAssignments, which removes leading
// assignments. parsed is as for program.
func (a *app) typedJob(parsed, each []string, container containerFlags) typedJob {
	t := typedJob{flags: a.args[:max(len(a.args)-len(parsed), 0)], command: slices.Concat(parsed, a.command), each: each}
	if len(parsed) > 0 && a.command != nil {
		t.command = slices.Concat(parsed, []string{"--"}, a.command)
	}
	t.toEntrypoint = len(container.withEntrypoint(nil)) > 0
	return t
}

// checkTokens refuses a token in the command or in --each. assigned is the number of assignments
// before the program, env has the job's variables, and secrets is the result of job.TakeSecrets.
func (t typedJob) checkTokens(assigned int, env map[string]string, secrets *model.JobSpec) error {
	tokens, program := job.FindTokens(os.Environ(), env), t.command[assigned:]
	found := tokens.In(program...)
	if err := tokens.Check("--each", t.each...); err != nil || found == nil {
		return err
	}
	script := found.Script(program, env)
	if onlyArguments := t.toEntrypoint || strings.HasPrefix(program[0], "-"); onlyArguments || script == "" {
		return found.CheckCommand(program)
	}
	words := slices.Concat([]string{"rc"}, t.flags)
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(found.Names(), found.Holders(env)))))
	if names = slices.DeleteFunc(names, secrets.IsSecret); len(names) > 0 {
		words = append(words, "--secret", strings.Join(names, ","))
	}
	words = slices.Concat(words, []string{"--"}, t.command[:assigned], []string{"sh", "-c", script})
	line := tokens.Line(words)
	if line == "" || secrets.CheckNoSecretIn("the suggestion", line) != nil {
		return found.CheckCommand(program)
	}
	message, label := suggest.Text(found.Revealed("the command")), "Pass it as a secret"
	if export := found.Exports(); export != nil {
		message = message.With(suggest.Step{Label: "Export the URL, with its password in place of PASSWORD", Args: export, Incomplete: true})
		label = "Then pass it as a secret"
	}
	step := suggest.Run(label, words...)
	if tokens.In(words...) != nil { // the shell must expand the variables that replace them
		step = suggest.Advice(step.Label + ": " + line)
	}
	return failure.Misuse(message.With(step))
}
