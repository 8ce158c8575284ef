package model

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxJobName limits JobSpec.Name, in characters, so that the limit is the same for each script.
const MaxJobName = 64

// CheckJobName returns an error if a text cannot be the name of a job. The empty text is valid. The lease
// table calls it, so it uses only classes of characters that no version of Unicode changes.
func CheckJobName(name string) error {
	switch n := utf8.RuneCountInString(name); {
	case !utf8.ValidString(name):
		return errors.New("the name is not UTF-8; convert it")
	case n > MaxJobName:
		return fmt.Errorf("the name has %d characters; use at most %d", n, MaxJobName)
	case strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("the name %q contains a control character; remove it", name)
	case strings.Trim(name, " ") != name: // a list would not show why its filter does not match
		return fmt.Errorf("the name %q begins or ends with a space; remove it", name)
	}
	return nil
}
