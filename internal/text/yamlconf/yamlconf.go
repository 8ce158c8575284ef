package yamlconf

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/text/textfile"
)

// ErrTooLarge means that a file is larger than MaxSize. This is checked before parsing, because
// aliases can make the parsed document much larger.
var ErrTooLarge = errors.New("configuration file too large")

// MaxSize is the maximum size of a configuration file in bytes. A thousand devices with twenty
// labels each need half of it.
const MaxSize = 1 << 20

// Decode is Parse followed by Document.Decode, for callers that show no notices. Errors have the form
// "path:line: message"; path is not used otherwise.
func Decode(path string, data []byte, v any) error {
	d, err := Parse(path, data)
	if err != nil {
		return err
	}
	return d.Decode(v)
}

// DecodeLoose is Decode for files that other programs also use: it ignores unknown keys. Known keys can
// have any letter case, and - for _.
func DecodeLoose(path string, data []byte, v any) error {
	d, err := Parse(path, data)
	if err != nil {
		return err
	}
	return decoder{Document: d, loose: true}.top(v)
}

// Error is an error in a configuration file. Line starts at 1 and is 0 if unknown.
type Error struct {
	Path string
	Line int
	What string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %s", e.Path, e.What)
	}
	return fmt.Sprintf("%s:%d: %s", e.Path, e.Line, e.What)
}

// SetKey sets a top-level key in the document data to a text. It replaces the line of the key, or
// adds a line at the start, and keeps everything else including comments. It returns an error if
// the key is not on a line of its own. The result is UTF-8. path is used for the error only.
func SetKey(path string, data []byte, key, value string) ([]byte, error) {
	if clean := textfile.Decode(data); clean != strings.ReplaceAll(string(data), "\r\n", "\n") {
		data = []byte(clean)
	}
	line := []byte(scalar(key) + ": " + scalar(value) + "\n")
	at := regexp.MustCompile(`(?m)^(["']?)` + regexp.QuoteMeta(key) + `(["']?)[\pZ\t]*:.*(\r?\n|\z)`).FindIndex(data)
	if at == nil {
		at = []int{0, 0}
		if begin := regexp.MustCompile(`(?m)^---[ \t]*\r?\n`).FindIndex(data); begin != nil {
			at = []int{begin[1], begin[1]}
		}
	}
	out := slices.Concat(data[:at[0]], line, data[at[1]:])
	before, after := map[string]any{}, map[string]any{}
	if err := DecodeLoose(path, data, &before); err != nil {
		return nil, err
	}
	if err := DecodeLoose(path, out, &after); err != nil || after[key] != value {
		return nil, fmt.Errorf("%s: %s is not on a line of its own; edit the file and set it to %s", path, key, value)
	}
	delete(before, key)
	delete(after, key)
	if !reflect.DeepEqual(before, after) {
		return nil, fmt.Errorf("%s: %s cannot be set automatically; edit the file and set it to %s", path, key, value)
	}
	return out, nil
}
