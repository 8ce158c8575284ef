package array

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/big"
	"regexp"
	"strings"
	"sync"

	"rcd/internal/textfile"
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

// ListValues returns the values of a list whose items can be ranges, such as 1-3,7. It reads no file.
func ListValues(list string) ([]string, error) {
	var values []string
	items := splitList(list)
	for i, item := range items {
		item = strings.TrimFunc(item, textfile.Blank)
		switch parts := rangeForm().FindStringSubmatch(item); {
		case item == "" && i > 0 && i == len(items)-1: // as tr and printf write a list
		case item == "":
			return nil, errors.New("a value is empty; write a list such as a,b,c, a range such as 0-9, or @FILE")
		case parts != nil && !month().MatchString(item):
			more, err := rangeValues(item, parts[1], parts[2], parts[3], parts[4])
			if err != nil {
				return nil, err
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

var errTooMany = fmt.Errorf("there are more than %d values, the limit of an array; divide them among several arrays", model.MaxMembers)

// splitList splits a list at line breaks, and at commas that are neither escaped nor inside brackets, as in
// [64,64],[128,128].
func splitList(list string) (items []string) {
	for i, start := 0, 0; i <= len(list); i++ {
		switch {
		case i == len(list) || list[i] == '\n' || list[i] == ',' && (i == 0 || list[i-1] != '\\'):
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

// rangeValues returns the numbers from first to last. They are exact: 0.1-0.3:0.1 ends with 0.3. They are
// padded with zeros if a bound is. step and atOnce may be "".
func rangeValues(item, first, last, step, atOnce string) ([]string, error) {
	digits, decimals := 0, 0
	for i, text := range []string{first, last, step} {
		whole, fraction, _ := strings.Cut(strings.TrimPrefix(text, "-"), ".")
		if decimals = max(decimals, len(fraction)); i < 2 && len(whole) > 1 && whole[0] == '0' {
			digits = max(digits, len(whole))
		}
	}
	exact := func(text string) *big.Rat { r, _ := new(big.Rat).SetString(text + "e0"); return r } // with an exponent, 010 is not octal
	from, to, by := exact(first), exact(last), exact(cmp.Or(step, "1"))
	literal := "for a single value, write '" + first + `\-` + last + "'"
	switch {
	case atOnce != "":
		return nil, fmt.Errorf("a range has no %q; use --at-once %s", atOnce, atOnce[1:])
	case from.Cmp(to) > 0:
		return nil, fmt.Errorf("the range %q ends before it starts; write %s-%s, or %s", item, last, first, literal)
	case by.Sign() <= 0:
		return nil, fmt.Errorf("the step of %q must be above 0", item)
	case step == "" && decimals > 0:
		return nil, fmt.Errorf("the range %q needs a step, such as %s:0.%s1; %s", item, item, strings.Repeat("0", decimals-1), literal)
	}
	steps := new(big.Rat).Sub(to, from)
	if steps.Quo(steps, by).Cmp(big.NewRat(model.MaxMembers, 1)) >= 0 {
		return nil, fmt.Errorf("the range %q has more than %d values, the limit of an array; divide it among several arrays", item, model.MaxMembers)
	}
	var values []string
	for at := from; at.Cmp(to) <= 0; at.Add(at, by) {
		text, negative := strings.CutPrefix(at.FloatString(decimals), "-")
		whole, _, _ := strings.Cut(text, ".")
		if text = strings.Repeat("0", max(digits-len(whole), 0)) + text; negative {
			text = "-" + text
		}
		values = append(values, text)
	}
	return values, nil
}

// maxFileBytes ends the reading of a wrong file, such as a checkpoint. No request can be as large.
const maxFileBytes = 16 << 20

// fileValues returns the lines of a file without the space around them, and how many comments it has left out.
func fileValues(file io.Reader) (values []string, comments int, err error) {
	data, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if err != nil {
		return nil, 0, err
	}
	if len(data) > maxFileBytes {
		return nil, 0, fmt.Errorf("the file has more than %d MiB; use a text file with one value in each line", maxFileBytes>>20)
	}
	if data, err = textfile.Decode(data); err != nil {
		return nil, 0, err
	}
	if bytes.IndexByte(data, 0) >= 0 {
		return nil, 0, errors.New("the file is not text; save it as text, with one value in each line")
	}
	if err := textfile.CheckUTF8(data); err != nil {
		return nil, 0, err
	}
	const endOfFile = "\x1a" // copy of Windows appends it
	for line := range strings.Lines(strings.TrimSuffix(string(textfile.Unfence(data)), endOfFile)) {
		switch line = strings.TrimFunc(line, textfile.Blank); {
		case line == "":
		case line[0] == '#':
			comments++
		case len(values) == model.MaxMembers:
			return nil, 0, errTooMany
		case strings.HasPrefix(line, `\#`):
			values = append(values, line[1:])
		default:
			values = append(values, line)
		}
	}
	if len(values) == 0 {
		return nil, 0, errors.New("the file has no values; write one in each line")
	}
	return values, comments, nil
}
