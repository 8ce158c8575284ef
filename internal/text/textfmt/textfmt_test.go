package textfmt

import "testing"

func TestTextsAreShortenedCountedAndQuoted(t *testing.T) {
	for i, tt := range []struct{ got, want string }{
		{Bytes("abc", 3), "abc"},
		{Bytes("aéb", 2), "a"},
		{Bytes("a\xffb", 9), "ab"},
		{Marked("a\xffbé", 4), "a?b"},
		{Ellipsis("a\xff", 2), "a\xff"},
		{Ellipsis("aéb", 2), "a…"},
		{Chars("äöü", 3), "äöü"},
		{Chars("äöüß", 3), "äö…"},
		{Chars("ab", 1), "…"},
		{Count(0, "job"), "0 jobs"},
		{Count(1, "job"), "1 job"},
		{ShellWord("/usr/bin"), "/usr/bin"},
		{ShellWord(""), "''"},
		{ShellWord("it's $5"), `'it'\''s $5'`},
	} {
		if tt.got != tt.want {
			t.Errorf("case %d: got %q, want %q", i, tt.got, tt.want)
		}
	}
}
