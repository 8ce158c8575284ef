package runner

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"rcd/internal/testing/nonzero"
)

var update = flag.Bool("update", false, "add the current messages to the golden file")

// messagesFile has a line for each message that any version has sent: its kind, and its text. Lines are only added.
const messagesFile = "testdata/messages.golden"

// currentMessages returns the lines for this version. A test fails until each field is in one of them.
func currentMessages(t *testing.T) []string {
	t.Helper()
	text := func(words ...string) (all [][]byte) {
		for _, word := range words {
			all = append(all, []byte(word))
		}
		return all
	}
	task := stepTask{ID: 3, Label: "3: ", GPUs: []int{1}, Bound: true, Stdin: true, StdinFile: []byte("in"),
		Files: [2][]byte{[]byte("out"), []byte("err")}, Masked: [2]bool{true, true}}
	start := &stepStart{
		Command: text("echo", "\xff"), Env: text("A=1"), Dir: []byte("/work"), Tasks: []stepTask{task},
		Limits: &stepLimits{Umask: 0o22, Soft: map[string]uint64{"n": 2000}}, Alone: true, InScript: true, Container: true, Unbuffered: true, Append: true,
	}
	order := stepOrder{Start: start, Signal: 10, Input: []byte("input"), InputEnd: true}
	header, err := binary.Append(nil, binary.BigEndian, logHeader{Stderr: true, Length: 258})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []any{task, *start, order} {
		for field, value := range reflect.ValueOf(v).Fields() {
			if value.IsZero() {
				t.Errorf("set %s of %T in this test", field.Name, v)
			}
		}
	}
	return []string{
		"batch " + marshal(t, nonzero.All[Batch]()),
		"order " + marshal(t, order),
		"report " + marshal(t, nonzero.All[stepReport]()),
		fmt.Sprintf("log-header %x", header),
		"names " + strings.Join([]string{PayloadEnv, payloadFormat, TaskAxis, batchSocketEnv, cancelSocketEnv}, " "),
	}
}

func marshal(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// rewritten returns a message as this version sends it after reading it.
func rewritten[T any](t *testing.T, text string) string {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Errorf("%s: %v", text, err)
	}
	return marshal(t, v)
}

// After adding a field: go test -run Messages -update.
func TestMessagesOfAllVersionsKeepTheirFields(t *testing.T) {
	file, err := os.ReadFile(messagesFile)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.FieldsFunc(string(file), func(r rune) bool { return r == '\n' })
	current := currentMessages(t)
	for _, line := range current {
		switch {
		case slices.Contains(lines, line):
		case *update:
			lines = append(lines, line)
		default:
			t.Errorf("%s lacks this message; if you have added a field, run the test with -update:\n%s", messagesFile, line)
		}
	}
	for _, line := range lines {
		kind, text, _ := strings.Cut(line, " ")
		var stable bool
		switch kind {
		case "payload":
			b, err := decodeBatch(text)
			stable = err == nil && slices.Contains(lines, "batch "+marshal(t, b))
		case "batch":
			stable = rewritten[Batch](t, text) == text
		case "order":
			stable = rewritten[stepOrder](t, text) == text
		case "report":
			stable = rewritten[stepReport](t, text) == text
		default:
			stable = slices.Contains(current, line)
		}
		if !stable {
			t.Errorf("this version loses or changes a part of this message:\n%s", line)
		}
	}
	if *update && !t.Failed() {
		if err := os.WriteFile(messagesFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
