package docs

import (
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCommandsAreFound(t *testing.T) {
	page := "Use `rc ps`, or `squeue`.\n\n```\nsudo rcd serve\njob=$(rc run --select 'vram>=40G' \\\n  -- true)   # a comment; rc jobs\necho x | rc exec a || rc kill b\n```\n"
	want := [][]string{{"rc", "run", "--select", "vram>=40G", "--", "true"}, {"rc", "exec", "a"}, {"rc", "kill", "b"}, {"rc", "ps"}}
	if got := Commands(page, "rc"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Commands(page, "rcd"); len(got) != 1 {
		t.Errorf("got %q", got)
	}
}

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	noSlug  = regexp.MustCompile("[^a-z0-9 _-]")
)

// anchors returns the names of the headings, as GitHub creates them.
func anchors(text string) map[string]bool {
	names := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		names[strings.ReplaceAll(noSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
	}
	return names
}

func TestLinksLeadToExistingHeadings(t *testing.T) {
	pages, err := Pages("..")
	if err != nil {
		t.Fatal(err)
	}
	linked := map[string]bool{"README.md": true, "DESIGN.md": true}
	for name, text := range pages {
		for _, m := range link.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := path.Join(path.Dir(name), file)
			if file == "" {
				target = name
			}
			linked[target] = true
			if _, err := os.Stat(filepath.Join("..", target)); err != nil {
				t.Errorf("%s links to %s: %v", name, m[1], err)
			} else if anchor == "" {
				continue
			} else if page, _ := os.ReadFile(filepath.Join("..", target)); !anchors(string(page))[anchor] { // not only pages have headings
				t.Errorf("%s links to %s, which has no such heading", name, m[1])
			}
		}
	}
	for name := range pages {
		if !linked[name] {
			t.Errorf("no page links to %s", name)
		}
	}
}

// A page is listed in the index of its directory or, if that has none, in docs/README.md. The index
// of a directory is listed in docs/README.md.
func TestIndexesListEveryPage(t *testing.T) {
	const mainIndex = "docs/README.md"
	pages, err := Pages("..")
	if err != nil {
		t.Fatal(err)
	}
	for name := range pages {
		if !strings.HasPrefix(name, "docs/") || name == mainIndex {
			continue
		}
		index := path.Join(path.Dir(name), "README.md")
		if _, exists := pages[index]; !exists || index == name {
			index = mainIndex
		}
		listed := slices.ContainsFunc(link.FindAllStringSubmatch(pages[index], -1), func(m []string) bool {
			return path.Join(path.Dir(index), m[1]) == name
		})
		if !listed {
			t.Errorf("%s does not list %s", index, name)
		}
	}
}

// Files that name a page must be updated when it moves.
func TestPagesNamedInOtherFilesExist(t *testing.T) {
	named := regexp.MustCompile(`\bdocs/[a-z/-]+\.(?:md|json)`)
	err := filepath.WalkDir("..", func(path string, entry os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "bin" || entry.Name() == "shared") {
			return filepath.SkipDir
		}
		if !entry.Type().IsRegular() || path == "pages_test.go" {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil || !utf8.Valid(text) {
			return err
		}
		for _, page := range named.FindAllString(string(text), -1) {
			if _, err := os.Stat(filepath.Join("..", page)); err != nil {
				t.Errorf("%s names %s, which does not exist", path, page)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestStepsAreThoseOfAReader(t *testing.T) {
	page := "# A page\n\n```\nrc status\n```\n\nThe verb `rc`.\n\n## Next\n\n1. Run `rc ps`:\n\n   ```sh\n   rcd join X\n   ```\n\n" +
		"```yaml\n# /etc/rc/agent.yaml\nrun_as: ann\n```\n\n```yaml\nan: excerpt\n```\n\n```text\noutput\n```\n"
	want := []Section{
		{"", []Step{{Text: "rc status\n"}}},
		{"Next", []Step{{Text: "rc ps", Sentence: true}, {Text: "   rcd join X\n"}, {File: "/etc/rc/agent.yaml", Text: "# /etc/rc/agent.yaml\nrun_as: ann\n"}}},
	}
	if got := Sections(page); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}
