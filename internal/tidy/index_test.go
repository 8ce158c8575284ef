package tidy

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestTheDesignPageListsEachCommandAndInternalPackage(t *testing.T) {
	for _, problem := range indexProblems(t, os.DirFS("../..")) {
		t.Errorf("DESIGN.md: %s", problem)
	}
}

func TestIndexesThatDisagreeWithTheCodeAreFound(t *testing.T) {
	const page = "### rc commands\n\n| `run`, `ps` | `client`, for `.rc.yaml` |\n\n" +
		"### rcd commands\n\n| `agent run` | `internal/ages` |\n\n" +
		"## Internal packages\n\n| `ages` | Uses `other` |\n| `net/mux` | |\n\n## Next\n\n| `other` | |\n"
	for _, c := range []struct{ name, old, new, want string }{
		{"all agree", "", "", ""},
		{"an unlisted directory", "| `net/mux` | |\n", "", "internal/net/mux is not listed"},
		{"a listed directory is gone", "| `ages` |", "| `ages`, `gone` |", "internal/gone does not exist"},
		{"a command's package is gone", "`client`", "`gone`", "gone does not exist"},
		{"an unlisted command", ", `ps`", "", "rc ps is not listed"},
		{"a command of the other program", "`agent run`", "`run`", "rcd agent is not listed"},
	} {
		got := indexProblems(t, fstest.MapFS{
			"DESIGN.md":               {Data: []byte(strings.Replace(page, c.old, c.new, 1))},
			"cmd/rc/main.go":          {Data: []byte("\tRun runCmd `cmd:\"\"`\n\tPs  psCmd  `cmd:\"\"`\n")},
			"cmd/rcd/main.go":         {Data: []byte("\tAgent agentCmd `cmd:\"\"`\n")},
			"client/doc.go":           {},
			"internal/ages/doc.go":    {},
			"internal/net/mux/doc.go": {},
		})
		switch {
		case c.want == "" && len(got) > 0:
			t.Errorf("%s: got %q, want no problem", c.name, got)
		case c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want)):
			t.Errorf("%s: got %q, want one problem that begins with %q", c.name, got, c.want)
		}
	}
}

var (
	indexRow = regexp.MustCompile(`(?m)^\|([^|\n]*)\|([^|\n]*)\|$`)
	// quotedName matches a directory or the first word of a command, but no file name or flag.
	quotedName   = regexp.MustCompile("`(\\w[\\w/-]*)[ \\w]*`")
	commandField = regexp.MustCompile("(?m)^\t(\\w+) +\\w+ +`cmd:\"\"")
)

// indexColumns returns the quoted names in both columns of the table below a heading.
func indexColumns(page, heading string) (left, right []string) {
	_, section, _ := strings.Cut(page, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, row := range indexRow.FindAllStringSubmatch(section, -1) {
		for _, name := range quotedName.FindAllStringSubmatch(row[1], -1) {
			left = append(left, name[1])
		}
		for _, name := range quotedName.FindAllStringSubmatch(row[2], -1) {
			right = append(right, name[1])
		}
	}
	return left, right
}

// indexProblems compares the tables of commands and internal packages in DESIGN.md with the code.
func indexProblems(t *testing.T, root fs.FS) (problems []string) {
	t.Helper()
	read := func(name string) string {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	checkExists := func(dir, heading string) {
		if info, err := fs.Stat(root, dir); err != nil || !info.IsDir() {
			report("%s does not exist; correct it under %q", dir, heading)
		}
	}
	page := read("DESIGN.md")

	const internalHeading = "Internal packages"
	listed, _ := indexColumns(page, internalHeading)
	for _, name := range listed {
		checkExists(path.Join("internal", name), internalHeading)
	}
	err := fs.WalkDir(root, "internal", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case slices.Contains(listed, strings.TrimPrefix(name, "internal/")):
			return fs.SkipDir // a row covers the package's subpackages
		case !entry.IsDir():
			report("%s is not listed; add it under %q", path.Dir(name), internalHeading)
			return fs.SkipDir
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, program := range []string{"rc", "rcd"} {
		heading := program + " commands"
		commands, dirs := indexColumns(page, heading)
		for _, dir := range dirs {
			checkExists(dir, heading)
		}
		fields := commandField.FindAllStringSubmatch(read(path.Join("cmd", program, "main.go")), -1)
		if len(fields) == 0 {
			t.Fatalf("found no commands in cmd/%s/main.go", program)
		}
		for _, field := range fields {
			if name := strings.ToLower(field[1]); !slices.Contains(commands, name) {
				report("%s %s is not listed; add it under %q", program, name, heading)
			}
		}
	}
	return problems
}
