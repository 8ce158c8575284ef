package project

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
)

// Encoding a parsed file again would lose its comments and layout. Instead, this file proposes small
// text edits for the ways in which YAML can be written, and accepts the first that parses as intended.

// setVolumeItem replaces the volume item with index at, or adds one if at is negative. f is the parsed data.
func setVolumeItem(data []byte, f *file, profile string, at int, item string) (_ []byte, ok bool) {
	text, encode := editableText(data)
	e := newTextEditor(text)
	root, _ := f.doc.Root() // parse has checked it
	keys := []string{"defaults", keyVolume}
	if profile != "" {
		keys = []string{"profiles", profile, keyVolume}
	}
	keyLine, value, missing := descend(root, keys)
	var want []string
	switch {
	case len(missing) > 0:
		e.proposeKeys(keyLine, value, missing, item)
	case at >= 0:
		want = slices.Delete(itemTexts(value), at, at+1)
		e.proposeReplacement(value.Items()[at], item)
	default:
		want = itemTexts(value)
		e.proposeItem(keyLine, value, item)
	}
	want = append(want, item)
	slices.Sort(want)
	for _, proposal := range e.proposals {
		after, err := parse(FileName, encode(proposal))
		if err != nil {
			continue
		}
		newRoot, _ := after.doc.Root()
		_, items, _ := descend(newRoot, keys)
		hasItems := slices.Equal(slices.Sorted(slices.Values(itemTexts(items))), want)
		if hasItems && slices.Equal(otherValues(root, ""), otherValues(newRoot, "")) {
			return encode(proposal), true
		}
	}
	return nil, false
}

// editableText returns a file's text, and a function that restores its UTF-8 byte order mark. UTF-16
// becomes UTF-8.
func editableText(data []byte) (string, func(string) []byte) {
	mark := valueIf(bytes.HasPrefix(data, []byte("\uFEFF")), "\uFEFF")
	return strings.TrimSuffix(textfile.UTF8(data), "\x1a"), func(s string) []byte { return []byte(mark + s) }
}

// descend follows keys as far as they exist. It returns the last key's line (or 0) and value.
func descend(value yamlconf.Value, keys []string) (line int, _ yamlconf.Value, missing []string) {
	for i, name := range keys {
		found := false
		for key, child := range value.Pairs() {
			if found = key.Text() == name; found {
				line, value = key.Line(), child
				break
			}
		}
		if !found {
			return line, value, keys[i:]
		}
	}
	return line, value, nil
}

