package eventlog

import "strings"

// Text is a sentence split into a headline and details. The archive that rc debug writes includes
// only the headline, to keep users' free text out of it.
type Text struct {
	// Headline says who did what. It contains names and numbers, but no free text such as a reason,
	// a note or a job name.
	Headline string
	// Details is the rest of the sentence, including its leading separator.
	Details string
}

// String returns the whole sentence.
func (t Text) String() string { return t.Headline + t.Details }

// And returns t with clause appended to its details. An empty clause is ignored.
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

// UpToRemarkIn keeps free text out of the headline. If name appears in the headline and contains a
// remark, as in "ann (for bob)", everything from the remark onward moves to the details. This is
// needed because user and rack names are free-form, and a rejected command can contain any name.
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

// HasRemark reports whether the headline contains punctuation that may begin free text, as in "ann
// (for bob)". UpToRemarkIn moves such text to the details.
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
