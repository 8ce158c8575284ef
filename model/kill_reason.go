package model

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxKillReason limits the reason of a kill, in bytes. Each member of an array stores it.
const maxKillReason = 256

// CheckKillReason returns why a text cannot be the reason that a user gives for a kill, or nil.
func CheckKillReason(reason string) error {
	if len(reason) > maxKillReason {
		return fmt.Errorf("the reason is longer than %d bytes; shorten it", maxKillReason)
	}
	if !utf8.ValidString(reason) || strings.ContainsFunc(reason, unicode.IsControl) {
		return errors.New("the reason contains a control character or is not UTF-8; use one line of text")
	}
	return nil
}
