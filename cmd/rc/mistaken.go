package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
)

// forService contains the commands for words that people try after rc service.
var forService = map[string]string{
	"logs": "logs", "log": "logs", "why": "why", "forward": "forward", "port-forward": "forward",
	"status": "service show", "describe": "service show", "inspect": "service show", "get": "service show",
	"kill": "service stop", "delete": "service rm", "remove": "service rm", "share": "service change",
}

// otherCommand returns the message for words that the parser has left, if another command accepts them.
func (a *app) otherCommand(rest []string) suggest.Message {
	word := rest[0]
	switch a.verb {
	case "service":
		verb := strings.Fields(forService[word])
		if len(verb) == 0 {
			break
		}
		meant := suggest.RC("Use", slices.Concat(verb, rest[1:])...)
		if len(rest) == 1 {
			meant = suggest.Template("Use", append(verb, "NAME")...)
		}
		return suggest.Textf("unknown command %q", word).With(meant)
	case "status", "ps", "devices", "hosts":
		m := suggest.Textf("unexpected argument %q", word)
		switch {
		case word == "list" || word == "ls":
			return m.With(suggest.RC("Use", a.verb))
		case strings.ContainsAny(word, "=<>"):
			return m.With(suggest.RC("Use", "devices", "--select", word))
		case (a.verb == "devices" || a.verb == "hosts") && !strings.Contains(word, ":"):
			return m.With(suggest.RC("Use", "devices", "--select", "host="+word))
		case a.verb == "ps" && !strings.ContainsAny(word, ":0123456789"): // no ID
			return m.With(suggest.RC("Filter by name", "ps", "--name", word), suggest.RC("Filter by user", "jobs", "--submitter", word))
		}
		return m.With(suggest.RC("Use", "describe", word))
	}
	return suggest.Message{}
}

// detachAdvice is for those who know -d from docker.
const detachAdvice = "-d means --device, and needs an ID such as box:gpu0; to run in the background, use --detach"

// afterShortDevice returns the word after -d, or "" at the end of the flags. found: the command line
// has -d, and the command has --detach.
func (a *app) afterShortDevice() (value string, found bool) {
	at, verb := slices.Index(a.args, "-d"), a.line.Selected()
	if at < 0 || verb == nil || a.isUnknownFlag("-d") {
		return "", false
	}
	if at+1 < len(a.args) {
		value = a.args[at+1]
	}
	return value, slices.ContainsFunc(verb.Flags, func(f *kong.Flag) bool { return f.Name == "detach" })
}

// explainArguments improves the error of a command that has a program in place of a device, or the name
// of a job in place of its ID. The codes stay the same.
func (a *app) explainArguments(err error) error {
	if _, printed := errors.AsType[failure.Exit](err); printed || err == nil {
		return err
	}
	exit := failure.CodeOf(err)
	if exit != failure.ExitNotFound && exit != failure.ExitUsage {
		return err
	}
	advice := a.nameAdvice()
	if value, found := a.afterShortDevice(); found && a.verb == "run" && a.command == nil && !strings.Contains(value, ":") {
		// Keep the original error, because the advice is only a guess at its cause.
		advice = suggest.Of(err).Within("", "; "+detachAdvice)
	}
	if advice.IsZero() {
		return err
	}
	return failure.Refusal(exit, failure.Of(err).Code, advice)
}

// nameTimeout limits the search for a name, which only improves a message.
const nameTimeout = 2 * time.Second

// nameAdvice returns what to type if the first argument is the name of a job instead of its ID.
func (a *app) nameAdvice() (none suggest.Message) {
	arguments := a.line.Selected().Positional
	if len(arguments) == 0 || jobUseOf(a.verb, arguments[0]) == noJob {
		return none
	}
	words := wordsIn(arguments[0])
	if len(words) == 0 {
		return none
	}
	name := *words[0]
	isID := describe.JobID.MatchString(name) || describe.IsArrayID(name)
	if name == "" || isID || strings.Contains(name, ":") || a.verb == "cp" {
		return none
	}
	id := a.newestNamed(name)
	if id == "" {
		return none
	}
	m := suggest.Textf("%q is the name of a job, not an ID", name)
	list := suggest.RC("List them", "jobs", "--name", name)
	if !slices.Contains([]string{"logs", "describe", "why", "files", "fetch", "wait"}, a.verb) {
		return m.With(list) // do not guess which job to modify
	}
	args := slices.Clone(a.args)
	if at := slices.Index(args[1:], name); at >= 0 {
		args[1+at] = id
	}
	return m.With(suggest.RC("Use the newest", args...), list)
}

// newestNamed returns the ID of the newest job or array with a name, preferably of the user. It returns
// "" after an error, and for a service, whose jobs have its name.
func (a *app) newestNamed(name string) string {
	c, err := a.conf.NewClient(client.Options{Stale: a.stale})
	if err != nil {
		return ""
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(a.ctx, nameTimeout)
	defer cancel()
	if _, err := c.Service(ctx, name); err == nil {
		return ""
	}
	owner, _ := a.conf.Owner(ctx, c, a.conf.Submitter)
	for _, submitter := range []string{owner, ""} {
		jobs, _ := c.Jobs(ctx, client.JobsOptions{Name: name, Submitter: submitter, Limit: 1})
		if len(jobs) > 0 && jobs[0].Service == name && a.verb == "forward" { // the service was removed
			return ""
		}
		if len(jobs) > 0 && jobs[0].Name == name {
			return cmp.Or(jobs[0].Array, jobs[0].ID)
		}
	}
	return ""
}
