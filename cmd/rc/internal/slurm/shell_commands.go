package slurm

import (
	"cmp"
	"slices"
	"strings"
)

const (
	// unknownText replaces the parts of an argument that are known only at run time, such as the value of a variable.
	unknownText = "$"
	// maxNesting limits the depth of command substitutions that are read.
	maxNesting = 16
	// maxExpandedBytes limits what the variables of a script add to its words.
	maxExpandedBytes = 1 << 20
	// allElements follows the name of an array, in a script and in shellReader.values.
	allElements = "[@]"
)

// shellCommand is a simple command in a script.
type shellCommand struct {
	line  int // from 1
	words []string
}

// shellReader finds the simple commands of a script for sh or bash. It runs nothing, and knows only the variables to
// which the script has assigned a text. That is enough for a warning.
type shellReader struct {
	rest     string
	line     int
	values   map[string]string
	expanded int      // bytes
	heredocs []string // the words that end the here-documents of this line
	found    func(shellCommand)
}

// readShellCommands calls found for each simple command, without its assignments and redirections.
func readShellCommands(script string, found func(shellCommand)) {
	(&shellReader{rest: script, line: 1, values: map[string]string{}, found: found}).commands(0, 0)
}

// skip removes n bytes, and returns them.
func (r *shellReader) skip(n int) string {
	text := r.rest[:min(n, len(r.rest))]
	r.rest, r.line = r.rest[len(text):], r.line+strings.Count(text, "\n")
	return text
}

// until removes and returns the text before the first of some characters.
func (r *shellReader) until(characters string) string {
	if i := strings.IndexAny(r.rest, characters); i >= 0 {
		return r.skip(i)
	}
	return r.skip(len(r.rest))
}

// commands reads up to the character that closes a substitution, or to the end if that is 0.
func (r *shellReader) commands(closer byte, depth int) {
	var command shellCommand
	finish := func() {
		if len(command.words) > 0 {
			r.found(command)
			if slices.Contains([]string{"for", "read", "let"}, command.words[0]) {
				r.forget(strings.Join(command.words[1:], " "))
			}
		}
		command = shellCommand{}
	}
	defer finish()
	for r.rest != "" && depth <= maxNesting {
		switch c := r.rest[0]; {
		case c == closer:
			r.skip(1)
			return
		case c == ' ' || c == '\t':
			r.skip(1)
		case strings.HasPrefix(r.rest, "\\\n"):
			r.skip(2)
		case c == '#':
			r.until("\n")
		case strings.HasPrefix(r.rest, "()"): // the definition of a function
			r.skip(2)
			command = shellCommand{}
		case strings.HasPrefix(r.rest, "(("): // arithmetic, in which << is no here-document
			r.forget(r.arithmetic())
		case strings.IndexByte("\n;&|()", c) >= 0:
			r.skip(1)
			finish()
			if c == '\n' {
				r.skipHeredocs()
			}
		case strings.HasPrefix(r.rest, "<("), strings.HasPrefix(r.rest, ">("):
			command.line = cmp.Or(command.line, r.line)
			r.skip(2)
			r.commands(')', depth+1)
			command.words = append(command.words, unknownText)
		case isRedirection(r.rest):
			r.redirection(closer, depth)
		default:
			if len(command.words) == 0 {
				command.line = r.line
			}
			r.addWord(&command, closer, depth)
		}
	}
}

// arithmetic removes and returns an expression that begins with a parenthesis.
func (r *shellReader) arithmetic() string {
	open := 0
	for i := range len(r.rest) {
		switch r.rest[i] {
		case '(':
			open++
		case ')':
			if open--; open == 0 {
				return r.skip(i + 1)
			}
		}
	}
	return r.skip(len(r.rest))
}

// forget makes the variables that a text names unknown, because the script may have changed them.
func (r *shellReader) forget(text string) {
	for name := range strings.FieldsFuncSeq(text, func(c rune) bool { return nameLength(string(c)) == 0 }) {
		delete(r.values, name)
	}
}

// beforeCommand are the words after which a command can still begin.
var beforeCommand = strings.Fields("! { if then elif else while until do time exec command env nohup eval export local readonly")

func (r *shellReader) addWord(command *shellCommand, closer byte, depth int) {
	if len(command.words) == 0 && isAssignment(r.rest) {
		r.assignment(closer, depth)
		return
	}
	for _, word := range r.word(closer, depth) {
		if len(command.words) > 0 || !slices.Contains(beforeCommand, word) {
			command.words = append(command.words, word)
		}
	}
}

func isAssignment(text string) bool {
	n := nameLength(text)
	return n > 0 && (strings.HasPrefix(text[n:], "=") || strings.HasPrefix(text[n:], "+="))
}

