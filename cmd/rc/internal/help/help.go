package help

import (
	"cmp"
	"embed"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/term"
)

//go:embed texts briefs
var files embed.FS

// Width is the maximum length of a line, in characters.
const Width = 80

// Options returns the options of a parser that give each command its text, and make --help print Brief.
func Options() []kong.Option {
	return []kong.Option{kong.Help(Brief), kong.PostBuild(func(k *kong.Kong) error {
		k.Model.Help = file("texts", k.Model.Node)
		describe(k.Model.Children)
		return nil
	})}
}

func describe(commands []*kong.Node) {
	for _, command := range commands {
		command.Detail = file("texts", command)
		describe(command.Children)
	}
}

// file returns the text of a command in a directory, or "" if it has none.
func file(dir string, command *kong.Node) string {
	text, _ := files.ReadFile(dir + "/" + strings.ReplaceAll(cmp.Or(command.Path(), "rc"), " ", "-") + ".txt")
	return strings.TrimSpace(strings.ReplaceAll(string(text), "\r\n", "\n"))
}

// explained matches the line of a flag in a brief.
var explained = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([a-z-]+)`) })

// Brief prints the short help for --help. A subcommand without a brief falls back to Full.
func Brief(options kong.HelpOptions, ctx *kong.Context) error {
	command := cmp.Or(ctx.Selected(), ctx.Model.Node)
	if command.Parent == nil {
		return overview(ctx.Stdout, command)
	}
	brief := file("briefs", command)
	if brief == "" {
		return Full(options, ctx)
	}
	p := newPage(ctx.Stdout, command, command.Help)
	brief, manual, _ := strings.Cut(brief, "\n\nManual: ")
	p.block(brief)
	common := map[string]bool{"help": true}
	for _, m := range explained().FindAllStringSubmatch(brief, -1) {
		common[m[1]] = true
	}
	var rows [][2]string
	for _, g := range grouped(slices.DeleteFunc(flagsOf(command), func(f *kong.Flag) bool { return common[f.Name] })) {
		var names []string
		for _, flag := range g.flags {
			names = append(names, strings.Replace(flag.String(), ", ", "/", 1))
		}
		rows = append(rows, [2]string{strings.ToLower(g.title), strings.Join(names, " ")})
	}
	p.table("More flags", rows, 0)
	p.prose(fmt.Sprintf(`Run "rc help %s" for all details. Manual: %s`, command.Path(), manual))
	return p.write(ctx.Stdout)
}

// everyday lists the commands that rc --help describes, in the order that a new user needs them.
var everyday = []string{"init", "run", "ps", "jobs", "logs", "fetch", "kill", "again", "why", "ssh", "devices", "status", "login"}

// overview prints rc --help: the everyday commands with their summaries, then all other names by group.
func overview(w io.Writer, root *kong.Node) error {
	summary, text, _ := strings.Cut(root.Help, "\n\n")
	_, examples, _ := strings.Cut(text, "Examples:\n")
	described := make([][2]string, len(everyday))
	var others, flags [][2]string
	for _, command := range root.Children {
		title := groupTitle(command)
		if i := slices.Index(everyday, command.Name); i >= 0 {
			described[i] = [2]string{command.Name, command.Help}
		} else if i := slices.IndexFunc(others, func(row [2]string) bool { return row[0] == title }); i >= 0 {
			others[i][1] += ", " + command.Name
		} else {
			others = append(others, [2]string{title, command.Name})
		}
	}
	for _, flag := range flagsOf(root) {
		flags = append(flags, [2]string{flagName(flag), flag.Help})
	}
	p := newPage(w, root, summary)
	p.examples(examples)
	p.table("Everyday commands", described, 0)
	p.table("More commands", others, 0)
	p.table("Flags", flags, 0)
	p.prose(`Run "rc <command> --help" for details, or "rc help" to describe every command. Coding agents should start with "rc help agents".`)
	return p.write(w)
}

// groupTitle returns the heading under which a command is listed.
func groupTitle(command *kong.Node) string {
	if command.Group == nil {
		return "Commands"
	}
	return command.Group.Title
}

// Full prints all help of a command.
func Full(_ kong.HelpOptions, ctx *kong.Context) error {
	command := cmp.Or(ctx.Selected(), ctx.Model.Node)
	summary, text, _ := strings.Cut(command.Help+"\n\n"+command.Detail, "\n\n")
	text, examples, _ := strings.Cut(text, "Examples:\n")
	p := newPage(ctx.Stdout, command, summary)
	p.examples(examples)
	if command.Parent == nil { // the commands matter more than the configuration
		p.commands(command.Children)
		p.prose(text)
	} else {
		p.prose(text)
		p.commands(command.Children)
	}
	var arguments [][2]string
	for _, arg := range command.Positional {
		arguments = append(arguments, [2]string{arg.Summary(), arg.Help})
	}
	p.table("Arguments", arguments, 0)
	flags := flagsOf(command)
	groups := []group{{"Flags", flags}}
	if file("briefs", command) != "" {
		groups = grouped(flags)
	}
	widest := 0
	for _, flag := range flags {
		widest = max(widest, len(flagName(flag)))
	}
	for _, g := range groups {
		var rows [][2]string
		for _, flag := range g.flags {
			rows = append(rows, [2]string{flagName(flag), flag.Help})
		}
		p.table(g.title, rows, widest)
	}
	if len(command.Children) > 0 {
		p.prose(fmt.Sprintf(`Run "%s <command> --help" for more information on a command.`, command.FullPath()))
	}
	return p.write(ctx.Stdout)
}

// newPage returns a page for w that begins with the usage and the summary of a command.
func newPage(w io.Writer, command *kong.Node, summary string) *page {
	p := &page{width: min(term.TextWidth(w), Width)}
	usage := strings.TrimSpace(command.Summary())
	if n := len(command.Positional); n > 0 && command.Positional[n-1].Passthrough { // flags after it would be its own
		usage = command.Path()
		for _, arg := range command.Positional[:n-1] {
			usage += " " + arg.Summary()
		}
		usage += " [flags] [-- <command> ...]"
	}
	p.prose("Usage: rc " + usage)
	p.prose(summary)
	return p
}

// commands adds a table for each group of commands.
func (p *page) commands(commands []*kong.Node) {
	var titles []string
	rows, widest := map[string][][2]string{}, 0
	for _, command := range commands {
		title := groupTitle(command)
		if rows[title] == nil {
			titles = append(titles, title)
		}
		rows[title] = append(rows[title], [2]string{command.Name, command.Help})
		widest = max(widest, len(command.Name))
	}
	for _, title := range titles {
		p.table(title, rows[title], widest)
	}
}

// flagsOf returns the visible flags of a command, and then those that it inherits.
func flagsOf(command *kong.Node) []*kong.Flag {
	levels := command.AllFlags(true)
	slices.Reverse(levels)
	return slices.Concat(levels...)
}

// flagName returns a flag with its placeholder. Long names are aligned.
func flagName(flag *kong.Flag) string {
	if flag.Short == 0 {
		return "    " + flag.String()
	}
	return flag.String()
}

// topics sorts the flags of the commands that have a brief. A flag has the same topic in all commands.
var topics = []struct{ title, flags string }{
	{"Service", "ready yield-after share"},
	{"Devices", "device select gpus count hosts vram mem cpus in explain"},
	{"Environment", "sync volume ignore-changes setup local-packages rebuild cwd env env-file secret unset"},
	{"Project", "profile without"},
	{"Results", "mirror mirror-home fetch results no-results from resume saved"},
	{"Container", "image mount entrypoint pull"},
	{"Time limits", "ttl max-runtime idle-timeout grace-signal detach-timeout session session-timeout"},
	{"Waiting", "priority after after-any timeout no-wait request-id"},
	{"Interruptions", "retries requeue preemptible keep"},
	{"Arrays", "each failed at-once max-fails"},
	{"Input, output", "interactive tty detach no-stdin merge quiet output notify no-notify"},
	{"Overwriting", "no-clobber"},
	{"Links", "dereference outside-links"},
}

// group is some flags with a title.
type group struct {
	title string
	flags []*kong.Flag
}

// grouped returns flags by their topics, and the others last.
func grouped(flags []*kong.Flag) []group {
	groups := make([]group, len(topics)+1)
	for _, flag := range flags {
		at, title := len(topics), "Other"
		for i, topic := range topics {
			if slices.Contains(strings.Fields(topic.flags), flag.Name) {
				at, title = i, topic.title
			}
		}
		groups[at] = group{title, append(groups[at].flags, flag)}
	}
	return slices.DeleteFunc(groups, func(g group) bool { return g.flags == nil })
}
