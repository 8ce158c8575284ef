package table

import (
	"unicode"

	"rcd/internal/text/textfmt"
)

// doubleWidth are the blocks of Chinese, Japanese, Korean and emoji, for which terminals use two columns.
var doubleWidth = &unicode.RangeTable{
	R16: []unicode.Range16{
		{Lo: 0x1100, Hi: 0x115f, Stride: 1}, {Lo: 0x2e80, Hi: 0x303e, Stride: 1}, {Lo: 0x3041, Hi: 0xa4cf, Stride: 1},
		{Lo: 0xac00, Hi: 0xd7a3, Stride: 1}, {Lo: 0xf900, Hi: 0xfaff, Stride: 1}, {Lo: 0xfe30, Hi: 0xfe6f, Stride: 1},
		{Lo: 0xff01, Hi: 0xff60, Stride: 1}, {Lo: 0xffe0, Hi: 0xffe6, Stride: 1},
	},
	R32: []unicode.Range32{
		{Lo: 0x1f300, Hi: 0x1f64f, Stride: 1}, {Lo: 0x1f680, Hi: 0x1f6ff, Stride: 1}, {Lo: 0x1f900, Hi: 0x1faff, Stride: 1},
		{Lo: 0x20000, Hi: 0x3fffd, Stride: 1},
	},
}

// columnsOf returns how many columns of a terminal a visible character needs.
func columnsOf(r rune) int {
	switch {
	case r <= unicode.MaxLatin1:
		return 1
	case unicode.In(r, unicode.Mn, unicode.Me):
		return 0
	case unicode.Is(doubleWidth, r):
		return 2
	}
	return 1
}

// widthOf returns how many columns of a terminal a cell needs.
func widthOf(cell string) (columns int) {
	for _, r := range cell {
		if r <= unicode.MaxLatin1 { // without a call
			columns++
		} else {
			columns += columnsOf(r)
		}
	}
	return columns
}

// cut returns a cell in at most this many columns, from 1. It ends with … if it was longer.
func cut(cell string, columns int) string {
	if len(cell) <= columns || widthOf(cell) <= columns {
		return cell
	}
	for at, r := range cell {
		if columns -= columnsOf(r); columns < 1 {
			return textfmt.Ellipsis(cell, at)
		}
	}
	return cell
}
