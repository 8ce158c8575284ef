package slurm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
)

// treatment is what a command does with an option of Slurm.
type treatment uint8

const (
	translated treatment = iota
	ignored              // and named on stderr
	refused
)

// rule is an option and its treatment. --help and the manual are generated from it.
type rule struct {
	option
	value     string // the placeholder of its value, such as TIME
	treatment treatment
	// text is what a translated option does, or what to use instead of a refused one. It is in lower case, without
	// a period. Commands and options in it are between backticks, which only the manual shows.
	text string
}

// subset is what rc supports of one command.
type subset struct {
	name    string
	usage   []string // the forms of the command line, after the name
	summary string   // one sentence
	rules   []rule   // all options that Slurm has
	notes   []string // paragraphs after the options, with backticks as in rule.text
}

// options returns the syntax of all options, for getopt.
func (s subset) options() []option {
	known := make([]option, len(s.rules))
	for i, r := range s.rules {
		known[i] = r.option
	}
	return known
}

// rule returns the rule of an option that getopt has returned.
func (s subset) rule(long string) rule {
	return s.rules[slices.IndexFunc(s.rules, func(r rule) bool { return r.long == long })]
}

// parse returns the options and the other words of a command, as getopt does. After --help or --version, its
// error is the exit code 0.
func (c *Call) parse(s subset, stopAtWord bool) (options []given, words []string, err error) {
	if options, words, err = getopt(s.options(), c.Args, stopAtWord); err != nil {
		return nil, nil, err
	}
	var done error = failure.Exit(failure.ExitOK)
	for _, o := range options {
		switch o.long {
		case "help", "usage":
			return nil, nil, cmp.Or(c.printHelp(s), done)
		case "version":
			return nil, nil, cmp.Or(c.printVersion(), done)
		}
	}
	return options, words, nil
}

// treat returns the translated options and the names of the ignored ones, or the first refusal.
func (s subset) treat(all []given) (options []given, unused []string, err error) {
	for _, o := range all {
		switch r := s.rule(o.long); {
		case r.treatment == refused:
			return nil, nil, r.refusal()
		case r.treatment == translated:
			options = append(options, o)
		case !slices.Contains(unused, "--"+o.long):
			unused = append(unused, "--"+o.long)
		}
	}
	return options, unused, nil
}

// readQuery returns the translated options, also those in variables, and the other words of squeue, sacct, scancel or
// scontrol.
func (c *Call) readQuery(s subset) (options []given, words []string, err error) {
	all, words, err := c.parse(s, false)
	if err != nil {
		return nil, nil, err
	}
	options, unused, err := s.treat(all)
	if err != nil {
		return nil, nil, err
	}
	defaults, unusedVariables, err := c.readQueryVariables(s, options)
	c.reportIgnored(append(unused, unusedVariables...))
	return append(defaults, options...), words, err
}

func (c *Call) reportIgnored(names []string) {
	if len(names) > 0 {
		c.logf("ignored: %s", strings.Join(names, ", "))
	}
}

func (c *Call) printHelp(s subset) error {
	_, err := fmt.Fprint(c.Stdout, s.help())
	return err
}

// refusal returns the error of a refused option.
func (r rule) refusal() error {
	return fmt.Errorf("--%s is not supported; %s", r.long, withoutTicks(r.text))
}

// spelling returns the forms of the option, such as "-t, --time=TIME".
func (r rule) spelling() string {
	text := "--" + r.long
	if r.short != 0 {
		text = fmt.Sprintf("-%c, %s", r.short, text)
	}
	switch {
	case r.value == "":
		return text
	case r.argument == mayHaveValue:
		return text + "[=" + r.value + "]"
	}
	return text + "=" + r.value
}

// with returns the rules that have a treatment.
func (s subset) with(t treatment) []rule {
	return slices.DeleteFunc(slices.Clone(s.rules), func(r rule) bool { return r.treatment != t })
}

// help returns the text of --help.
func (s subset) help() string {
	const textColumn = 28
	var b strings.Builder
	for i, form := range s.usage {
		start := "Usage: "
		if i > 0 {
			start = "       "
		}
		b.WriteString(wrapHelp(start, s.name+" "+form))
	}
	b.WriteString("\n" + wrapHelp("", s.summary) + "\nOptions:\n")
	for _, r := range s.with(translated) {
		start := "  " + r.spelling()
		if len(start)+2 > textColumn {
			b.WriteString(start + "\n")
			start = ""
		}
		b.WriteString(wrapHelp(fmt.Sprintf("%-*s", textColumn, start), r.text))
	}
	var names []string
	for _, r := range s.with(ignored) {
		names = append(names, "--"+r.long)
	}
	if names != nil {
		b.WriteString("\n" + wrapHelp("Ignored: ", strings.Join(names, " ")))
	}
	if len(s.with(refused)) > 0 {
		b.WriteString("\nOther Slurm options are rejected with a suggested alternative.\n")
	}
	for _, note := range s.notes {
		b.WriteString("\n" + wrapHelp("", note))
	}
	return b.String()
}

// wrapHelp returns text after start in lines of 80 columns, which are indented as far as start.
func wrapHelp(start, text string) string {
	const columns = 80
	done, line := "", start
	for i, word := range strings.Fields(withoutTicks(text)) {
		switch {
		case i == 0:
			line += word
		case len(line)+1+len(word) > columns:
			done, line = done+line+"\n", strings.Repeat(" ", len(start))+word
		default:
			line += " " + word
		}
	}
	return done + line + "\n"
}

func withoutTicks(text string) string { return strings.ReplaceAll(text, "`", "") }

// printVersion prints the text of --version. Programs read the second word, so that is the version of Slurm whose
// behaviour the commands follow.
func (c *Call) printVersion() error {
	_, err := fmt.Fprintln(c.Stdout, "slurm 22.05.0 (a subset, offered by rc; see rc version)")
	return err
}
