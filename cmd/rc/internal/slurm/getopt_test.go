package slurm

import (
	"fmt"
	"strings"
	"testing"
)

func TestOptionsAreReadAsByGetoptLong(t *testing.T) {
	known := []option{
		{"error", 'e', needsValue}, {"exclusive", 0, mayHaveValue}, {"mem", 0, needsValue}, {"mem-per-cpu", 0, needsValue},
		{"label", 'l', noValue}, {"kill", 'K', mayHaveValue},
	}
	for _, c := range []struct {
		line string
		stop bool
		want string
	}{
		{"-e a -eb --error c --error=d --err e", true, "error=a error=b error=c error=d error=e []"},
		{"-llea -le -l", true, "label label error=a label error=-l []"},
		{"--mem 1 --mem-p=2 --error=", true, "mem=1 mem-per-cpu=2 error= []"},
		{"--exclusive=user -K1 -K --exclusive job -l", true, "exclusive=user kill=1 kill exclusive [job -l]"},
		{"7 -l - -- -l", false, "label [7 - -l]"},
		{"--e", true, "--e is ambiguous; write one of --error, --exclusive"},
		{"--lable", true, "unknown option --lable; did you mean --label?"},
		{"-lü", true, "unknown option -ü; --help lists the options"},
		{"--label=1", true, "--label takes no value"},
		{"-e", true, "--error needs a value"},
	} {
		options, words, err := getopt(known, strings.Fields(c.line), c.stop)
		got := ""
		for _, o := range options {
			got += o.long
			if o.hasValue {
				got += "=" + o.value
			}
			got += " "
		}
		got += fmt.Sprint(words)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.line, got, c.want)
		}
	}
}
