package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

// Generated is the note in pages that are generated from the code.
const Generated = "This page is generated from the code. After a change, run `./scripts/reference`.\n"

// Check compares a page of docs/reference with text, or writes it if update is set. root is the
// directory of the project.
func Check(t testing.TB, root, page, text string, update bool) {
	t.Helper()
	path := filepath.Join(root, "docs", "reference", page)
	if update {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != text {
		t.Errorf("docs/reference/%s is out of date; run scripts/reference", page)
	}
}

// CommandReference returns a page with the commands of a program.
func CommandReference(app *kong.Application) string {
	var list, sections strings.Builder
	common := findCommonFlags(app.Node)
	written := map[*kong.Node]bool{app.Node: true}
	var write func(*kong.Node)
	write = func(command *kong.Node) { // after the groups that contain it, such as rc token
		if !written[command] {
			written[command] = true
			write(command.Parent)
			writeCommand(&sections, command, common)
		}
	}
	for _, command := range app.Leaves(true) {
		name := command.FullPath()
		fmt.Fprintf(&list, "| [`%s`](#%s) | %s |\n", name, strings.ReplaceAll(name, " ", "-"), Cell(command.Help))
		write(command)
	}
	return fmt.Sprintf("# %[1]s command reference\n\nThis page describes every `%[1]s` command and flag. For help in a terminal, run:\n\n"+
		"```\n%[1]s --help\n```\n\n%[2]s\n%[6]s\n\n| Command | Description |\n|---|---|\n%[3]s\n"+
		"All commands accept these flags:\n\n%[4]s%[7]s%[5]s", app.Name, Generated, &list, flagTable(app.Node.Flags), &sections,
		strings.TrimSpace(detail(app.Help)), common.section())
}

// commonFrom is the number of commands from which a flag is common. Up to five commands share the
// options of a job, which readers expect in one table with the other options.
const commonFrom = 6

// commonFlags are the flags that a page describes once, instead of under each command.
type commonFlags []*kong.Flag

// findCommonFlags returns the common flags of the commands below root, sorted by name.
func findCommonFlags(root *kong.Node) commonFlags {
	var common commonFlags
	uses := map[flagIdentity]int{}
	var count func(*kong.Node)
	count = func(parent *kong.Node) {
		for _, command := range parent.Children {
			if command.Hidden {
				continue
			}
			for _, flag := range command.Flags {
				uses[identify(flag)]++
				if !flag.Hidden && uses[identify(flag)] == commonFrom {
					common = append(common, flag)
				}
			}
			count(command)
		}
	}
	count(root)
	slices.SortStableFunc(common, func(a, b *kong.Flag) int { return strings.Compare(a.Name, b.Name) })
	return common
}

// flagIdentity is equal for flags with the same name, values, default and help text.
type flagIdentity struct {
	row, values, defaultValue string
	hidden                    bool
}

func identify(flag *kong.Flag) flagIdentity {
	return flagIdentity{row: flagRow(flag, ""), values: flag.Enum, defaultValue: flag.Default, hidden: flag.Hidden}
}

func (c commonFlags) contains(flag *kong.Flag) bool {
	return slices.ContainsFunc(c, func(other *kong.Flag) bool { return identify(other) == identify(flag) })
}

// qualifier returns the text that distinguishes flag from other common flags of the same name, such
// as " (default: table)", or "" if there are none. It panics if their defaults do not differ.
func (c commonFlags) qualifier(flag *kong.Flag) string {
	text := ""
	for _, other := range c {
		if other.Name != flag.Name || identify(other) == identify(flag) {
			continue
		}
		if other.Default == flag.Default {
			panic(fmt.Sprintf("two common flags have the name %q and the same default", flag.Name))
		}
		text = fmt.Sprintf(" (default: %s)", flag.Default)
	}
	return text
}

// section returns the section that describes the flags, or "" if there are none. scripts/pack
// copies its rows to the manual pages of the commands that list them.
func (c commonFlags) section() string {
	if len(c) == 0 {
		return ""
	}
	text := "\n## Common flags\n\nA command accepts these flags only if its section lists them.\n\n" + flagHeader
	for _, flag := range c {
		text += flagRow(flag, c.qualifier(flag))
	}
	return text
}

func writeCommand(b *strings.Builder, command *kong.Node, common commonFlags) {
	fmt.Fprintf(b, "\n## %s\n\n```\n%s\n```\n\n%s\n", command.FullPath(), usage(command), command.Help)
	if command.Detail != "" {
		fmt.Fprintf(b, "\n%s\n", strings.TrimSpace(detail(command.Detail)))
	}
	var rows strings.Builder
	for _, arg := range command.Positional {
		fmt.Fprintf(&rows, "| `%s` | %s |\n", strings.ToUpper(arg.Name), Cell(arg.Help))
	}
	if rows.Len() > 0 {
		fmt.Fprintf(b, "\n| Argument | Description |\n|---|---|\n%s", &rows)
	}
	var own []*kong.Flag
	var names []string
	for _, flag := range command.Flags {
		if common.contains(flag) {
			names = append(names, "`--"+flag.Name+"`"+common.qualifier(flag))
		} else {
			own = append(own, flag)
		}
	}
	if table := flagTable(own); table != "" {
		fmt.Fprintf(b, "\n%s", table)
	}
	if len(names) > 0 {
		fmt.Fprintf(b, "\n[Common flags](#common-flags): %s\n", strings.Join(names, ", "))
	}
}

// usage returns the form of a command, such as "rc kill JOB".
func usage(command *kong.Node) string {
	parts := []string{command.FullPath()}
	if len(command.Children) > 0 {
		parts = append(parts, "COMMAND")
	}
	for _, arg := range command.Positional {
		text := strings.ToUpper(arg.Name)
		if arg.IsCumulative() {
			text += " …"
		}
		if !arg.Required {
			text = "[" + text + "]"
		}
		parts = append(parts, text)
	}
	return strings.Join(append(parts, "[FLAGS]"), " ")
}

// flagTable returns the table of flags, or "" if there are none.
func flagTable(flags []*kong.Flag) string {
	var rows strings.Builder
	for _, flag := range flags {
		if !flag.Hidden {
			rows.WriteString(flagRow(flag, ""))
		}
	}
	if rows.Len() == 0 {
		return ""
	}
	return flagHeader + rows.String()
}

const flagHeader = "| Flag | Description |\n|---|---|\n"

// flagRow returns the row of a flag in a table, with qualifier after the flag's name and value.
func flagRow(flag *kong.Flag, qualifier string) string {
	name := "`--" + flag.Name
	if !flag.IsBool() {
		placeholder := flag.PlaceHolder
		if placeholder == "" {
			placeholder = strings.ToUpper(flag.Name)
		}
		name += " " + placeholder
	}
	name += "`"
	if flag.Short != 0 {
		name = fmt.Sprintf("`-%c`, %s", flag.Short, name)
	}
	help := flag.Help
	if flag.HasDefault && flag.Default != "" && flag.Default != "0" && !flag.IsBool() && !strings.Contains(help, flag.Default) && !strings.Contains(help, "efault") {
		help += fmt.Sprintf(" Default: `%s`.", flag.Default)
	}
	return fmt.Sprintf("| %s%s | %s |\n", strings.ReplaceAll(name, "|", `\|`), qualifier, Cell(help))
}

// Cell returns text for a cell of a table.
func Cell(text string) string { return strings.ReplaceAll(escape(text), "|", `\|`) }

// escape prevents that placeholders such as <id> are read as HTML.
func escape(text string) string {
	return strings.NewReplacer("<", "&lt;", "*", `\*`, "~", `\~`).Replace(text)
}

// detail returns the long help of a command as Markdown. Indented lines are code.
func detail(text string) string {
	var b strings.Builder
	code := false
	for line := range strings.Lines(text) {
		indented := strings.HasPrefix(line, "  ")
		switch {
		case strings.TrimSpace(line) == "":
			b.WriteString("\n")
			continue
		case indented && !code:
			b.WriteString("\n")
		}
		if code = indented; indented {
			b.WriteString("    " + strings.TrimPrefix(strings.TrimPrefix(line, "  "), "  "))
		} else {
			b.WriteString(escape(line))
		}
	}
	return strings.ReplaceAll(b.String(), "\n\n\n", "\n\n")
}
