package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// program is what the manual pages of a program need beyond its help.
type program struct {
	section string
	summary string
	files   [][2]string // path and purpose
	seeAlso string
}

var programs = map[string]program{
	"rc": {
		section: "1", summary: "lease GPUs across hosts and run jobs on them", seeAlso: `\fBrcd\fR(8)`,
		files: [][2]string{
			{"~/.config/rc/", "The contexts that rc login stores."},
			{"~/.local/state/rc/volumes/", "The locations of each checkout's volumes."},
			{"/usr/share/doc/rc-client/docs/", "The manual. Begin with README.md; reference/ lists the variables and the exit codes."},
		},
	},
	"rcd": {
		section: "8", summary: "controller and agent of an rc cluster", seeAlso: `\fBrc\fR(1)`,
		files: [][2]string{
			{"/etc/rc/controller.yaml", "The configuration of rcd-serve.service."},
			{"/etc/rc/agent.yaml", "The configuration of rcd-agent.service."},
			{"/var/lib/rcd/", "The data of a controller, with the lease table."},
			{"/var/lib/rc-agent/", "The data of an agent, with the output of jobs."},
			{"/usr/share/doc/rc-client/docs/", "The manual. Begin with get-started.md."},
		},
	},
}

// command is a section of a reference page.
type command struct {
	name, usage, summary string
	body                 string // Markdown: the whole help, and the tables of arguments and flags
}

var (
	// programSection has the name of a program, its description, and the table of the flags of all commands.
	programSection = regexp.MustCompile(`(?s)^# (\S+) command reference\n.*This page is generated[^\n]*\n(.*)\| Command \|.*(\| Flag \|.*)$`)
	commandSection = regexp.MustCompile("(?s)^([^\n]+)\n\n```\n([^\n]+)\n```\n\n([^\n]+)\n(.*)$")
)

