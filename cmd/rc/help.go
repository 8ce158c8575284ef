package main

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"text/template"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/help"
)

type helpCmd struct {
	Topic []string `arg:"" optional:"" help:"Command name, or 'agents' for the AI agent guide."`
}

// topicAgents is the only topic of rc help that is not a command.
const topicAgents = "agents"

func (v *helpCmd) Run(a *app, parsed *kong.Context) error {
	if len(v.Topic) == 1 && v.Topic[0] == topicAgents {
		text, err := guide()
		if err != nil {
			return err
		}
		_, err = fmt.Fprint(a.stdout, text)
		return err
	}
	a.verb = "" // for errors; the general help lists the commands
	if err := kong.Help(help.Full).Apply(parsed.Kong); err != nil {
		return err
	}
	// Prints the help of the command and exits.
	_, err := parsed.Kong.Parse(append(v.Topic, "--help"))
	switch {
	case errors.As(err, new(*fs.PathError)): // of stdout
		return err
	case err != nil:
		return &failure.Usage{Text: fmt.Sprintf("no such command %q", strings.Join(v.Topic, " ")) + commandAdvice("", v.Topic[0], parsed.Model.Node)}
	}
	return nil
}

// guideText is the template of the guide. The list of exit codes is generated.
//
//go:embed guide.md
var guideText string

// guide returns the output of rc help agents.
func guide() (string, error) {
	t, err := template.New("guide").Parse(guideText)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = t.Execute(&out, map[string]string{"Exits": guideExits()})
	return out.String(), err
}

// guideExits returns the table of exit codes without a final line break.
func guideExits() string {
	var b strings.Builder
	b.WriteString("| Exit code | Meaning |\n|---|---|\n")
	for _, e := range failure.ExitCodes {
		fmt.Fprintf(&b, "| %d | %s |\n", e.Code, e.Meaning)
	}
	return strings.TrimRight(b.String(), "\n")
}
