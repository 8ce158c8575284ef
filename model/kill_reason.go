package model

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxKillReason is the maximum length of a kill reason in bytes. It is small because every member
// of a killed array stores a copy.
const maxKillReason = 256

// CheckKillReason returns an error if a user's reason for a kill is too long or is not one line of
// text.
func CheckKillReason(reason string) error {
	if len(reason) > maxKillReason {
		return fmt.Errorf("the reason is longer than %d bytes; shorten it", maxKillReason)
	}
	if !utf8.ValidString(reason) || strings.ContainsFunc(reason, unicode.IsControl) {
		return errors.New("the reason contains a control character or is not UTF-8; use one line of text")
	}
	return nil
}
