package textfmt

import "testing"

func TestLastLineIsWhatATerminalShowsLast(t *testing.T) {
	for output, want := range map[string]string{
		"":                                    "",
		"a\nacc 0.9\n\n  \n":                  "acc 0.9",
		"exitcode: 1\n=====\n":                "exitcode: 1",
		"错误\n\x1b[31m╰──╯\x1b[0m\n":           "错误",
		"a\n0.93\n---\n":                      "0.93",
		"---\n...\n":                          "...",
		"a\r\nb\r\n":                          "b",
		"a\n 10%|#\r 99%|####\r":              "99%|####",
		"\r 10%\r    \r":                      "10%",
		"1/3\b\b\b3/3":                        "3/3",
		"old\x1b[2K\x1b[1Gnew":                "new",
		"\x1b[1;31mred\x1b(B\x1b[0m\n":        "red",
		"done\n\x1b[?25h\x1b[A":               "done",
		"\x1b]0;title\aa\x1b]8;;u\x1b\\b\x1b": "ab",
		"a\tb\x00\u202e\u009b\xff\x1bc":       `a b\x00\u202e\u009b�`,
	} {
		if got, _ := LastLine(output); got != want {
			t.Errorf("%q: %q, want %q", output, got, want)
		}
	}
}