func itemTexts(list yamlconf.Value) (texts []string) {
	for _, item := range list.Items() {
		if text := volumeText(item); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// otherValues returns all scalars outside of volume lists, with their key paths.
func otherValues(value yamlconf.Value, path string) (all []string) {
	switch {
	case value.IsMapping():
		for key, child := range value.Pairs() {
			if key.Text() != keyVolume {
				all = append(all, otherValues(child, path+"/"+key.Text())...)
			}
		}
	case value.IsList():
		for _, item := range value.Items() {
			all = append(all, otherValues(item, path)...)
		}
	case !value.IsNull():
		all = append(all, path+"="+value.Text())
	}
	return all
}

// textEditor collects edited versions of a text. Line numbers start at 1.
type textEditor struct {
	lines     []string // with their endings; lines[0] is empty
	newline   string
	proposals []string
}

func newTextEditor(text string) *textEditor {
	const ending = `\r\r\n|\r\n|\r|\n` // as in textfile.Decode
	lines := regexp.MustCompile(`[^\r\n]*(?:`+ending+`)|[^\r\n]+`).FindAllString(text, -1)
	return &textEditor{lines: append([]string{""}, lines...), newline: cmp.Or(regexp.MustCompile(ending).FindString(text), "\n")}
}

func (e *textEditor) splitBefore(line int) (before, rest string) {
	line = min(line, len(e.lines))
	return strings.Join(e.lines[:line], ""), strings.Join(e.lines[line:], "")
}

// insertAfter proposes new lines.
func (e *textEditor) insertAfter(line int, added ...string) {
	before, rest := e.splitBefore(line + 1)
	if before != "" && strings.TrimRight(before, "\r\n") == before {
		before += e.newline
	}
	e.proposals = append(e.proposals, before+strings.Join(added, e.newline)+e.newline+rest)
}

// replaceFrom proposes to replace each of the first few occurrences of old, starting at a line.
func (e *textEditor) replaceFrom(line int, old, replacement string) {
	const maxOccurrences = 8
	before, rest := e.splitBefore(line)
	for range maxOccurrences {
		skipped, after, found := strings.Cut(rest, old)
		if !found {
			return
		}
		e.proposals = append(e.proposals, before+skipped+replacement+after)
		before, rest = before+skipped+old, after
	}
}

func (e *textEditor) indentOf(line int) string {
	text := strings.TrimRight(e.lines[min(line, len(e.lines)-1)], "\r\n")
	return strings.TrimSuffix(text, strings.TrimLeftFunc(text, textfile.Blank))
}

// endOfBlock returns the last line that is indented below the key on a line.
func (e *textEditor) endOfBlock(keyLine int) int {
	last := keyLine
	for line := keyLine + 1; line < len(e.lines); line++ {
		switch text := strings.TrimFunc(e.lines[line], textfile.Blank); {
		case text == "":
		case keyLine == 0, len(e.indentOf(line)) > len(e.indentOf(keyLine)):
			last = line
		case text[0] != '#':
			return last
		}
	}
	return last
}

// proposeKeys adds nested keys with a list of one item to a mapping, whose own key is on keyLine.
func (e *textEditor) proposeKeys(keyLine int, mapping yamlconf.Value, keys []string, item string) {
	indent, firstLine := "", keyLine+1
	if keyLine > 0 {
		indent = e.indentOf(keyLine) + "  "
	}
	for key := range mapping.Pairs() {
		indent, firstLine = e.indentOf(key.Line()), key.Line()
		break
	}
	var block []string
	for _, key := range keys {
		block = append(block, indent+key+":")
		indent += "  "
	}
	block = append(block, indent+"- "+blockScalar(item))
	e.insertAfter(e.endOfBlock(keyLine), block...)
	e.insertAfter(firstLine-1, block...)
	flow := fmt.Sprintf("%s: [%q]%s", strings.Join(keys, ": {"), item, strings.Repeat("}", len(keys)-1))
	e.replaceFrom(keyLine, "{}", "{"+flow+"}")
	e.replaceFrom(keyLine, "{", "{"+flow+", ")
}

// proposeItem adds an item to the value of the key on keyLine.
func (e *textEditor) proposeItem(keyLine int, value yamlconf.Value, item string) {
	quoted := strconv.Quote(item)
	items := value.Items()
	switch {
	case isEmpty(value):
		e.insertAfter(e.endOfBlock(keyLine), e.indentOf(keyLine)+"  - "+blockScalar(item))
		for _, empty := range []string{"[]", "[ ]", "{}", `""`, "''", "null", "~"} {
			e.replaceFrom(keyLine, empty, "["+quoted+"]")
		}
	case value.IsList():
		last := items[len(items)-1]
		e.insertAfter(last.Line(), e.indentOf(last.Line())+"- "+blockScalar(item))
		e.replaceFrom(last.Line(), "]", ", "+quoted+"]")
		e.replaceFrom(keyLine, "[", "["+quoted+", ")
	case !value.IsMapping():
		e.replaceFrom(keyLine, asWritten(value), fmt.Sprintf("[%q, %s]", value.Text(), quoted))
	}
}

func (e *textEditor) proposeReplacement(old yamlconf.Value, item string) {
	if old.IsMapping() {
		for key, value := range old.Pairs() {
			for _, colon := range []string{":", ": "} {
				e.replaceFrom(key.Line(), key.Text()+colon+value.Text(), strconv.Quote(item))
			}
		}
		return
	}
	e.replaceFrom(old.Line(), old.Text(), item)
	e.replaceFrom(old.Line(), asWritten(old), strconv.Quote(item))
}

// asWritten returns a scalar with its quotes. It does not restore escape sequences.
func asWritten(value yamlconf.Value) string {
	if value.Quote() == 0 {
		return value.Text()
	}
	return string(value.Quote()) + value.Text() + string(value.Quote())
}

// blockScalar quotes an item of a block list if necessary.
func blockScalar(item string) string {
	if regexp.MustCompile(`^[\w./][\w./=:,{}+-]*$`).MatchString(item) {
		return item
	}
	return strconv.Quote(item)
}
