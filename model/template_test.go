package model

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestValuesAreSubstitutedInOnePassAndOtherBracesStay(t *testing.T) {
	each := []Axis{{Name: "a", Values: []string{"0", "{b}"}}, {Name: "b", Values: []string{"x", "$(y) z", ""}}}
	for text, want := range map[string]string{
		"{a}": "{b}", "{a}{b}-{b}": "{b}$(y) z-$(y) z", "{{a}}": "{{b}}", "{a{b}": "{a$(y) z",
		"{} {A} {c} { a} {a": "{} {A} {c} { a} {a", `{"k": {b}}{`: `{"k": $(y) z}{`, "": "",
	} {
		spec := JobSpec{Command: []string{"run", text}, Env: map[string]string{"{a}": text}}
		j := Job{JobSpec: spec, Array: 1, Template: &Template{spec, each}, Combination: 4}
		got := j.Expanded()
		env := map[string]string{"{a}": want, "RC_EACH_A": "{b}", "RC_EACH_B": "$(y) z", "RC_ARRAY_INDEX": "4"}
		if !slices.Equal(got.Command, []string{"run", want}) || !maps.Equal(got.Env, env) || j.Command[1] != text {
			t.Errorf("%q: command %q, environment %q", text, got.Command, got.Env)
		}
		if command, env := j.Template.LargestBytes(); command != int64(len("run"+want)) || env < EnvBytes(got.Env) {
			t.Errorf("%q: at most %d and %d bytes", text, command, env)
		}
	}
}

func TestInvalidArraysAreRefused(t *testing.T) {
	valid := func() *Template {
		return &Template{JobSpec{Selector: "a=b", Submitter: "ann", Command: []string{"{p}"}}, []Axis{{Name: "p", Values: []string{"true", "true"}}}}
	}
	if err := valid().Validate(); err != nil {
		t.Fatal(err)
	}
	axis := func(name string, values ...string) func(*Template) {
		return func(t *Template) { t.Each = append(t.Each, Axis{Name: name, Values: values}) }
	}
	for want, change := range map[string]func(*Template){
		"has no values; give a": func(t *Template) { t.Each = nil },
		`"" is not a valid`:     axis("", "1"),
		`"1a" is not a valid`:   axis("1a", "1"),
		`"a-b" is not a valid`:  axis("a-b", "1"),
		"given twice":           axis("p", "1"),
		"both set RC_EACH_P":    axis("P", "1"),
		`"q" has no values`:     axis("q"),
		"value 2 of":            axis("q", "", "\x00"),
		"2 x 5001 comb":         axis("q", make([]string, 5001)...),
		"its values have":       axis("q", strings.Repeat("x", MaxValuesBytes)),
		"with its values": func(t *Template) {
			t.Each[0].Values[1], t.Spec.Command = strings.Repeat("x", 2000), []string{strings.Repeat("{p}", 1000)}
		},
		"2 named devices": func(t *Template) {
			t.Each[0].Values, t.Spec.Selector, t.Spec.Pinned = slices.Repeat([]string{"true"}, 5001), "", "box:gpu0,box:gpu1"
		},
		"have 2 and 1 values": func(t *Template) {
			t.Each = []Axis{column(1, "p", "a", "b"), column(1, "q", "c")}
		},
		"is between them": func(t *Template) {
			t.Each = []Axis{column(1, "p", "a"), column(0, "x", "b"), column(1, "q", "c")}
		},
		"it has 2 x 5001 comb": func(t *Template) {
			t.Each = []Axis{column(1, "p", "a", "b"), column(1, "q", "c", "d"), column(0, "x", make([]string, 5001)...)}
		},
		"program is empty": func(t *Template) { t.Each[0].Values[1] = "" },
		"several lines":    func(t *Template) { t.Each[0].Values[1], t.Spec.Image = "a\nb", "alpine" },
		"sets RC_EACH_P":   func(t *Template) { t.Spec.Env = map[string]string{"RC_EACH_P": ""} },
		"not holds":        func(t *Template) { t.Spec.Kind = KindHold },
		"inside a hold":    func(t *Template) { t.Spec.Of = 1 },
		"several hosts":    func(t *Template) { t.Spec.Hosts = 2 },
		"no terminal":      func(t *Template) { t.Spec.Stdio = StdioStdin },
		"no_wait":          func(t *Template) { t.Spec.NoWait = true },
		"use a bundle":     func(t *Template) { t.Spec.Files = true },
		"omit the session": func(t *Template) { t.Spec.SessionS = 60 },
	} {
		template := valid()
		change(template)
		if err := template.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestTheNumberOfCombinationsCannotOverflow(t *testing.T) {
	var each []Axis
	for i := range 8 { // 2^64 combinations
		each = append(each, Axis{Name: string(rune('a' + i)), Values: make([]string, 256)})
	}
	if size, err := CheckAxes(each); !errors.Is(err, ErrArraySize) {
		t.Errorf("size %d, error %v", size, err)
	}
}

func column(table uint32, name string, values ...string) Axis {
	return Axis{Name: name, Values: values, Table: table}
}

// commandsOf returns the command of each member, with | between its words.
func commandsOf(t *testing.T, each []Axis, command ...string) (lines []string) {
	t.Helper()
	size, err := CheckAxes(each)
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint32(size) {
		j := Job{JobSpec: JobSpec{Command: command}, Template: &Template{Each: each}, Combination: i}
		lines = append(lines, strings.Join(j.ExpandedCommand(), "|"))
	}
	return lines
}

func TestTheColumnsOfATableVaryTogether(t *testing.T) {
	each := []Axis{column(7, "a", "a", "b"), column(7, "b", "A", "B"), column(2, "c", "x", "y"), column(2, "d", "X", "Y"), column(0, "e", "0", "1")}
	got := strings.Join(commandsOf(t, each, "{a}{b}{c}{d}{e}"), " ")
	if want := "aAxX0 aAxX1 aAyY0 aAyY1 bBxX0 bBxX1 bByY0 bByY1"; got != want {
		t.Errorf("commands %s, want %s", got, want)
	}
	rows := make([]string, MaxMembers)
	if size, err := CheckAxes([]Axis{column(1, "a", rows...), column(1, "b", rows...)}); size != MaxMembers {
		t.Errorf("the largest table has %d members: %v", size, err)
	}
}

func TestEmptyArgumentsAreDroppedOnlyWithOmitEmpty(t *testing.T) {
	each := []Axis{{Name: "f", Values: []string{"", "-x"}, OmitEmpty: true}, {Name: "kept", Values: []string{""}}}
	got := commandsOf(t, each, "run", "{f}", "{f}{f}", "f={f}", "", "{kept}", "{f}{kept}")
	if want := []string{"run|f=|||", "run|-x|-x-x|f=-x|||-x"}; !slices.Equal(got, want) {
		t.Errorf("commands %q, want %q", got, want)
	}
}
