package typed

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// Limits of numbers. They limit the cost of parsing and comparing to the length of the text.
const (
	maxLength   = 128
	maxExponent = 400 // a double ends at 308
)

// Size parses a number of bytes, such as 4096, 40G, 40GB, 1.5 GiB or 512Mi. All units are powers of
// 1024. The result is never negative, and is rounded down to whole bytes.
func Size(text string) (int64, error) {
	n, unit := Quantity(text)
	scale, known := Unit(unit)
	switch {
	case n == nil:
		return 0, fmt.Errorf("%.40q is not a size; use a value such as 512M, 40G or 1.5T", text)
	case !known:
		return 0, fmt.Errorf("%.40q has the unknown unit %.20q; use K, M, G or T, as in 40G or 40GB", text, unit)
	case n.Sign() < 0:
		return 0, fmt.Errorf("%.40q is negative; use a size such as 512M, 40G or 1.5T", text)
	case scale == 1 && !n.IsInt():
		return 0, fmt.Errorf("%.40q is not a whole number of bytes; add a unit, as in 1.5G", text)
	}
	bytes := wholePart(n.Mul(n, big.NewRat(scale, 1)))
	if !bytes.IsInt64() {
		return 0, fmt.Errorf("%.40q is too large; use a size below 8192P", text)
	}
	return bytes.Int64(), nil
}

// Unit returns the bytes of a unit of sizes: "" or B, or one of K, M, G, T and P, alone or followed
// by B, i or iB.
func Unit(name string) (bytes int64, known bool) {
	name = strings.TrimSuffix(strings.ToLower(name), "b")
	if name == "" {
		return 1, true
	}
	power := strings.IndexByte("kmgtp", name[0]) + 1
	unknownSuffix := name[1:] != "" && name[1:] != "i"
	if power == 0 || unknownSuffix {
		return 0, false
	}
	return 1 << (10 * power), true
}

// Quantity splits text into an exact number and its unit as it was written, which may be empty or
// unknown. The number has an optional sign, point and decimal exponent. The unit consists of ASCII
// letters or %, and may follow spaces. For any other text, such as inf, 0x10 or 1g.10gb, n is nil.
// The caller owns n.
func Quantity(text string) (n *big.Rat, unit string) {
	text = strings.TrimSpace(text)
	if len(text) > maxLength {
		return nil, ""
	}
	number := strings.TrimRightFunc(text, func(r rune) bool {
		isLetter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		return r == '%' || isLetter
	})
	number, unit = strings.TrimSpace(number), text[len(number):]
	if number == "" || strings.Trim(number, "0123456789.+-eE") != "" {
		return nil, ""
	}
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		if exponent, err := strconv.Atoi(number[i+1:]); err != nil || max(exponent, -exponent) > maxExponent {
			return nil, ""
		}
	}
	n, ok := new(big.Rat).SetString(number)
	if !ok {
		return nil, ""
	}
	return n, unit
}

// wholePart rounds toward zero.
func wholePart(n *big.Rat) *big.Int { return new(big.Int).Quo(n.Num(), n.Denom()) }