// writeManual writes the manual pages of a reference page below dir, such as man1/rc-run.1.
func writeManual(reference, dir, version string, at time.Time) error {
	text, err := os.ReadFile(reference)
	if err != nil {
		return err
	}
	pages, err := manual(string(text), version, at)
	if err != nil {
		return fmt.Errorf("%s: %w", reference, err)
	}
	for name, page := range pages {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// manual returns the pages of a program and of each of its commands, by their paths. reference is a result of
// docs.CommandReference, and so the help of the program; one for another CPU could not print it here.
func manual(reference, version string, at time.Time) (map[string]string, error) {
	reference, err := expandCommonFlags(reference)
	if err != nil {
		return nil, err
	}
	sections := strings.Split(reference, "\n## ")
	top := programSection.FindStringSubmatch(sections[0])
	if top == nil || programs[top[1]].section == "" {
		return nil, errors.New("it does not begin like the reference of rc or rcd")
	}
	name, p, common := top[1], programs[top[1]], top[3]
	commands := []command{{name: name, usage: name + " COMMAND [FLAGS]", summary: p.summary, body: top[2]}}
	for _, section := range sections[1:] {
		m := commandSection.FindStringSubmatch(section)
		if m == nil {
			return nil, fmt.Errorf("the section %.30q has no usage or no summary", section)
		}
		commands = append(commands, command{name: m[1], usage: m[2], summary: m[3], body: m[3] + "\n" + m[4]})
	}

	pages := map[string]string{}
	for _, c := range commands {
		var b strings.Builder
		page := pageName(c.name)
		// Without hyphenation, so that paths and flags can be copied.
		fmt.Fprintf(&b, ".nr HY 0\n.TH %s %s %s \"rc %s\" \"rc Manual\"\n.nh\n.ad l\n", strings.ToUpper(page), p.section, at.Format(time.DateOnly), version)
		fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(page), inline(strings.TrimSuffix(c.summary, ".")))
		fmt.Fprintf(&b, ".SH SYNOPSIS\n\\fB%s\\fR%s\n", roff(c.name), roff(strings.TrimPrefix(c.usage, c.name)))
		b.WriteString(".SH DESCRIPTION\n" + body(c.body+"\n"+common))
		heading := ".SH COMMANDS\n"
		for _, sub := range commands {
			if strings.HasPrefix(sub.name, c.name+" ") {
				fmt.Fprintf(&b, "%s.TP\n\\fB%s\\fR(%s)\n%s\n", heading, roff(pageName(sub.name)), p.section, inline(sub.summary))
				heading = ""
			}
		}
		seeAlso := fmt.Sprintf(`\fB%s\fR(%s)`, name, p.section)
		if c.name == name {
			seeAlso = p.seeAlso
			b.WriteString(".SH FILES\n")
			for _, f := range p.files {
				fmt.Fprintf(&b, ".TP\n\\fI%s\\fR\n%s\n", roff(f[0]), roff(f[1]))
			}
		}
		pages[fmt.Sprintf("man%s/%s.%[1]s", p.section, page)] = b.String() + ".SH SEE ALSO\n" + seeAlso + "\n"
	}
	return pages, nil
}

var (
	// commonSection matches the section that describes the flags that several commands share.
	commonSection = regexp.MustCompile(`(?s)\n## Common flags\n.*?\|---\|---\|\n(?:\|[^\n]*\n)+`)
	// commonRow has the name of a flag, and the text that distinguishes flags of the same name.
	commonRow = regexp.MustCompile("(?m)^\\| (?:`-.`, )?`(--[\\w-]+)[^`]*`([^|]*) \\| .*\n")
)

// expandCommonFlags removes the section on common flags from reference, and replaces each
// command's list of them with their rows, so that each manual page describes all of its flags.
func expandCommonFlags(reference string) (string, error) {
	rows := map[string]string{}
	for _, m := range commonRow.FindAllStringSubmatch(commonSection.FindString(reference), -1) {
		rows["`"+m[1]+"`"+m[2]] = m[0]
	}
	var b strings.Builder
	for line := range strings.Lines(commonSection.ReplaceAllString(reference, "")) {
		list, ok := strings.CutPrefix(line, "[Common flags](#common-flags): ")
		if !ok {
			b.WriteString(line)
			continue
		}
		b.WriteString("| Flag | Description |\n|---|---|\n")
		for name := range strings.SplitSeq(strings.TrimSpace(list), ", ") {
			if rows[name] == "" {
				return "", fmt.Errorf("the common flag %q has no description", name)
			}
			b.WriteString(rows[name])
		}
	}
	return b.String(), nil
}

func pageName(command string) string { return strings.ReplaceAll(command, " ", "-") }

// headings are the lines of Markdown that begin a section of a manual page.
var headings = map[string]string{"Examples:": "EXAMPLES", "| Argument | Description |": "ARGUMENTS", "| Flag | Description |": "OPTIONS"}

// body converts the Markdown of a command: paragraphs, lists, indented code and tables of two columns.
func body(markdown string) string {
	var out []string
	var code, blank bool // the last line with text was code; an empty line has followed it
	for line := range strings.SplitSeq(markdown, "\n") {
		if line == "" {
			blank = len(out) > 0
			continue
		}
		example, indented := strings.CutPrefix(line, "    ")
		if code && !indented {
			out = append(out, ".EE", ".RE")
		}
		switch {
		case indented:
			if !code {
				out = append(out, ".PP", ".RS 4", ".EX")
			} else if blank {
				out = append(out, "")
			}
			out = append(out, roff(example))
		case headings[line] != "":
			if heading := ".SH " + headings[line]; !slices.Contains(out, heading) { // the common flags follow the others
				out = append(out, heading)
			}
		case line == "|---|---|":
		case strings.HasPrefix(line, "| "):
			term, text, _ := strings.Cut(strings.TrimSuffix(line[len("| "):], " |"), " | ")
			out = append(out, ".TP", inline(term), inline(text))
		case strings.HasPrefix(line, "- "):
			out = append(out, `.IP \(bu 2`, inline(line[len("- "):]))
		case blank || code:
			out = append(out, ".PP", inline(line))
		default:
			out = append(out, inline(line))
		}
		code, blank = indented, false
	}
	if code {
		out = append(out, ".EE", ".RE")
	}
	return strings.Join(out, "\n") + "\n"
}

var (
	// fromMarkdown undoes the escapes of docs.Cell.
	fromMarkdown = strings.NewReplacer("&lt;", "<", `\*`, "*", `\~`, "~", `\|`, "|")
	// toRoff keeps the characters of commands, which groff would replace by typographic ones.
	toRoff   = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`, "…", "...")
	codeSpan = regexp.MustCompile(`\\\(ga(.*?)\\\(ga`) // after toRoff
)

// inline converts a line of Markdown. Code becomes bold.
func inline(markdown string) string {
	return codeSpan.ReplaceAllString(roff(fromMarkdown.Replace(markdown)), `\fB$1\fR`)
}

// roff returns a line that prints text as it is.
func roff(text string) string {
	if text = toRoff.Replace(text); strings.HasPrefix(text, ".") {
		return `\&` + text // not a request
	}
	return text
}
