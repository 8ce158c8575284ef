package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// scope contains the values of --context and --as on the command line, or "". The commands that rc
// suggests repeat them. Otherwise the same ID is a job of another cluster, or the command is refused.
type scope struct{ context, as string }

// scope returns the scope of the command line. It omits a context that could not be loaded.
func (a *app) scope() (s scope) {
	if a.line == nil {
		return s
	}
	for _, step := range a.line.Path {
		switch f := step.Flag; {
		case f == nil:
		case f.Name == "context" && a.conf.Err == nil:
			s.context = a.line.Value(step).String()
		case f.Name == "as":
			s.as = a.line.Value(step).String()
		}
	}
	return s
}

// message returns m with the flags in its steps, and in the commands that its text mentions.
func (s scope) message(m suggest.Message) suggest.Message {
	if s == (scope{}) {
		return m
	}
	return suggest.Message{Text: s.prose(m.Text), Steps: s.steps(m.Steps)}
}

// steps returns a copy of steps with the flags in each rc command.
func (s scope) steps(steps []suggest.Step) (scoped []suggest.Step) {
	for _, step := range steps {
		step.Args, step.Then = s.command(step.Args), slices.Clone(step.Then)
		for i, args := range step.Then {
			step.Then[i] = s.command(args)
		}
		scoped = append(scoped, step)
	}
	return scoped
}

// jobArgument matches an argument that begins with the ID of a job or an array, such as j-1 or j-1:out.
var jobArgument = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[ja]-[0-9]`) })

// command returns the arguments of a command with the flags that it lacks. Only a command about a job
// or an array gets --as. Other programs than rc are unchanged.
func (s scope) command(args []string) []string {
	if s == (scope{}) || len(args) < 2 || args[0] != "rc" {
		return args
	}
	own := args
	if at := slices.Index(args, "--"); at >= 0 {
		own = args[:at]
	}
	lacks := func(flag string) bool {
		return !slices.ContainsFunc(own, func(arg string) bool { return arg == flag || strings.HasPrefix(arg, flag+"=") })
	}
	verb, words := findVerb(args[1:])
	var flags []string
	if s.context != "" && lacks("--context") {
		flags = append(flags, "--context", s.context)
	}
	takesAs := slices.ContainsFunc(verb.Flags, func(f *kong.Flag) bool { return f.Name == "as" })
	if s.as != "" && lacks("--as") && takesAs && slices.ContainsFunc(own, jobArgument().MatchString) {
		flags = append(flags, "--as", s.as)
	}
	if verb.Passthrough { // the words after a Slurm command are its own
		words = 0
	}
	return slices.Concat(args[:1+words], flags, args[1+words:])
}

// allVerbs is the tree of all commands. The parser of the command line may know only its own verb.
var allVerbs = sync.OnceValue(func() *kong.Node {
	parser, err := newParser(&cli{}, "", io.Discard, io.Discard)
	if err != nil {
		panic(err) // invalid struct tags
	}
	return parser.Model.Node
})

// findVerb returns the command with which args begin, and the number of words in its name.
func findVerb(args []string) (verb *kong.Node, words int) {
	verb = allVerbs()
	for _, word := range args {
		at := slices.IndexFunc(verb.Children, func(n *kong.Node) bool { return n.Name == word })
		if at < 0 {
			break
		}
		verb = verb.Children[at]
		words++
	}
	return verb, words
}

// mentionedCommand matches a command about a job or an array within a sentence, up to the start of its ID.
var mentionedCommand = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\brc ([a-z]+)( (?:-[a-z-]+ )*'?)([ja]-[0-9])`)
})

// prose adds the flags to the commands about a job or an array that a sentence mentions.
func (s scope) prose(text string) string {
	return mentionedCommand().ReplaceAllStringFunc(text, func(mention string) string {
		parts := mentionedCommand().FindStringSubmatch(mention)
		verb, between, id := parts[1], parts[2], parts[3]
		args := s.command([]string{"rc", verb, id})
		return textfmt.ShellLine(args[:len(args)-1]) + between + id
	})
}
