package mcp

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"rcd/internal/text/suggest"
)

// placeholder is the value of an argument that the agent must replace.
type placeholder string

const blank placeholder = "…"

// callStep returns a step that calls a tool. arguments are alternating names and values.
func callStep(label, tool string, arguments ...any) suggest.Step {
	return suggest.Step{Label: label, Tool: tool, Arguments: object(arguments), Incomplete: slices.ContainsFunc(arguments, isInexact)}
}

// isInexact reports whether a value is a placeholder, or has a name that JSON cannot represent.
func isInexact(value any) bool {
	switch value := value.(type) {
	case placeholder:
		return true
	case string:
		return !utf8.ValidString(value)
	case []string:
		return slices.ContainsFunc(value, func(s string) bool { return isInexact(s) })
	}
	return false
}

// next returns the call of a tool for use within a sentence, such as: output {"job":"j-1","wait":30}.
// arguments are as in callStep.
func next(tool string, arguments ...any) string { return tool + " " + object(arguments) }

// object returns a JSON object with alternating names and values, in their order.
func object(arguments []any) string {
	var members []string
	for pair := range slices.Chunk(arguments, 2) {
		members = append(members, member(pair[0], pair[1]))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func member(name, value any) string { return encode(name) + ":" + encode(value) }

// encode returns a value as JSON. It escapes hidden characters, because the escapes that textfmt would
// otherwise add are not valid JSON.
func encode(value any) string {
	var raw, escaped strings.Builder
	encoder := json.NewEncoder(&raw)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // the values are strings, lists of strings, integers and booleans
	for _, r := range strings.TrimSuffix(raw.String(), "\n") {
		if unicode.IsPrint(r) {
			escaped.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		}
	}
	return escaped.String()
}

func waitStep(label, id string) suggest.Step { return callStep(label, "output", "job", id, "wait", 30) }

func stopStep(label, id string) suggest.Step { return callStep(label, "stop", "job", id) }

// runInStep returns the step that runs a command in a hold.
func runInStep(label, hold string) suggest.Step {
	return callStep(label, "run", "in", hold, "command", blank)
}

// addSentences appends messages as sentences to text, which may have several lines, and lays out the
// result. A message that follows a step begins a new line, so that it does not become part of the step.
func addSentences(text string, messages ...suggest.Message) string {
	start := strings.LastIndex(text, "\n") + 1
	done, line := text[:start], suggest.Text(text[start:])
	for _, m := range messages {
		if len(line.Steps) > 0 && !m.IsZero() {
			done, line = done+line.LayOut()+"\n", suggest.Message{}
		}
		line = suggest.Join(". ", line, m)
	}
	return done + line.LayOut()
}

// newLines lays out messages for the end of a text, each on a new line.
func newLines(messages ...suggest.Message) (lines string) {
	for _, m := range messages {
		lines += "\n" + m.LayOut()
	}
	return lines
}
