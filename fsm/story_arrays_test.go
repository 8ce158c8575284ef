package fsm

import (
	"fmt"
	"strconv"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// arrayWord parses an option of a submit that belongs to an array, and reports whether it is one.
func arrayWord(b *command.JobEnqueue, word string) (ok bool, err error) {
	key, value, _ := strings.Cut(word, "=")
	var n uint64
	switch key {
	case "each":
		name, values, _ := strings.Cut(value, ":")
		b.Each = append(b.Each, model.Axis{Name: name, Values: strings.FieldsFunc(values, func(r rune) bool { return r == '+' })})
	case "only":
		n, err = strconv.ParseUint(value, 10, 32)
		b.Only = append(b.Only, uint32(n))
	case "at-once":
		n, err = strconv.ParseUint(value, 10, 32)
		b.AtOnce = uint32(n)
	case "max-fails":
		n, err = strconv.ParseUint(value, 10, 32)
		b.MaxFails = uint32(n)
	default:
		return false, nil
	}
	return true, err
}

// arrayWords describes an array.
func arrayWords(s *model.ArraySummary) string {
	return fmt.Sprintf("%s has %d queued, %d running, %s%s", s.ID(), s.Queued, s.Running, resultText(s), because(s.Stopped))
}

// memberWords describes what a job has from its array.
func memberWords(j *model.Job) (words []string) {
	if j.Template != nil && !j.State.Terminal() {
		words = append(words, fmt.Sprintf("index %d runs %q", j.Index(), strings.Join(j.ExpandedCommand(), " ")))
	}
	if j.Gates&model.GateAtOnce != 0 {
		words = append(words, "waits for its turn")
	}
	return words
}
