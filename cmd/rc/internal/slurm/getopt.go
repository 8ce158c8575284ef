package slurm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/nearest"
)

// argument is whether an option has a value.
type argument uint8

const (
	noValue argument = iota
	needsValue
	mayHaveValue // only in the same word, such as --exclusive=user or -K1
)

// option is the syntax of an option. A command also lists those of Slurm that it refuses, so that an
// abbreviation means the same as there.
type option struct {
	long     string
	short    byte // 0: none
	argument argument
}

// given is an option in a command line.
type given struct {
	long     string // not abbreviated
	value    string
	hasValue bool
}

// word returns the option as one word of a command line.
func (o given) word() string {
	if o.hasValue {
		return "--" + o.long + "=" + o.value
	}
	return "--" + o.long
}

// getopt reads a command line as Slurm does, with the rules of getopt_long: short options can be combined, and long
// ones abbreviated. With stopAtWord, the options end at the first other word; otherwise they can follow it.
func getopt(known []option, args []string, stopAtWord bool) (options []given, words []string, err error) {
	for len(args) > 0 {
		word := args[0]
		switch {
		case word == "--":
			return options, append(words, args[1:]...), nil
		case len(word) < 2 || word[0] != '-':
			if stopAtWord {
				return options, args, nil
			}
			words, args = append(words, word), args[1:]
			continue
		}
		args = args[1:]
		for rest, long := word[1:], word[1] == '-'; rest != ""; {
			var o option
			var g given
			if long {
				g.long, g.value, g.hasValue = strings.Cut(rest[1:], "=")
				o, err = longOption(known, g.long)
				rest = ""
			} else if o, err = shortOption(known, rest); o.argument == noValue {
				rest = rest[1:]
			} else {
				g.value, g.hasValue, rest = rest[1:], len(rest) > 1, ""
			}
			g.long = o.long
			switch {
			case err != nil:
				return nil, nil, err
			case o.argument == noValue && g.hasValue:
				return nil, nil, fmt.Errorf("--%s takes no value", o.long)
			case o.argument == needsValue && !g.hasValue && len(args) == 0:
				return nil, nil, fmt.Errorf("--%s needs a value", o.long)
			case o.argument == needsValue && !g.hasValue:
				g.value, g.hasValue, args = args[0], true, args[1:]
			}
			options = append(options, g)
		}
	}
	return options, words, nil
}

// shortOption returns the option that the first of some letters names.
func shortOption(known []option, letters string) (option, error) {
	i := slices.IndexFunc(known, func(o option) bool { return o.short != 0 && o.short == letters[0] })
	if i < 0 {
		return option{}, fmt.Errorf("unknown option -%.1s; --help lists the options", letters)
	}
	return known[i], nil
}

// slurmAbbreviations have one meaning in Slurm, and keep it although an option of rc begins in the same way.
var slurmAbbreviations = map[string]string{"no-r": "no-requeue", "no-re": "no-requeue"}

// longOption returns the option with a name, or the only one that begins with it.
func longOption(known []option, name string) (found option, err error) {
	const longest = 60 // no option has that many characters, and the search for a similar one is slow
	if len(name) > longest {
		return option{}, fmt.Errorf("unknown option --%.*s…; --help lists the options", longest, name)
	}
	var begin []string
	for _, o := range known {
		if o.long == name {
			return o, nil
		}
		if name != "" && strings.HasPrefix(o.long, name) {
			found, begin = o, append(begin, "--"+o.long)
		}
	}
	switch fullName, ok := slurmAbbreviations[name]; {
	case ok && slices.Contains(begin, "--"+fullName):
		return longOption(known, fullName)
	case len(begin) == 1:
		return found, nil
	case len(begin) > 1:
		return option{}, fmt.Errorf("--%s is ambiguous; write one of %s", name, strings.Join(begin, ", "))
	}
	var all []string
	for _, o := range known {
		all = append(all, "--"+o.long)
	}
	if meant := nearest.Word("--"+name, all); meant != "" {
		return option{}, fmt.Errorf("unknown option --%s; did you mean %s?", name, meant)
	}
	return option{}, fmt.Errorf("unknown option --%s; --help lists the options", name)
}
