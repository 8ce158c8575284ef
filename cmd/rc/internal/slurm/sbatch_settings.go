package slurm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/internal/text/typed"
)

const (
	// maxProblems is how many errors or warnings about a script are printed.
	maxProblems = 20
	// maxSettings limits the options that are in effect. Only those that can be repeated reach it.
	maxSettings = 500
)

// settingSource is where an option of sbatch comes from. A higher one overrides a lower one.
type settingSource uint8

const (
	fromScript settingSource = iota
	fromVariable
	fromCommandLine
)

// sbatchSetting is an option that is in effect.
type sbatchSetting struct {
	given
	source settingSource
	where  string // a line or a variable; "": the command line
}

// String returns the option for a message.
func (o sbatchSetting) String() string {
	text := "--" + o.long
	if o.hasValue {
		text += fmt.Sprintf("=%.60s", o.value)
	}
	if o.where != "" {
		text = o.where + ": " + text
	}
	return text
}

// sbatchSettings collects the options of all sources, in the order of settingSource. It also collects all problems,
// so that one run reports all that must change in a script.
type sbatchSettings struct {
	subset   subset
	list     []sbatchSetting // each option once unless it is repeatable, the last one given at the end
	ignored  []string
	problems []error
}

// add applies the treatment of options.
func (s *sbatchSettings) add(source settingSource, where string, options []given) {
	for _, g := range options {
		switch r := s.subset.rule(g.long); {
		case len(s.problems) > maxProblems:
			return
		case len(s.list) >= maxSettings:
			s.problems = append(s.problems, fmt.Errorf("there are more than %d options; use fewer --results and --from options", maxSettings))
		case r.treatment == ignored:
			s.ignore("--%s", g.long)
		case r.treatment == refused && where != "":
			s.problems = append(s.problems, fmt.Errorf("%s: %w", where, r.refusal()))
		case r.treatment == refused:
			s.problems = append(s.problems, r.refusal())
		case source == fromScript && slices.Contains([]string{"wrap", "help", "usage", "version"}, g.long):
			s.problems = append(s.problems, fmt.Errorf("%s: --%s works only on the command line; remove it", where, g.long))
		default:
			if g.long == "tasks-per-node" {
				g.long = "ntasks-per-node"
			}
			s.list = slices.DeleteFunc(s.list, func(o sbatchSetting) bool { return o.long == g.long && (o.source != source || !repeatable(o.long)) })
			s.list = append(s.list, sbatchSetting{g, source, where})
		}
	}
}

// readVariables adds the options in SBATCH_* variables.
func (s *sbatchSettings) readVariables(environ []string) {
	options := sbatchVariables()
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		switch long := options[name]; {
		case long == "":
			if strings.HasPrefix(name, "SBATCH_") || name == "SLURM_CLUSTERS" || name == "SLURM_HINT" {
				s.ignore("%s", name)
			}
		case s.subset.rule(long).argument == needsValue:
			s.add(fromVariable, name, []given{{long, value, true}})
		default:
			switch on, err := typed.Bool(value); {
			case on || value == "" || value == long:
				s.add(fromVariable, name, []given{{long: long}})
			case err == nil: // off
			case s.subset.rule(long).argument == noValue:
				s.ignore("%s (it is neither 1 nor 0)", name)
			default:
				s.add(fromVariable, name, []given{{long, value, true}})
			}
		}
	}
}

// ignore names something that has no effect.
func (s *sbatchSettings) ignore(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.ignored, text) {
		s.ignored = append(s.ignored, text)
	}
}

// last returns the one of some options that was given last.
func (s *sbatchSettings) last(longs ...string) (o sbatchSetting, ok bool) {
	for _, o := range slices.Backward(s.list) {
		if slices.Contains(longs, o.long) {
			return o, true
		}
	}
	return sbatchSetting{}, false
}

func (s *sbatchSettings) has(long string) bool {
	_, ok := s.last(long)
	return ok
}

// text returns the value of an option, or "".
func (s *sbatchSettings) text(long string) string {
	o, _ := s.last(long)
	return o.value
}

// reject records a problem with an option that was given.
func (s *sbatchSettings) reject(long string, err error) {
	o, _ := s.last(long)
	s.problems = append(s.problems, fmt.Errorf("%s: %w", o, err))
}

// keepOne removes all but the last of options that exclude each other. Two from one source are a problem.
func (s *sbatchSettings) keepOne(longs ...string) {
	chosen, _ := s.last(longs...)
	s.list = slices.DeleteFunc(s.list, func(o sbatchSetting) bool {
		other := slices.Contains(longs, o.long) && o.long != chosen.long
		if other && o.source == chosen.source {
			s.problems = append(s.problems, fmt.Errorf("%s cannot be combined with --%s; remove one of them", chosen, o.long))
		}
		return other
	})
}

// parsedSetting returns the value of an option. It is the zero value if the option is missing or has a problem.
func parsedSetting[T any](s *sbatchSettings, long string, parse func(string) (T, error)) (value T) {
	o, ok := s.last(long)
	if !ok {
		return value
	}
	parsed, err := parse(o.value)
	if err == nil {
		return parsed
	}
	if strings.Contains(o.value, "$") && o.source == fromScript {
		err = fmt.Errorf("variables are not expanded in #SBATCH lines; give --%s on the command line", long)
	}
	s.reject(long, err)
	return value
}
