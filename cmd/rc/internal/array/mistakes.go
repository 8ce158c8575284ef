package array

import (
	"cmp"
	"math/big"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"rcd/internal/text/textfmt"
)

// These checks find spellings of --each that are valid, and probably do not mean what their author expects.

// shortNumber is a number that a person types. Its length limits the arithmetic.
const shortNumber = ` *(-?[0-9]{1,18}(?:\.[0-9]{1,18})?) *`

var (
	colonRange  = lazyPattern(`^` + shortNumber + `:` + shortNumber + `(?::` + shortNumber + `)?$`)
	pythonRange = lazyPattern(`^(?:np\.|numpy\.)?a?range\((?:` + shortNumber + `,)?` + shortNumber + `(?:,` + shortNumber + `)?\)$`)
	// otherFunction makes values in Hydra or NumPy.
	otherFunction = lazyPattern(`^(?:np\.|numpy\.)?(?:a?range|choice|interval|glob|linspace|logspace)\(.*\)$`)
	// quotedItem is the end of an item in quotes, as in 'a,b' or betas='a,b'.
	quotedItem = lazyPattern(`(^|=) *(?:'([^']+)'|"([^"]+)"|[‘“„]([^‘’“”]+)[’”“]) *$`)
)

// checkList warns of a list that has other values than it seems to have.
func (e *Each) checkList(name, list string, values []string) {
	if strings.HasSuffix(list, ",") && !strings.HasSuffix(list, `\,`) && values[0] != "" {
		e.warn("--each %s ends with a comma, which adds no value; for a job with an empty value, put the comma first: %s",
			name, textfmt.ShellWord(textfmt.Ellipsis(name+"=,"+strings.TrimSuffix(list, ","), 60)))
	}
	if spelling := withoutQuotes(list); spelling != "" {
		e.warn("--each %s has %s: quotes stay in a value, and do not protect a comma; for the values without quotes, write --each %s",
			name, textfmt.Count(len(values), "value"), textfmt.ShellWord(textfmt.Ellipsis(name+"="+spelling, 500)))
		return
	}
	for _, value := range values {
		if spelling := rangeSpelling(value, len(values) == 1); spelling != "" {
			e.warn("--each %s: %q is one value; for a range, write %[1]s=%[3]s, which includes both ends", name, value, spelling)
			return
		}
		if otherFunction().MatchString(value) {
			e.warn("--each %s: %.60q is one value; write a list such as a,b,c, or a range such as 0-8:2", name, value)
			return
		}
	}
	if len(values) != 1 {
		return
	}
	if inner := strings.Trim(values[0], "{}"); inner != values[0] && rangeForm().MatchString(inner) {
		e.warn("--each %s: %.60q is one value; for a range, write %[1]s=%.60[3]s", name, values[0], inner)
	} else if strings.ContainsAny(values[0], " ;*[{") {
		e.warn("--each %s has only one value, %.60q; separate values with commas", name, values[0])
	}
}

// withoutQuotes returns how rc writes a list whose items are in quotes, as for Hydra or Python, or "".
func withoutQuotes(list string) string {
	var items []string
	found := false
	for rest := splitList(list); len(rest) > 0; {
		parts := quotedParts(rest)
		item := strings.Join(rest[:parts], `\,`)
		switch m := quotedItem().FindStringSubmatch(item); {
		case m != nil && (parts > 1 || m[1] == ""): // a program may need the quotes of tag='a'
			item, found = quotedItem().ReplaceAllString(item, "$1$2$3$4"), true
		default:
			item = strings.Join(rest[:parts], ",")
		}
		items, rest = append(items, item), rest[parts:]
	}
	if !found {
		return ""
	}
	return strings.Join(items, ",")
}

// quotedParts returns the number of items up to the partner of a lone quote in the first, or 1.
func quotedParts(items []string) int {
	const quotes = `'"‘’“”„`
	if at := strings.IndexAny(items[0], quotes); at < 0 || at != strings.LastIndexAny(items[0], quotes) {
		return 1
	}
	return 2 + slices.IndexFunc(items[1:], func(item string) bool { return strings.ContainsAny(item, quotes) })
}

