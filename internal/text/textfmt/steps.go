package textfmt

import "strings"

// Step is the marker before each suggested next step at the end of a message. A step consists of a
// label and a command. Put the recommended step first and a destructive one last:
//
//	"job j-1 continues. " + Step + "Follow: rc logs -f j-1" + Step + "Stop: rc kill j-1"
//
// Print such a message with StepsBelow, or with Line where it must be one line, as in JSON. Step
// is only for use within a process: never store it or send it.
//
// Text from elsewhere cannot forge a step. File names and arguments have no NUL, decoded JSON is
// valid UTF-8, and Line and %q remove Step from anything else, such as a job's log.
const Step = "\xff\x00\xff"

// Message is the type of a field that can contain steps and is also encoded, as in JSON.
type Message string

// MarshalText returns the message with its steps inline.
func (m Message) MarshalText() ([]byte, error) { return []byte(StepsInline(string(m))), nil }

// Steps joins steps, putting Step before each. It skips empty arguments. An argument can itself be
// a result of Steps.
func Steps(steps ...string) string {
	var b strings.Builder
	for _, step := range steps {
		if step != "" {
			b.WriteString(Step + strings.TrimPrefix(step, Step))
		}
	}
	return b.String()
}

// HasAlternatives reports whether a message has more than one step.
func HasAlternatives(message string) bool { return strings.Count(message, Step) > 1 }

// CleanSteps is like Line, but keeps the steps, for a message that becomes part of a longer one.
func CleanSteps(message string) string {
	parts := strings.Split(message, Step)
	for i, part := range parts {
		parts[i] = Line(part)
	}
	return strings.Join(parts, Step)
}

// StepsBelow is like Line, but puts each step on an indented line of its own, so that its command
// can be pasted. A message that consists only of steps begins with the first one.
func StepsBelow(message string) string {
	parts := strings.Split(strings.TrimPrefix(CleanSteps(message), Step), Step)
	for i := range len(parts) - 1 {
		parts[i] = strings.TrimSuffix(parts[i], ". ")
	}
	return strings.Join(parts, "\n    ")
}

// StepsInline puts the steps of a message on its line, three spaces apart. Unlike Line, it leaves
// all other text as it is.
func StepsInline(message string) string {
	message = strings.ReplaceAll(strings.TrimPrefix(message, Step), ". "+Step, ". ")
	return strings.ReplaceAll(message, Step, "   ")
}
