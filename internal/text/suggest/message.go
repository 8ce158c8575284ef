package suggest

import (
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
)

// Message is a text with the steps that follow from it. Either may be empty. It is encoded as the
// result of String.
type Message struct {
	Text string
	// Steps are usually alternatives. The recommended one is first, and a destructive one is last.
	Steps []Step
}

// Text returns a message without steps.
func Text(text string) Message { return Message{Text: text} }

// Textf is like Text, with the arguments of fmt.Sprintf.
func Textf(format string, args ...any) Message { return Text(fmt.Sprintf(format, args...)) }

// Texts returns a message for each text.
func Texts(texts []string) (messages []Message) {
	for _, text := range texts {
		messages = append(messages, Text(text))
	}
	return messages
}

// Steps returns a message without a text.
func Steps(steps ...Step) Message { return Message{}.With(steps...) }

// With returns the message with more steps. It skips zero steps, and those that m already has.
func (m Message) With(steps ...Step) Message {
	m.Steps = slices.Clip(m.Steps)
	for _, step := range steps {
		if step.Label != "" && !slices.ContainsFunc(m.Steps, step.Equal) {
			m.Steps = append(m.Steps, step)
		}
	}
	return m
}

// Within returns the message with its text between before and after.
func (m Message) Within(before, after string) Message {
	m.Text = before + m.Text + after
	return m
}

// Join joins the nonempty texts of messages with a separator, and collects their steps.
func Join(separator string, messages ...Message) (all Message) {
	for _, m := range messages {
		if all.Text != "" && m.Text != "" {
			all.Text += separator
		}
		all.Text += m.Text
		all = all.With(m.Steps...)
	}
	return all
}

// IsZero reports whether the message has neither a text nor steps.
func (m Message) IsZero() bool { return m.Text == "" && len(m.Steps) == 0 }

// String returns the text as a sentence, followed by the steps on the same line. Unlike Line, it
// does not escape hidden characters.
func (m Message) String() string {
	switch {
	case m.Text == "" || len(m.Steps) == 0:
		return m.Text + inline(m.Steps)
	case strings.HasSuffix(m.Text, ":"):
		return m.Text + " " + inline(m.Steps)
	}
	return strings.TrimSuffix(m.Text, ".") + stepsAfterText(m.Steps)
}

// MarshalText returns the result of String.
func (m Message) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// Line returns the message as one line that is safe to display; see textfmt.Line.
func (m Message) Line() string { return textfmt.Line(m.String()) }

// Lines is like Line, but puts each step on an indented line of its own, so that its command can be
// pasted. A message without a text begins with its first step.
func (m Message) Lines() string {
	var lines []string
	if m.Text != "" {
		lines = append(lines, textfmt.Line(m.Text))
	}
	for _, step := range m.Steps {
		lines = append(lines, textfmt.Line(step.String()))
	}
	return strings.Join(lines, "\n    ")
}

// LayOut returns Lines if the message has alternatives, and Line otherwise.
func (m Message) LayOut() string {
	if len(m.Steps) > 1 {
		return m.Lines()
	}
	return m.Line()
}

// stepsAfterText returns what String appends to a text.
func stepsAfterText(steps []Step) string { return ". " + inline(steps) }

func inline(steps []Step) string {
	texts := make([]string, len(steps))
	for i, step := range steps {
		texts[i] = step.String()
	}
	return strings.Join(texts, "   ")
}
