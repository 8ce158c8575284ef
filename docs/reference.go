package docs

import (
	"fmt"
	"os"
	"path/filepath"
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
	written := map[*kong.Node]bool{app.Node: true}
	var write func(*kong.Node)
	write = func(command *kong.Node) { // after the groups that contain it, such as rc token
		if !written[command] {
			written[command] = true
			write(command.Parent)
			writeCommand(&sections, command, command.FullPath())
		}
	}
	for _, command := range app.Leaves(true) {
		name := command.FullPath()
		fmt.Fprintf(&list, "| [`%s`](#%s) | %s |\n", name, strings.ReplaceAll(name, " ", "-"), Cell(command.Help))
		write(command)
	}
	return fmt.Sprintf("# %[1]s command reference\n\nThis page describes every `%[1]s` command and flag. For help in a terminal, run:\n\n"+
		"```\n%[1]s --help\n```\n\n%[2]s\n%[6]s\n\n| Command | Description |\n|---|---|\n%[3]s\n"+
		"All commands accept these flags:\n\n%[4]s%[5]s", app.Name, Generated, &list, flagTable(app.Node.Flags), &sections,
		strings.TrimSpace(detail(app.Help)))
}

func writeCommand(b *strings.Builder, command *kong.Node, name string) {
	fmt.Fprintf(b, "\n## %s\n\n```\n%s\n```\n\n%s\n", name, usage(command), command.Help)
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
	if table := flagTable(command.Flags); table != "" {
		fmt.Fprintf(b, "\n%s", table)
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
		if flag.Hidden {
			continue
		}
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
		fmt.Fprintf(&rows, "| %s | %s |\n", strings.ReplaceAll(name, "|", `\|`), Cell(help))
	}
	if rows.Len() == 0 {
		return ""
	}
	return "| Flag | Description |\n|---|---|\n" + rows.String()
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
