package eventlog

import "strings"

// Text is a sentence that describes an event, split into a headline and details. The diagnostic
// archive that rc debug writes includes only the headline, so that the archive contains no text
// that users wrote.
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

// because returns the sentence "headline: reason", with the reason as its details. An empty reason
// is omitted.
func because(headline, reason string) Text { return Text{headline, WithReason("", reason)} }

// UpToRemarkIn shortens the headline so that it contains no free text from name. A remark is free
// text that follows punctuation in a name, such as "(for bob)" in "ann (for bob)". If the headline
// contains such a name, everything from the remark onward moves to the details. This is needed
// because user and rack names are free-form, and a rejected command can contain any name.
func (t Text) UpToRemarkIn(name string) Text {
	remark := remarkIn(name)
	if remark < 0 {
		return t
	}
	at := strings.Index(t.Headline, name[:remark+1]) // the headline may contain only a truncated name
	if at < 0 {
		return t
	}
	headline := strings.TrimRightFunc(t.Headline[:at+remark], func(r rune) bool { return r <= ' ' })
	return Text{headline, t.Headline[len(headline):] + t.Details}
}

// HasRemark reports whether the headline contains punctuation that may begin free text, as in "ann
// (for bob)". UpToRemarkIn moves such text to the details.
func (t Text) HasRemark() bool { return remarkIn(t.Headline) >= 0 }

// remarkIn returns the index of the punctuation that begins free text in name, such as the "(" in
// "ann (for bob)", or -1. A colon inside a word, as in the device ID "box:gpu0", does not count.
func remarkIn(name string) int {
	for i, c := range name {
		inWord := i+1 < len(name) && name[i+1] > ' ' && name[i+1] <= '~'
		if c == '(' || c == ';' || (c == ':' && !inWord) {
			return i
		}
	}
	return -1
}
