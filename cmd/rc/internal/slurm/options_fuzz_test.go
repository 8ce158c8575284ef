package slurm

import (
	"slices"
	"strings"
	"testing"
)

// FuzzGetopt checks that a command line means the same as its unabbreviated form.
func FuzzGetopt(f *testing.F) {
	for _, line := range []string{"-N2 -t 5 --gres gpu:1 job.sh -x", "--no-r --excl=user -WJa -- -b", "-j 1,2 7 -Pn", "--wrap= - -k -k1", "--=", "-lü"} {
		for command := range uint8(6) {
			f.Add(command, line, command%2 == 0)
		}
	}
	subsets := []subset{sbatchSubset(), srunSubset(), sacctSubset(), squeueSubset(), scancelSubset(), scontrolSubset()}
	f.Fuzz(func(t *testing.T, command uint8, line string, stopAtWord bool) {
		s, args := subsets[int(command)%len(subsets)], strings.Split(line, " ")
		options, words, err := getopt(s.options(), args, stopAtWord)
		if err != nil {
			return
		}
		if stopAtWord && !slices.Equal(words, args[len(args)-len(words):]) {
			t.Fatalf("the script's arguments %q are not the end of %q", words, args)
		}
		var full []string
		for _, o := range options {
			if takes := s.rule(o.long).argument; takes != mayHaveValue && o.hasValue != (takes == needsValue) {
				t.Fatalf("%s %q: %+v does not match its syntax", s.name, args, o)
			}
			word := "--" + o.long
			if o.hasValue {
				word += "=" + o.value
			}
			full = append(full, word)
		}
		full = slices.Concat(full, []string{"--"}, words)
		again, wordsAgain, err := getopt(s.options(), full, stopAtWord)
		if err != nil || !slices.Equal(again, options) || !slices.Equal(wordsAgain, words) {
			t.Fatalf("%s %q: %v %q, but %q: %v %q, %v", s.name, args, options, words, full, again, wordsAgain, err)
		}
	})
}

// FuzzDirectiveWords checks that the words of an #SBATCH line survive quoting, and that a line
// without special characters is split at its spaces.
func FuzzDirectiveWords(f *testing.F) {
	for _, text := range []string{` -J "a b" --time=5 # why`, `-o 'x#y'\ z ""`, "\t-N 2  -n4", `"open`, `end\`} {
		f.Add(text)
	}
	escaper := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	f.Fuzz(func(t *testing.T, text string) {
		words, err := directiveWords(text)
		if !strings.ContainsAny(text, "\"'\\#\n\r") {
			want := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == '\t' })
			if err != nil || !slices.Equal(words, want) {
				t.Fatalf("%q: %q, %v; want %q", text, words, err, want)
			}
		}
		words = append(words, text)
		line := ""
		for _, word := range words {
			line += ` "` + escaper.Replace(word) + `"`
		}
		if again, err := directiveWords(line + " # it's a comment\n"); err != nil || !slices.Equal(again, words) {
			t.Fatalf("%q: %q, %v; want %q", line, again, err, words)
		}
	})
}

// FuzzShellCommands checks that no script expands without bounds, and that quoted arguments are
// read back.
func FuzzShellCommands(f *testing.F) {
	for _, script := range []string{
		"a=(-n 2); srun \"${a[@]}\" x 2>&1 | tee $(date) <<E\nsrun y\nE\n", "a=xx; a=$a$a; a+=$a; echo $a `b`", "f() { ((i<<1)); }; x <(y) \\\n z", "${", "'", "<(0",
	} {
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script string) {
		size, lines := 0, 1+strings.Count(script, "\n")
		readShellCommands(script, func(c shellCommand) {
			if len(c.words) == 0 || c.line < 1 || c.line > lines {
				t.Fatalf("%q has %d lines, and the command %+v", script, lines, c)
			}
			size += len(strings.Join(c.words, ""))
		})
		// An invalid byte in a variable becomes the three bytes of U+FFFD.
		if limit := len(script) + 3*maxExpandedBytes; size > limit {
			t.Fatalf("the words have %d bytes, want at most %d", size, limit)
		}
		var got []string
		readShellCommands("srun '"+strings.ReplaceAll(script, "'", `'\''`)+"' # x", func(c shellCommand) { got = append(got, c.words...) })
		if want := []string{"srun", script}; !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}

// FuzzFormats checks that the formats of squeue and sacct have bounded columns, that %% is literal,
// and that a field does not depend on its neighbors.
func FuzzFormats(f *testing.F) {
	for _, format := range []string{"%.18i %9P|%%%j", "%99999999999999999999i", "JobID%-20,state exit", "JobID%10001", "%"} {
		f.Add(format)
	}
	f.Fuzz(func(t *testing.T, format string) {
		if columns, err := parseSqueueFormat(format); err == nil {
			for _, c := range columns {
				if c.width < 0 || c.width > maxColumnWidth {
					t.Fatalf("squeue %q: a column has the width %d", format, c.width)
				}
			}
		}
		literal := ""
		columns, err := parseSqueueFormat(strings.ReplaceAll(format, "%", "%%"))
		for _, c := range columns {
			literal += c.before
		}
		if err != nil || literal != format {
			t.Fatalf("squeue prints the escaped text %q as %q, %v", format, literal, err)
		}
		fields, err := parseSacctFormat(format)
		if err != nil {
			return
		}
		twice, err := parseSacctFormat(format + "," + format)
		if err != nil || len(twice) != 2*len(fields) {
			t.Fatalf("sacct %q has %d fields, but %d when repeated: %v", format, len(fields), len(twice), err)
		}
		for i, field := range fields {
			if again := twice[len(fields)+i]; max(field.width, -field.width) > maxColumnWidth || again.name != field.name || again.width != field.width {
				t.Fatalf("sacct %q: %s%%%d, and %s%%%d when repeated", format, field.name, field.width, again.name, again.width)
			}
		}
	})
}
