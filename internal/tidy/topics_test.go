package tidy

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEachFileOfALargePackageHasATopic(t *testing.T) {
	for _, name := range []string{"agent", "controller/api", "fsm"} {
		for _, problem := range topicProblems(t, os.DirFS(filepath.Join("..", "..", name))) {
			t.Errorf("%s/%s", name, problem)
		}
	}
}

func TestFilesAndTopicsThatDisagreeAreFound(t *testing.T) {
	const page = "## Topics\n\n| topic | has | older files | older tests |\n|---|---|---|---|\n" +
		"| `job` | `text` | `life`, `place` | `life` |\n| `queue` | | | |\n\n## Next\n\n| `other` | | | |\n"
	const good = "doc.go job.go job_test.go job_end.go life.go life_test.go place.go queue_turns_test.go sub/any.go"
	for _, c := range []struct{ name, page, files, want string }{
		{"all agree", page, good, ""},
		{"no topic", page, good + " keep.go", "keep.go: "},
		{"a longer word", page, good + " jobs.go", "jobs.go: "},
		{"a new test of an older file", page, good + " place_test.go", "place_test.go: "},
		{"a word of the description", page, good + " text.go", "text.go: "},
		{"a row of another section", page, good + " other.go", "other.go: "},
		{"a listed file is gone", page, strings.Replace(good, "place.go", "", 1), "DESIGN.md: place.go "},
		{"an empty topic", page, strings.Replace(good, "queue_turns_test.go", "", 1), `DESIGN.md: the topic "queue" `},
		{"two topics", strings.Replace(page, "`queue` | | |", "`queue` | | `place` |", 1), good, "place.go: "},
		{"no table", "# Title\n", "job.go", "job.go: "},
	} {
		dir := fstest.MapFS{"DESIGN.md": {Data: []byte(c.page)}}
		for _, name := range strings.Fields(c.files) {
			dir[name] = &fstest.MapFile{}
		}
		got := topicProblems(t, dir)
		switch {
		case c.want == "" && len(got) > 0:
			t.Errorf("%s: got %q, want no problem", c.name, got)
		case c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want)):
			t.Errorf("%s: got %q, want one problem that begins with %q", c.name, got, c.want)
		}
	}
}

// topic is a row of the section "Topics" of a design page.
type topic struct {
	name  string
	older []string // the files that belong to it under another name
}

func (t topic) has(file string) bool {
	return file == t.name+".go" || strings.HasPrefix(file, t.name+"_") || slices.Contains(t.older, file)
}

var (
	topicRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\|[^|\n]*\\|([^|\n]*)\\|([^|\n]*)\\|$")
	fileStem = regexp.MustCompile(`\w+`)
)

func parseTopics(page string) (topics []topic) {
	_, section, _ := strings.Cut(page, "## Topics\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, row := range topicRow.FindAllStringSubmatch(section, -1) {
		t := topic{name: row[1]}
		for _, stem := range fileStem.FindAllString(row[2], -1) {
			t.older = append(t.older, stem+".go")
		}
		for _, stem := range fileStem.FindAllString(row[3], -1) {
			t.older = append(t.older, stem+"_test.go")
		}
		topics = append(topics, t)
	}
	return topics
}

// topicProblems compares the Go files of a package with the topics on its design page.
func topicProblems(t *testing.T, dir fs.FS) (problems []string) {
	t.Helper()
	page, err := fs.ReadFile(dir, "DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	files, err := fs.Glob(dir, "*.go")
	if err != nil {
		t.Fatal(err)
	}
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	var names []string
	topicsOf := map[string][]string{}
	for _, topic := range parseTopics(string(page)) {
		names = append(names, topic.name)
		if !slices.ContainsFunc(files, topic.has) {
			report("DESIGN.md: the topic %q has no file; remove it", topic.name)
		}
		for _, file := range topic.older {
			if !slices.Contains(files, file) {
				report("DESIGN.md: %s does not exist; remove it from the topic %q", file, topic.name)
			}
		}
		for _, file := range files {
			if topic.has(file) {
				topicsOf[file] = append(topicsOf[file], topic.name)
			}
		}
	}
	for _, file := range files {
		switch found := topicsOf[file]; {
		case len(found) == 0 && file != "doc.go":
			report("%s: the file has no topic; begin its name with one of %q and an underscore, or add a topic to DESIGN.md", file, names)
		case len(found) > 1:
			report("%s: the file has the topics %q; list it under one in DESIGN.md", file, found)
		}
	}
	return problems
}
