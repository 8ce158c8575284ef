package selector

import (
	"math/big"
	"strings"
)

// operand is a parsed side of a comparison.
type operand struct {
	text    string
	number  *big.Rat // times its unit; nil: not a number
	unit    unitKind
	boolean string // "true" or "false" for a word such as Yes or off
	bare    string // without the v of v1.2.3
	version bool   // bare starts with a digit and has two or more dots
	digit   bool   // bare starts with a digit
}

func newOperand(text string) operand {
	text = strings.TrimSpace(text)
	o := operand{text: text, bare: text}
	o.number, o.unit = parseNumber(text)
	o.boolean = parseBoolean(text)
	if len(text) > 1 && (text[0] == 'v' || text[0] == 'V') && isDigit(text[1]) {
		o.bare = text[1:]
	}
	o.digit = o.bare != "" && isDigit(o.bare[0])
	o.version = o.digit && strings.Count(o.bare, ".") >= 2
	return o
}

// equal implements = and !=.
func (r rules) equal(a, b operand) bool {
	if order, ok := r.ordered(a, b); ok {
		return order == 0
	}
	return a.text == b.text
}

// compare implements >= and <=. It returns false for a number and a text.
func (r rules) compare(a, b operand) (int, bool) {
	if order, ok := r.ordered(a, b); ok {
		return order, true
	}
	if r.isNumber(a, b) || r.isNumber(b, a) {
		return 0, false
	}
	return strings.Compare(a.text, b.text), true
}

// ordered compares two numbers, or two versions if the label contains versions or one of them has two
// or more dots. Two spellings of a boolean are equal. It returns false if none of this applies.
func (r rules) ordered(a, b operand) (int, bool) {
	switch {
	case r != legacyRules && a.boolean != "" && a.boolean == b.boolean:
		return 0, true
	case r == versionRules && a.digit && b.digit:
	case r.isNumber(a, b) && r.isNumber(b, a):
		if a.number.IsInt() && b.number.IsInt() {
			return a.number.Num().Cmp(b.number.Num()), true // Rat.Cmp allocates
		}
		return a.number.Cmp(b.number), true
	case !a.digit || !b.digit || !a.version && !b.version:
		return 0, false
	}
	return compareVersions(a.bare, b.bare), true
}

// compareVersions compares versions piece by piece. A piece is a run of digits, compared as a
// number, or a run of other characters, compared as text. A number is greater than a text, and a
// missing piece equals zero. So 550 equals 550.0 and is less than 580.173.02, and 6.8.0 is less
// than 6.8.0-45-generic.
func compareVersions(a, b string) int {
	for {
		var x, y string
		x, a = nextPiece(a)
		y, b = nextPiece(b)
		if x == "" && y == "" {
			return 0
		}
		if order := comparePieces(x, y); order != 0 {
			return order
		}
	}
}

// nextPiece splits off the first run of digits or of other characters, without separators and
// leading zeros.
func nextPiece(s string) (piece, rest string) {
	s = strings.TrimLeft(s, ".-_+~ ")
	if s == "" {
		return "", ""
	}
	end := 0
	number := isDigit(s[0])
	for end < len(s) && isDigit(s[end]) == number && !strings.ContainsRune(".-_+~ ", rune(s[end])) {
		end++
	}
	piece, rest = s[:end], s[end:]
	if number {
		if piece = strings.TrimLeft(piece, "0"); piece == "" {
			piece = "0"
		}
	}
	return piece, rest
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func comparePieces(x, y string) int {
	if x == "" {
		return -comparePieces(y, "")
	}
	switch xNumber, yNumber := isDigit(x[0]), y != "" && isDigit(y[0]); {
	case y == "" && x == "0":
		return 0
	case y == "":
		return 1
	case xNumber && yNumber && len(x) != len(y):
		return len(x) - len(y)
	case xNumber && !yNumber:
		return 1
	case !xNumber && yNumber:
		return -1
	}
	return strings.Compare(x, y)
}