// rangeSpelling returns how rc writes a range of another tool, or "". In a list, 3:4 is rather a ratio or a
// time, so it counts only alone.
func rangeSpelling(value string, alone bool) string {
	m := pythonRange().FindStringSubmatch(value)
	excludesEnd := m != nil
	if m == nil && alone {
		m = colonRange().FindStringSubmatch(value)
	}
	if m == nil {
		return ""
	}
	first, last, step := cmp.Or(m[1], "0"), m[2], cmp.Or(m[3], "1")
	from, to, by := exact(first), exact(last), exact(step)
	if from.Cmp(to) >= 0 || by.Sign() <= 0 {
		return ""
	}
	if excludesEnd {
		steps := new(big.Rat).Sub(to, from)
		steps.Quo(steps, by)
		whole := new(big.Int).Sub(steps.Num(), big.NewInt(1)) // so that an exact quotient loses a step
		to.SetInt(whole.Quo(whole, steps.Denom()))
		to.Add(from, to.Mul(to, by))
		decimals, _ := to.FloatPrec()
		last = to.FloatString(decimals)
	}
	if step == "1" && !strings.Contains(first+last, ".") {
		return first + "-" + last
	}
	return first + "-" + last + ":" + step
}

func isSpreadsheet(path string) bool {
	ending := strings.ToLower(filepath.Ext(path))
	return ending == ".csv" || ending == ".tsv"
}

// looksLikeTable reports whether the lines of a file for one name seem to be rows.
func looksLikeTable(path string, lines []string) bool {
	header := strings.FieldsFunc(lines[0], func(r rune) bool { return strings.ContainsRune(separators, r) })
	named := !slices.ContainsFunc(header, func(word string) bool { return !isName(strings.Trim(word, `" `)) })
	divided := !slices.ContainsFunc(lines, func(line string) bool { return !strings.ContainsAny(line, separators) })
	if isSpreadsheet(path) {
		return len(lines) > 1 && (named || divided)
	}
	return len(lines) > 1 && named && divided
}

// numbersBelowName reports whether the first line of a file has a cell with the parameter's name, and
// all other lines have a number in that column. Such a line is a header in any kind of file.
func numbersBelowName(name string, lines []string) bool {
	separator := separatorOf(lines[0])
	column := slices.IndexFunc(looseRow(lines[0], separator).cells, func(c cell) bool { return strings.EqualFold(nameOf(c.text), name) })
	lacksNumber := func(line string) bool {
		cells := looseRow(line, separator).cells
		return column >= len(cells) || !isNumber(cells[column].text)
	}
	return column >= 0 && len(lines) > 1 && !slices.ContainsFunc(lines[1:], lacksNumber)
}

// startsWithHeader reports whether the first line of a file for one name looks like a header: it is
// that name, or it names several columns and the next line has as many cells with a number.
func startsWithHeader(name string, lines []string) bool {
	if len(lines) < 2 {
		return false
	}
	separator := separatorOf(lines[0])
	header, first := looseRow(lines[0], separator), looseRow(lines[1], separator)
	headings := header.values()
	if len(headings) == 1 {
		return strings.EqualFold(nameOf(headings[0]), name)
	}
	named := len(headings) > 1 && !slices.ContainsFunc(headings, func(text string) bool { return !isName(text) })
	return named && len(first.cells) == len(header.cells) && slices.ContainsFunc(first.values(), isNumber)
}

// valuesOfWord returns the values of a word of the command that is only {NAME}, or nil.
func (e *Each) valuesOfWord(word string) []string {
	for _, a := range e.Axes {
		if word == "{"+a.Name+"}" {
			return a.Values
		}
	}
	return nil
}

// CheckCommand warns of values that do not fit their place in the words of a command. It refuses none: the
// name of a program can contain a space, and only the host knows whether it exists.
func (e *Each) CheckCommand(command []string) {
	if len(command) == 0 {
		return
	}
	for i, word := range command[1:] {
		values, before := e.valuesOfWord(word), command[i]
		isOption := strings.HasPrefix(before, "-") && before != "--" && !strings.Contains(before, "=")
		hasOptions := slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, "-") && !plainNumber().MatchString(v) })
		if isOption && !hasOptions && slices.Contains(values, "") {
			e.warn("%s is omitted when empty, which leaves %.60s without a value; to pass an empty one, write %.60[2]s=%[1]s", word, before)
		}
	}
	programs := e.valuesOfWord(command[0])
	hasSpace := func(value string) bool { return strings.ContainsFunc(value, unicode.IsSpace) }
	if at := slices.IndexFunc(programs, hasSpace); at >= 0 {
		e.warn("%s becomes one word, so %.60q is not a program with arguments; for shell lines use: -- sh -c %s",
			command[0], programs[at], textfmt.ShellWord(strings.Join(command, " ")))
	}
}
