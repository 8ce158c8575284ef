package model

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxJobName limits JobSpec.Name. It counts characters instead of bytes, so that the limit is the
// same for every writing system.
const MaxJobName = 64

// CheckJobName returns an error if name is not a valid job name. An empty name is valid. The
// replicated state machine calls this function and must get the same result in every build, so it
// uses only character classes that are the same in every Unicode version.
func CheckJobName(name string) error {
	switch n := utf8.RuneCountInString(name); {
	case !utf8.ValidString(name):
		return errors.New("the name is not UTF-8; convert it")
	case n > MaxJobName:
		return fmt.Errorf("the name has %d characters; use at most %d", n, MaxJobName)
	case strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("the name %q contains a control character; remove it", name)
	case strings.Trim(name, " ") != name: // such a space is invisible in job lists, but breaks filters by name
		return fmt.Errorf("the name %q begins or ends with a space; remove it", name)
	}
	return nil
}
