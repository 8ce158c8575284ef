package eventlog

import "strings"

// Text is a sentence in two parts. The archive of rc debug has only the first.
type Text struct {
	// Headline is who did what. It has names and numbers, but no free text such as a reason, a note or
	// the name of a job.
	Headline string
	// Details is the rest, with its separator.
	Details string
}

// String returns the whole sentence.
func (t Text) String() string { return t.Headline + t.Details }

// And adds a clause to the details, unless it is "".
func (t Text) And(clause string) Text {
	if clause != "" {
		t.Details += "; " + clause
	}
	return t
}

// plain returns a sentence without details.
func plain(headline string) Text { return Text{Headline: headline} }

// because returns a sentence with a reason, which can be "".
func because(headline, reason string) Text { return Text{headline, WithReason("", reason)} }

// UpToRemarkIn ends the headline where a name in it has a remark, as in "ann (for bob)". Users choose
// their names and those of racks freely, and a refused command can name anything.
func (t Text) UpToRemarkIn(name string) Text {
	remark := remarkIn(name)
	if remark < 0 {
		return t
	}
	at := strings.Index(t.Headline, name[:remark+1]) // the rest may have been shortened
	if at < 0 {
		return t
	}
	headline := strings.TrimRightFunc(t.Headline[:at+remark], func(r rune) bool { return r <= ' ' })
	return Text{headline, t.Headline[len(headline):] + t.Details}
}

// HasRemark reports whether UpToRemarkIn could have something to remove.
func (t Text) HasRemark() bool { return remarkIn(t.Headline) >= 0 }

// remarkIn returns the index of the punctuation that begins a remark, or -1. The colon in the ID of a
// device does not count.
func remarkIn(name string) int {
	for i, c := range name {
		inWord := i+1 < len(name) && name[i+1] > ' ' && name[i+1] <= '~'
		if c == '(' || c == ';' || (c == ':' && !inWord) {
			return i
		}
	}
	return -1
}
