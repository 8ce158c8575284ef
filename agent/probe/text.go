package probe

import (
	"strings"
	"unicode"

	"rcd/internal/textfmt"
)

// MaxText limits the key and the value of a label in bytes, like the lease table.
const MaxText = 1024

// Text returns a text from a driver, the kernel or a script as one line of at most MaxText bytes, in which ? replaces
// control characters and bytes that are not UTF-8. A controller cannot decode a message with such bytes, and NVML
// returns them as the name of a GPU on WSL2.
func Text(raw string) string {
	return textfmt.Bytes(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(raw, "?")), MaxText)
}
