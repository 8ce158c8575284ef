package array

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

// failedMembers returns an array with one member for each list of values, all of which have exited with 3.
func failedMembers(axes []string, lastLine string, values ...[]string) *wire.ArrayMembers {
	list := &wire.ArrayMembers{Array: wire.Array{ID: "a-48213", Axes: axes, Size: len(values), Failed: len(values)}}
	for i, v := range values {
		list.Members = append(list.Members, wire.ArrayMember{JobID: fmt.Sprintf("j-%d", 48213+i), Index: i, Values: v, Result: wire.ArrayFailed,
			State: "failed", Code: "exited", ExitCode: new(3), StartedAt: &time.Time{}, DurationMS: 3_725_500, LastLine: lastLine})
	}
	return list
}

func printed(t *testing.T, format string, list *wire.ArrayMembers) string {
	t.Helper()
	var out strings.Builder
	if err := Print(&table.Page{Writer: &out, Cols: 80}, format, list); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestEachRowOfANarrowTableShowsItsValueResultAndLastLine(t *testing.T) {
	const dir = "/datasets/imagenet-2012/validation/shards/"
	last := "loss 0.25 " + strings.Repeat("and more ", 30)
	for name, list := range map[string]*wire.ArrayMembers{
		"short values": failedMembers([]string{"seed", "lr"}, last, []string{"A", "1e-3"}, []string{"B", "1e-4"}),
		"long paths":   failedMembers([]string{"file"}, last, []string{dir + "A.tar"}, []string{dir + "B.tar"}),
		"fixed axes":   failedMembers([]string{"data", "out", "seed"}, last, []string{dir, dir, "A"}, []string{dir, dir, "B"}),
		"many axes": failedMembers(strings.Fields("learning_rate weight_decay batch_size optimizer seed"), last,
			strings.Fields("1e-3 0.1 32 adam A"), strings.Fields("1e-4 0.2 64 sgd B")),
		"long texts": failedMembers([]string{"prompt"}, last, []string{"A\x1b[2J" + last}, []string{"B\n" + last}),
	} {
		text := printed(t, table.FormatTable, list)
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		if len(lines) != 3 || strings.Contains(text, "\x1b") {
			t.Fatalf("%s:\n%s", name, text)
		}
		for i, value := range []string{"A", "B"} {
			for _, part := range []string{value, "failed (3)", "1h2m5s", "loss 0.25"} {
				if line := lines[i+1]; !strings.Contains(line, part) || utf8.RuneCountInString(line) > 80 {
					t.Errorf("%s: a row lacks %q, or is too long:\n%s", name, part, text)
				}
			}
		}
	}
}

func TestANarrowTableShowsTheScoreOfAProgressBar(t *testing.T) {
	list := failedMembers([]string{"seed"}, "100%|██████████| 100/100 [00:01<00:00, 91.20it/s, val/acc=0.93]", []string{"1"})
	list.Members[0].Result = wire.ArraySucceeded
	if text := printed(t, table.FormatTable, list); !strings.HasSuffix(text, " …val/acc=0.93\n") {
		t.Error(text)
	}
}

func TestCSVKeepsNumbersAndHasNoFormulas(t *testing.T) {
	list := failedMembers([]string{"lr", "result", "text"}, "=1+1", []string{"-1e-3", "-1+A1", "a,\"b\"\n\x1b[2J"})
	rows, err := csv.NewReader(strings.NewReader(printed(t, FormatCSV, list))).ReadAll()
	want := [][]string{
		{"job_id", "index", "lr", "each.result", "text", "result", "exit_code", "duration_seconds", "device_id", "message", "last_line"},
		{"j-48213", "0", "-1e-3", "'-1+A1", `a,"b" \x1b[2J`, "failed", "3", "3725.500", "", "", "'=1+1"},
	}
	if err != nil || !slices.EqualFunc(rows, want, slices.Equal) {
		t.Errorf("%q, %v", rows, err)
	}
}

func TestJSONHasTheExactValuesByName(t *testing.T) {
	var got struct {
		Array   wire.Array
		Members []member
	}
	text := printed(t, table.FormatJSON, failedMembers([]string{"x"}, "=1+1", []string{"a\n\u202eb"}))
	if err := json.Unmarshal([]byte(text), &got); err != nil || got.Array.Failed != 1 || got.Members[0].Each["x"] != "a\n\u202eb" || got.Members[0].LastLine != "=1+1" {
		t.Errorf("%s: %v", text, err)
	}
}

func TestTheBarNeverWraps(t *testing.T) {
	a := &wire.Array{Size: 10000, Succeeded: 2000, Failed: 2000, Cancelled: 1000, Running: 1000, Queued: 4000}
	for cols := 2; cols <= 200; cols++ {
		if line := bar(a, 100*time.Hour, cols); utf8.RuneCountInString(line) >= cols {
			t.Errorf("%d columns: %q", cols, line)
		}
	}
	if line := bar(a, 0, 200); !strings.HasPrefix(line, "["+strings.Repeat("=", 12)+strings.Repeat(" ", 12)+"] 5000/10000") {
		t.Errorf("half of the array: %q", line)
	}
}

func TestTheTableNamesAFailedSetup(t *testing.T) {
	list := failedMembers([]string{"seed"}, "no such package", []string{"A"}, []string{"B"})
	list.Members[0].SetupFailed = true
	for format, want := range map[string]string{table.FormatTable: "set-up failed", table.FormatJSON: "setup_failed"} {
		if got := printed(t, format, list); strings.Count(got, want) != 1 {
			t.Errorf("want %q once in:\n%s", want, got)
		}
	}
}
