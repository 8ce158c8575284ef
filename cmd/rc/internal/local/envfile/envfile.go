package envfile

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"sync"

	"rcd/internal/text/textfile"
)

// File is the content of a .env file.
type File struct {
	// Variables has the last value of each name. Names and values are UTF-8 without NUL characters.
	Variables map[string]string
	// Warning names the first line with a value that a shell would expand. It is "" without such a line.
	Warning string
}

const (
	// maxBytes ends the reading of a wrong file, such as a checkpoint. No request can be as large.
	maxBytes = 4 << 20
	// maxVariablesBytes limits the names and values. It is the highest value of max_env_bytes.
	maxVariablesBytes = 512 << 10
)

// SelectsGPUs reports whether a variable decides which GPUs a program uses. A value that was written
// for another machine would send a job to a GPU that it has not leased.
func SelectsGPUs(name string) bool {
	return strings.HasSuffix(name, "_VISIBLE_DEVICES") || name == "CUDA_DEVICE_ORDER" || name == "GPU_DEVICE_ORDINAL"
}

// Read reads a file or a pipe. Errors and the warning start with the path.
func Read(path string) (*File, error) {
	data, err := textfile.ReadFile(path, maxBytes)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	if err != nil {
		return nil, fmt.Errorf("%q: %w", path, err)
	}
	file, err := parse(data)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", path, err)
	}
	if file.Warning != "" {
		file.Warning = fmt.Sprintf("%q: %s", path, file.Warning)
	}
	return file, nil
}

// parse returns the variables in the bytes of a file. The error is a *textfile.Error.
func parse(data []byte) (*File, error) {
	text, err := decode(data)
	if err != nil {
		return nil, err
	}
	file := &File{Variables: map[string]string{}}
	size := 0
	for line := 1; text != ""; {
		name, v, rest, err := cutEntry(text)
		checked := v.text
		if err != nil { // another encoding is the likely cause
			checked, _, _ = strings.Cut(text, "\n")
		}
		if damage, ok := errors.AsType[*textfile.Error](textfile.Check(checked, line)); ok {
			return nil, &textfile.Error{Line: line, What: damage.What} // a value can contain escaped line breaks
		}
		if err != nil {
			return nil, &textfile.Error{Line: line, What: err.Error()}
		}
		if v.reference {
			return nil, &textfile.Error{Line: line, What: "variables and commands are not expanded; write the full value, or put it in single quotes to pass the $ unchanged"}
		}
		size += len(name) + len(v.text)
		if size > maxVariablesBytes {
			what := fmt.Sprintf("the variables exceed the limit of %d KiB; pass large values in a file", maxVariablesBytes>>10)
			return nil, &textfile.Error{Line: line, What: what}
		}
		if name != "" {
			file.Variables[name] = v.text
		}
		if v.unexpanded && file.Warning == "" {
			file.Warning = fmt.Sprintf("line %d: $, %%, ~ and ` are not expanded; write the full value, or put it in single quotes if this is intended", line)
		}
		line += strings.Count(text[:len(text)-len(rest)], "\n")
		text = rest
	}
	return file, nil
}

// decode returns the text of a file, with \n at the end of lines.
func decode(data []byte) (string, error) {
	text := textfile.Decode(data)
	refuse := func(offset int, what string) (string, error) {
		return "", &textfile.Error{Line: 1 + strings.Count(text[:offset], "\n"), What: what}
	}
	if strings.HasPrefix(text, `{\rtf`) { // the default of TextEdit
		return refuse(0, "the file is rich text; save it as plain text")
	}
	if at := strings.IndexAny(text, "\u2028\u2029"); at >= 0 { // some editors show a new line, others do not
		return refuse(at, "found a Unicode line separator; replace it with a plain line break")
	}
	return text, nil
}

const namePattern = `[A-Za-z_][A-Za-z0-9_.-]*`

var validName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^` + namePattern + `$`) })

// cutEntry reads the first line of text, and further lines up to a closing quote. The name is "" for an
// empty line or a comment.
func cutEntry(text string) (name string, v value, rest string, err error) {
	line, rest, _ := strings.Cut(text, "\n")
	if line := trim(line); line == "" || line[0] == '#' {
		return "", value{}, rest, nil
	}
	left, _, found := strings.Cut(line, "=")
	if !found {
		return "", value{}, "", errors.New("expected NAME=VALUE; start a comment with #, and quote multiline values")
	}
	words := strings.FieldsFunc(left, textfile.Blank)
	exported := len(words) == 2 && words[0] == "export"
	if exported {
		words = words[1:]
	}
	if len(words) != 1 || !validName().MatchString(words[0]) {
		return "", value{}, "", errors.New("expected a name before =; use letters, digits and _, and start with a letter")
	}
	if v, rest, err = cutValue(text[len(left)+1:], exported); err != nil {
		return "", value{}, "", err
	}
	return words[0], v, rest, nil
}

func trim(text string) string { return strings.TrimFunc(text, textfile.Blank) }
