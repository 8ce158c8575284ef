package probe

import (
	"strings"
	"unicode"

	"rcd/internal/text/textfmt"
)

// MaxText limits the key and the value of a label in bytes, like the lease table.
const MaxText = 1024

// Text converts a string from a driver, the kernel or a script to one line of at most MaxText
// bytes. It replaces control characters and invalid UTF-8 with "?". A controller cannot decode a
// message that contains invalid UTF-8, which NVML returns as the GPU name on WSL2.
func Text(raw string) string {
	return textfmt.Bytes(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(raw, "?")), MaxText)
}
