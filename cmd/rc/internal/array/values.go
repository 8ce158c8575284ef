package array

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/big"
	"regexp"
	"strings"
	"sync"

	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

const number = `(-?[0-9]+(?:\.[0-9]+)?)`

var (
	// rangeForm is FIRST-LAST:STEP as in Slurm, or FIRST..LAST..STEP as in bash. Word processors turn the
	// hyphen into a dash.
	rangeForm = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^` + number + ` *(?:-|–|—|\.\.) *` + number + `(?:(?::|\.\.)` + number + `)?(%[0-9]+)?$`)
	})
	// otherRange is a range of something else, such as dates or 1e-5..1e-3.
	otherRange = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[-+.eE0-9]*[0-9]\.\.+[-+0-9][-+.eE0-9:]*$|^[.0-9]+[eE]-?[0-9]+-[.0-9]+[eE]-?[0-9]+$`)
	})
	month = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[12][0-9]{3}-(0[1-9]|1[0-2])$|^(0[1-9]|1[0-2])-(19|20)[0-9]{2}$`)
	})
	unescaped = strings.NewReplacer(`\,`, ",", `\-`, "-", `\@`, "@")
)

// listValues returns the values of a list whose items can be ranges. A comma at its start gives an empty value.
func listValues(list string) ([]string, error) {
	var values []string
	if rest, ok := strings.CutPrefix(list, ","); ok {
		values, list = []string{""}, rest
	}
	items, room := splitList(list), model.MaxValuesBytes
	for i, item := range items {
		item = strings.TrimFunc(item, textfile.Blank)
		switch parts := rangeForm().FindStringSubmatch(item); {
		case item == "" && i > 0 && i == len(items)-1: // as tr and printf write a list
		case item == "":
			return nil, errors.New("a value is empty; write a list such as a,b,c, a range such as 0-9, or @FILE, and a comma before the list for an empty value")
		case len(item) > model.MaxValuesBytes:
			return nil, errTooLong
		case parts != nil && !month().MatchString(item):
			more, err := rangeValues(item, parts[1], parts[2], parts[3], parts[4], room)
			if err != nil {
				return nil, err
			}
			for _, value := range more {
				room -= len(value)
			}
			values = append(values, more...)
		case otherRange().MatchString(item):
			return nil, fmt.Errorf("%q is not a range of plain numbers; list the values, or put them into a file and use @FILE", item)
		default:
			values = append(values, unescaped.Replace(item))
		}
		if len(values) > model.MaxMembers {
			return nil, errTooMany
		}
	}
	return values, nil
}

var errTooMany = fmt.Errorf("there are more than %d values, the limit for an array; divide them among several arrays", model.MaxMembers)

var errTooLong = fmt.Errorf("the values exceed %d KiB, the limit for an array; shorten them, or divide them among several arrays", model.MaxValuesBytes>>10)

// splitList splits a list at line breaks, and at commas that are neither escaped nor inside brackets, as in
// [64,64],[128,128]. It stops when there are too many items for an array.
func splitList(list string) (items []string) {
	for i, start := 0, 0; i <= len(list) && len(items) <= model.MaxMembers+1; i++ {
		escaped := i > 0 && list[i-1] == '\\'
		switch {
		case i == len(list), list[i] == '\n', list[i] == ',' && !escaped:
			items, start = append(items, list[start:i]), i+1
		case strings.IndexByte("([{", list[i]) >= 0:
			i += closingBracket(list[i:])
		}
	}
	return items
}

// closingBracket returns the offset of the bracket that closes the one at the start of a line, or 0.
func closingBracket(text string) int {
	depth := 0
	for i := 0; i < len(text) && text[i] != '\n'; i++ {
		switch text[i] {
		case '(', '[', '{':
			depth++
		case ')', ']', '}':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return 0
}

// exact returns the value of a text that matches number.
func exact(text string) *big.Rat {
	r, _ := new(big.Rat).SetString(text + "e0") // with an exponent, 010 is not octal
	return r
}

// rangeValues returns the numbers from first to last. They are exact: 0.1-0.3:0.1 ends with 0.3. They are
// padded with zeros if a bound is. step and atOnce may be "". Together they have at most room bytes.
func rangeValues(item, first, last, step, atOnce string, room int) ([]string, error) {
	digits, decimals := 0, 0
	for i, text := range []string{first, last, step} {
		whole, fraction, _ := strings.Cut(strings.TrimPrefix(text, "-"), ".")
		decimals = max(decimals, len(fraction))
		if i < 2 && len(whole) > 1 && whole[0] == '0' {
			digits = max(digits, len(whole))
		}
	}
	from, to, by := exact(first), exact(last), exact(cmp.Or(step, "1"))
	item, first, last = textfmt.Ellipsis(item, 60), textfmt.Ellipsis(first, 30), textfmt.Ellipsis(last, 30) // for messages
	literal := "for a single value, write '" + first + `\-` + last + "'"
	switch {
	case atOnce != "":
		return nil, fmt.Errorf("ranges do not support %q; use --at-once %s", atOnce, atOnce[1:])
	case from.Cmp(to) > 0:
		return nil, fmt.Errorf("the range %q ends before it starts; write %s-%s, or %s", item, last, first, literal)
	case by.Sign() <= 0:
		return nil, fmt.Errorf("the step of %q must be above 0", item)
	case step == "" && decimals > 0:
		return nil, fmt.Errorf("the range %q needs a step, such as %s:0.%s1; %s", item, item, strings.Repeat("0", decimals-1), literal)
	}
	steps := new(big.Rat).Sub(to, from)
	if steps.Quo(steps, by).Cmp(big.NewRat(model.MaxMembers, 1)) >= 0 {
		return nil, fmt.Errorf("the range %q has more than %d values, the limit for an array; divide it among several arrays", item, model.MaxMembers)
	}
	var values []string
	for at := from; at.Cmp(to) <= 0; at.Add(at, by) {
		text, negative := strings.CutPrefix(at.FloatString(decimals), "-")
		whole, _, _ := strings.Cut(text, ".")
		text = strings.Repeat("0", max(digits-len(whole), 0)) + text
		if negative {
			text = "-" + text
		}
		if room -= len(text); room < 0 {
			return nil, errTooLong
		}
		values = append(values, text)
	}
	return values, nil
}

// fileText returns the text of a table, with \n at the end of its lines.
func fileText(file io.Reader) (string, error) {
	data, err := textfile.ReadAll(file, textfile.MaxSize)
	if err != nil {
		return "", err
	}
	text, err := textfile.Text(data)
	if err != nil {
		return "", fmt.Errorf("%w (in a spreadsheet, save it as CSV UTF-8)", err)
	}
	return text, nil
}

var errNoValues = errors.New("the file has no values; write one per line")

// fileValues returns the lines of a file, each as one cell without the space around it, and how many comments it
// has left out.
func fileValues(file io.Reader) (values []row, comments int, err error) {
	data, err := textfile.ReadAll(file, textfile.MaxSize)
	if err != nil {
		return nil, 0, err
	}
	room, number := model.MaxValuesBytes, 0
	for line := range strings.Lines(textfile.Decode(data)) {
		number++
		switch line = strings.TrimFunc(line, textfile.Blank); {
		case line == "":
		case formulaError().MatchString(line):
			return nil, 0, lineError(number, formulaAdvice, line)
		case line[0] == '#':
			comments++
		case len(values) == model.MaxMembers:
			return nil, 0, errTooMany
		default:
			if err := textfile.Check(line, number); err != nil {
				return nil, 0, err
			}
			if strings.HasPrefix(line, `\#`) {
				line = line[1:]
			}
			room -= len(line)
			if room < 0 {
				return nil, 0, errTooLong
			}
			values = append(values, row{number, []cell{{text: line}}})
		}
	}
	if len(values) == 0 {
		return nil, 0, errNoValues
	}
	return values, comments, nil
}
