package mcp

import "testing"

// A progress bar of hours would otherwise hide everything else.
func TestAgentsReadTheLastStateOfRewrittenLines(t *testing.T) {
	c := &collector{limit: 1000}
	stdout, stderr := &streamWriter{collector: c}, &streamWriter{collector: c}
	for _, part := range []struct {
		to   *streamWriter
		text string
	}{{stderr, "a\r\n 1%\r"}, {stderr, " 2%"}, {stderr, "\r\x1b[32m 3%\x1b[0m"}, {stdout, "loss 2\n"}, {stderr, "\nb"}, {stderr, "c"}} {
		if _, err := part.to.Write([]byte(part.text)); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.endLine(); err != nil || c.text() != "a\n 3%\nloss 2\nbc" || c.end() != c.at || c.at != 33 {
		t.Errorf("%q, offset %d of %d, error %v", c.text(), c.end(), c.at, err)
	}
}

func TestAgentsReadTheLastStateOfSeveralBars(t *testing.T) {
	const output = "x\na1\nb1\r\x1b[2K\x1b[1A\x1b[2Ka2\nb2\n"
	c := &collector{limit: 1000}
	if _, err := (&streamWriter{collector: c}).Write([]byte(output)); err != nil || c.text() != "x\na2\nb2\n" || c.end() != int64(len(output)) {
		t.Errorf("%q up to %d, error %v", c.text(), c.end(), err)
	}
}
