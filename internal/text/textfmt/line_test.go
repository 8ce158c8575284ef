package textfmt

import "testing"

func TestTextOfUsersStaysText(t *testing.T) {
	for _, c := range []struct{ in, line, lines, cell string }{
		{"ann@laptop", "ann@laptop", "ann@laptop", "ann@laptop"},
		{"Zoë 模型", "Zoë 模型", "Zoë 模型", "Zoë 模型"},
		{"", "", "", ""},
		{"a\nb\tc\rd\r\ne", "a b c d  e", "a\nb\tc d\ne", "a b c d  e"},
		{"\x1b[2J\u009b\x7f", `\x1b[2J\u009b\x7f`, `\x1b[2J\u009b\x7f`, `\x1b[2J\u009b\x7f`},
		{"\u202e\u2028\U000e0041", `\u202e\u2028\U000e0041`, `\u202e\u2028\U000e0041`, `\u202e\u2028\U000e0041`},
		{"a\x9b", "a\ufffd", "a\ufffd", "a\ufffd"},
		{"=1+1", "=1+1", "=1+1", "'=1+1"},
		{"@x", "@x", "@x", "'@x"},
		{"\t+1", " +1", "\t+1", "' +1"},
		{"-1;\"=2;b", "-1;\"=2;b", "-1;\"=2;b", "'-1;'\"=2;b"},
	} {
		if line, lines, cell := Line(c.in), Lines(c.in), Cell(c.in); line != c.line || lines != c.lines || cell != c.cell {
			t.Errorf("%q: line %q, lines %q, cell %q; want %q, %q, %q", c.in, line, lines, cell, c.line, c.lines, c.cell)
		}
		if again := Line(c.line); again != c.line {
			t.Errorf("%q changes to %q in a second call", c.line, again)
		}
	}
}