// assignment reads NAME=WORD or NAME=(WORDS), or the same with +=.
func (r *shellReader) assignment(closer byte, depth int) {
	name, appends := strings.CutSuffix(r.until("="), "+")
	r.skip(1)
	var value string
	if strings.HasPrefix(r.rest, "(") {
		name, value = name+allElements, " "+strings.Join(r.elements(depth), " ")
	} else {
		value = strings.Join(r.word(closer, depth), " ")
	}
	if _, known := r.values[name]; known && appends {
		value = r.value(name) + value
	}
	r.values[name] = value
}

// elements reads the words of an array, with its parentheses.
func (r *shellReader) elements(depth int) (words []string) {
	for r.rest != "" && r.rest[0] != ')' {
		switch {
		case r.rest[0] == '#':
			r.until("\n")
		case strings.IndexByte(separators, r.rest[0]) >= 0:
			r.skip(1)
		default:
			words = append(words, r.word(')', depth)...)
		}
	}
	r.skip(1)
	return words
}

func isRedirection(text string) bool {
	text = strings.TrimLeft(text, "0123456789")
	return text != "" && (text[0] == '<' || text[0] == '>')
}

func (r *shellReader) redirection(closer byte, depth int) {
	r.until("<>")
	operator := r.skip(len(r.rest) - len(strings.TrimLeft(r.rest, "<>&|-")))
	r.rest = strings.TrimLeft(r.rest, " \t")
	target := strings.Join(r.word(closer, depth), " ")
	if operator == "<<" || operator == "<<-" {
		r.heredocs = append(r.heredocs, target)
	}
}

func (r *shellReader) skipHeredocs() {
	for len(r.heredocs) > 0 && r.rest != "" {
		if strings.TrimLeft(r.until("\n"), "\t") == r.heredocs[0] {
			r.heredocs = r.heredocs[1:]
		}
		r.skip(1)
	}
}

// separators end a word.
const separators = " \t\n;&|()<>"

// word reads one word. An array, or a variable outside of quotes, can make several of it.
func (r *shellReader) word(closer byte, depth int) (words []string) {
	var text strings.Builder
	var quoted, hadQuotes, hadArray bool
	endsWord := func(c byte) bool { return c == closer || strings.IndexByte(separators, c) >= 0 }
	for r.rest != "" && (quoted || !endsWord(r.rest[0])) {
		switch c := r.skip(1); {
		case c == `\`:
			text.WriteString(strings.TrimPrefix(r.skip(1), "\n"))
		case c == `"`:
			quoted, hadQuotes = !quoted, true
		case c == "'" && !quoted:
			text.WriteString(r.until("'"))
			r.skip(1)
			hadQuotes = true
		case c == "`":
			r.commands('`', depth+1)
			text.WriteString(unknownText)
		case c == "$" && quoted && !isArray(r.rest):
			text.WriteString(r.expansion(depth))
		case c == "$":
			hadArray = hadArray || isArray(r.rest)
			for _, letter := range r.expansion(depth) {
				if !strings.ContainsRune(" \t\n", letter) {
					text.WriteRune(letter)
				} else if text.Len() > 0 {
					words = append(words, text.String())
					text.Reset()
				}
			}
		default:
			text.WriteString(c)
		}
	}
	mayBeEmpty := hadQuotes && !hadArray
	if text.Len() > 0 || mayBeEmpty {
		words = append(words, text.String())
	}
	return words
}

// isArray reports whether the text after a $ is all elements of an array.
func isArray(text string) bool {
	text, braces := strings.CutPrefix(text, "{")
	return braces && strings.HasPrefix(text[nameLength(text):], allElements)
}

// expansion reads what follows a $, and returns its value or unknownText.
func (r *shellReader) expansion(depth int) string {
	name := r.skip(nameLength(r.rest))
	switch {
	case name != "":
	case strings.HasPrefix(r.rest, "(("):
		r.arithmetic()
	case strings.HasPrefix(r.rest, "("):
		r.skip(1)
		r.commands(')', depth+1)
	case strings.HasPrefix(r.rest, "{"):
		name = r.until("}")[1:]
		r.skip(1)
	}
	return r.value(name)
}

// value returns the value of a variable, or unknownText.
func (r *shellReader) value(name string) string {
	value, known := r.values[name]
	if r.expanded += len(value); !known || r.expanded > maxExpandedBytes {
		return unknownText
	}
	return value
}

// nameLength returns the length of the name of a variable with which a text begins.
func nameLength(text string) int {
	return len(text) - len(strings.TrimLeft(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"))
}
