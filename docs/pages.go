package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Pages returns the pages at the top of the project, the README.md of bench, deploy and examples, the checklist
// in model, and the pages of docs by their path below root, the directory of the project.
func Pages(root string) (map[string]string, error) {
	pages := map[string]string{}
	add := func(path string) error {
		text, err := os.ReadFile(filepath.Join(root, path))
		pages[filepath.ToSlash(path)] = string(text)
		return err
	}
	for _, path := range []string{"README.md", "DESIGN.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md", "bench/README.md", "deploy/README.md", "examples/README.md", "model/ADD-AN-OPTION.md"} {
		if err := add(path); err != nil {
			return nil, err
		}
	}
	err := fs.WalkDir(os.DirFS(root), "docs", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".md") {
			return err
		}
		return add(path)
	})
	return pages, err
}

var (
	fence  = regexp.MustCompile("(?ms)^ *```([a-z]*)\n(.*?)^ *```")
	inline = regexp.MustCompile("`([^`\n]+)`")
)

// Block is a code block.
type Block struct{ Language, Text string }

// Blocks returns the code blocks of a page.
func Blocks(page string) []Block {
	var blocks []Block
	for _, m := range fence.FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, Block{m[1], m[2]})
	}
	return blocks
}

// Commands returns the words of each command of a program, rc or rcd, in the code blocks and in the
// text of a page.
func Commands(page, program string) [][]string {
	var commands [][]string
	add := func(code string) {
		for _, words := range split(code) {
			for len(words) > 0 && (strings.Contains(words[0], "=") || slices.Contains([]string{"sudo", "do", "then"}, words[0])) {
				words = words[1:]
			}
			if len(words) > 0 && strings.TrimPrefix(words[0], "./bin/") == program {
				commands = append(commands, words)
			}
		}
	}
	for _, block := range Blocks(page) {
		if !strings.ContainsAny(block.Text, "─│") { // a drawing
			add(block.Text)
		}
	}
	for _, span := range inline.FindAllStringSubmatch(fence.ReplaceAllString(page, ""), -1) {
		add(span[1])
	}
	return commands
}

// split returns the words of each command in a shell script. It knows quotes, comments, continued
// lines and operators, but no other syntax.
func split(script string) [][]string {
	var (
		commands [][]string
		words    []string
		word     strings.Builder
		inWord   bool
		quote    rune
	)
	endWord := func() {
		if inWord {
			words = append(words, word.String())
		}
		word.Reset()
		inWord = false
	}
	comment := false
	for _, r := range strings.ReplaceAll(script, "\\\n", " ") {
		switch {
		case comment && r != '\n':
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '\'' || r == '"':
			quote, inWord = r, true
		case r == ' ' || r == '\t':
			endWord()
		case r == '#' && !inWord:
			comment = true
		case strings.ContainsRune("\n;|&<>()", r):
			comment = false
			endWord()
			commands, words = append(commands, words), nil
		default:
			word.WriteRune(r)
			inWord = true
		}
	}
	endWord()
	return append(commands, words)
}
