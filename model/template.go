package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Limits of a job array that is defined by parameters (axes), as with --each.
const (
	MaxMembers = 10_000
	MaxAxes    = 32
	// MaxAxisName limits the name of a parameter, in bytes.
	MaxAxisName = 64
	// MaxValuesBytes limits the total size of all values. Together with their length prefixes and a
	// typical job, they fit in one 1 MiB Raft log entry.
	MaxValuesBytes = 900 << 10
	// MaxExpandedBytes limits a member's command and environment after substitution. It equals the
	// limit for a single job.
	MaxExpandedBytes = 1 << 20
)

// Environment variables that tell an array member its index and its parameter values.
const (
	ArrayIndexEnv = "RC_ARRAY_INDEX"
	eachPrefix    = "RC_EACH_"
)

// ArrayIDEnv is the environment variable with the ID that the user received on submission
// (Job.SubmitID). For an array member, the leader sets it to the array's ID in its request to start
// the job. For any other job, the host sets it to the job's ID, which for a multi-node job is that
// of rank 0.
const ArrayIDEnv = "RC_ARRAY_ID"

// EachEnv returns the name of the environment variable that holds an array parameter's value, such
// as RC_EACH_LR for lr.
func EachEnv(name string) string { return eachPrefix + strings.ToUpper(name) }

// IsMemberEnv reports whether name is an environment variable that tells an array member its index
// or a parameter value: RC_ARRAY_INDEX or RC_EACH_*.
func IsMemberEnv(name string) bool {
	return name == ArrayIndexEnv || strings.HasPrefix(name, eachPrefix)
}

// ErrArraySize means that an array has too many combinations, or that its values are too large.
var ErrArraySize = errors.New("the array is too large")

// Axis is one parameter of a job array (--each) and the values that it takes. Values can be empty,
// and can repeat.
type Axis struct {
	Name   string   `cbor:"1,keyasint"`
	Values []string `cbor:"2,keyasint"`
	// Table, if not 0, makes the parameter a column of the table with this number. The columns of a
	// table vary together instead of being combined in every way: each member gets the values of
	// one row. They must be adjacent in the list of parameters.
	Table uint32 `cbor:"395,keyasint,omitempty"`
	// OmitEmpty removes a command argument that would be empty because this parameter's value is
	// empty, instead of passing "" to the program.
	OmitEmpty bool `cbor:"396,keyasint,omitempty"`
}

// continuesTable reports whether axis i is a column of the same table as the previous axis.
func continuesTable(each []Axis, i int) bool {
	return i > 0 && each[i].Table != 0 && each[i].Table == each[i-1].Table
}

// Dimensions groups an array's parameters by which of them vary together: the columns of one table
// form a group, and any other parameter is alone. The results are subslices of the argument.
func Dimensions(each []Axis) (dimensions [][]Axis) {
	start := 0
	for end := 1; end <= len(each); end++ {
		if end == len(each) || !continuesTable(each, end) {
			dimensions = append(dimensions, each[start:end:end])
			start = end
		}
	}
	return dimensions
}

// Template defines a job array by one job specification and a list of parameters (axes). The array
// has one member for each combination of parameter values. The combinations are numbered from 0,
// and the last parameter or table of parameters varies fastest.
type Template struct {
	Spec JobSpec `cbor:"1,keyasint"` // {NAME} is substituted in Command and in non-secret values of Env
	Each []Axis  `cbor:"2,keyasint"`
}

// CheckAxes validates an array's parameters and returns the number of combinations of their values.
// The error is a message for the submitter, and wraps ErrArraySize if there are too many.
func CheckAxes(each []Axis) (size int, err error) {
	switch {
	case len(each) == 0:
		return 0, errors.New("the array has no values; give a name and its values, such as seed=0-9")
	case len(each) > MaxAxes:
		return 0, fmt.Errorf("%w: it has %d names and the limit is %d; combine some", ErrArraySize, len(each), MaxAxes)
	}
	size, bytes := 1, 0
	for i, axis := range each {
		if err := axis.check(each[:i]); err != nil {
			return 0, err
		}
		for _, value := range axis.Values {
			bytes += len(value)
		}
		if continuesTable(each, i) {
			continue
		}
		if len(axis.Values) > MaxMembers/size { // the product could overflow
			return 0, fmt.Errorf("%w: it has %s combinations and the limit is %d; split it", ErrArraySize, product(each), MaxMembers)
		}
		size *= len(axis.Values)
	}
	if bytes > MaxValuesBytes {
		return 0, fmt.Errorf("%w: its values have %d bytes and the limit is %d; shorten them, or split it", ErrArraySize, bytes, MaxValuesBytes)
	}
	return size, nil
}

// product formats the number of combinations as a multiplication, such as "200 x 100", for an error
// message.
func product(each []Axis) string {
	var factors []string
	for _, axes := range Dimensions(each) {
		factors = append(factors, strconv.Itoa(len(axes[0].Values)))
	}
	return strings.Join(factors, " x ")
}

func (a Axis) check(earlier []Axis) error {
	if a.Name == "" || len(a.Name) > MaxAxisName || nameLength(a.Name) != len(a.Name) || a.Name[0] <= '9' {
		return fmt.Errorf("%.70q is not a valid name for values; use up to %d letters, digits and _, and no digit first", a.Name, MaxAxisName)
	}
	for _, other := range earlier {
		switch {
		case other.Name == a.Name:
			return fmt.Errorf("%q is given twice; list all its values once", a.Name)
		case strings.EqualFold(other.Name, a.Name):
			return fmt.Errorf("%q and %q would both set %s; rename one", other.Name, a.Name, EachEnv(a.Name))
		}
	}
	if len(a.Values) == 0 {
		return fmt.Errorf("%q has no values; give at least one", a.Name)
	}
	if i := slices.IndexFunc(a.Values, func(value string) bool { return !plainText(value) }); i >= 0 {
		return fmt.Errorf("value %d of %q contains a NUL character or is not UTF-8; put it into a file", i+1, a.Name)
	}
	return a.checkColumn(earlier)
}

// checkColumn returns an error if an axis is not adjacent to the earlier columns of its table, or
// has a different number of values.
func (a Axis) checkColumn(earlier []Axis) error {
	first := slices.IndexFunc(earlier, func(other Axis) bool { return other.Table == a.Table })
	if a.Table == 0 || first < 0 {
		return nil
	}
	switch column := earlier[first]; {
	case earlier[len(earlier)-1].Table != a.Table:
		return fmt.Errorf("%q and %q are columns of one table, and another name is between them; list the columns together", column.Name, a.Name)
	case len(column.Values) != len(a.Values):
		return fmt.Errorf("%q and %q are columns of one table, and have %d and %d values; give each a value for every row", column.Name, a.Name, len(column.Values), len(a.Values))
	}
	return nil
}

// nameLength returns the number of ASCII letters, digits and underscores at the start of a text.
func nameLength(text string) int {
	for i, c := range []byte(text) {
		digit := '0' <= c && c <= '9'
		letter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		if c != '_' && !digit && !letter {
			return i
		}
	}
	return len(text)
}

// Validate is JobSpec.Validate for an array. The error wraps ErrArraySize if it is too large.
func (t *Template) Validate() error {
	if err := cmp.Or(t.Spec.CheckSecrets(), t.Spec.CheckNoSecretInAxes(t.Each)); err != nil {
		return err
	}
	if _, err := t.ValidateOptions(); err != nil {
		return err
	}
	if err := t.Spec.Validate(); err != nil || t.Spec.Image == "" {
		return err
	}
	for _, axis := range t.Each {
		for _, value := range axis.Values {
			if err := CheckContainerVariable(EachEnv(axis.Name), value); err != nil {
				return err
			}
		}
	}
	return nil
}

// ValidateOptions returns the number of jobs in the array, or an error if the job cannot be an
// array with these parameters. The state machine calls it, in addition to JobSpec.ValidateOptions,
// when it applies an array's Raft log entry.
func (t *Template) ValidateOptions() (size int, err error) {
	if size, err = CheckAxes(t.Each); err != nil {
		return 0, err
	}
	return size, cmp.Or(t.Spec.checkMember(), CheckSetupOfArray(t.Spec.Setup, t.Each), t.checkPinned(size), t.checkExpansion())
}

// checkMember returns an error if the job uses an option that members of an array cannot have.
func (s *JobSpec) checkMember() error {
	switch {
	case s.Kind != KindJob:
		return errors.New("only jobs can be an array, not holds or copies; submit it without values")
	case s.Hold != 0 || s.Of != 0:
		return errors.New("an array cannot run inside a hold or a job; submit it with a device or a selector")
	case s.Hosts > 1:
		return errors.New("a job on several hosts cannot be in an array; submit it separately")
	case s.Stdio != StdioLogs:
		return errors.New("the jobs of an array have no terminal and read no input; omit tty, pipe and stdin")
	case s.NoWait:
		return errors.New("the jobs of an array wait in the queue; omit no_wait, or set a time limit for the start")
	case s.Files:
		return errors.New("files cannot be copied to each job of an array; use a bundle, as --sync does")
	case s.Resume != 0:
		return errors.New("the jobs of an array cannot resume one job; submit an array again with resume, or use from")
	case s.SessionS != 0 || s.SessionQueue:
		return errors.New("an array continues without its client; omit the session")
	}
	return nil
}

// checkPinned limits the size of an array that names specific devices, because the controllers
// index queued jobs by device, with an entry for every pair of member and device.
func (t *Template) checkPinned(size int) error {
	if devices := len(t.Spec.PinnedDevices()); size*devices > MaxMembers {
		return fmt.Errorf("%w: with %d named devices it can have %d jobs, and it has %d; use a selector, or split it", ErrArraySize, devices, MaxMembers/devices, size)
	}
	return nil
}

// checkExpansion checks the command and environment that result from substituting the values.
func (t *Template) checkExpansion() error {
	for _, name := range slices.Sorted(maps.Keys(t.Spec.Env)) {
		if name == ArrayIndexEnv || slices.ContainsFunc(t.Each, func(a Axis) bool { return EachEnv(a.Name) == name }) {
			return fmt.Errorf("rc sets %s for each job of the array; submit it without that variable", name)
		}
	}
	if command, env := t.LargestBytes(); command+env > MaxExpandedBytes {
		return fmt.Errorf("%w: with its values, a job has %d bytes and the limit is %d; pass large values in a file", ErrArraySize, command+env, MaxExpandedBytes)
	}
	shortest := t.pick(slices.MinFunc[[]string])
	if len(t.Spec.Command) > 0 && t.Spec.Command[0] != "" && expandedBytes(t.Spec.Command[0], shortest) == 0 {
		return errors.New("the name of the program is empty for one of the values; remove the empty value")
	}
	return nil
}

// pick returns the shortest or longest value of each array parameter, depending on whether choose
// is slices.MinFunc or slices.MaxFunc.
func (t *Template) pick(choose func([]string, func(a, b string) int) string) []KV {
	values := make([]KV, len(t.Each))
	for i, axis := range t.Each {
		values[i] = KV{axis.Name, choose(axis.Values, func(a, b string) int { return len(a) - len(b) })}
	}
	return values
}

// LargestBytes returns the size in bytes of the command and of the environment of a member that has
// the longest value of every parameter. It does not build the strings. t.Each must have passed
// CheckAxes.
func (t *Template) LargestBytes() (command, env int64) {
	longest := t.pick(slices.MaxFunc[[]string])
	for _, arg := range t.Spec.Command {
		command += expandedBytes(arg, longest)
	}
	env = int64(len(ArrayIndexEnv) + len(strconv.Itoa(MaxMembers-1)))
	for _, name := range slices.Sorted(maps.Keys(t.Spec.Env)) {
		env += int64(len(name)) + expandedBytes(t.Spec.Env[name], t.Spec.valuesFor(name, longest))
	}
	for _, v := range longest {
		env += int64(len(eachPrefix) + len(v.Key) + len(v.Value))
	}
	return command, env
}

// valuesFor returns the parameter values to substitute for {NAME} placeholders in the environment
// variable name. That is all of values, or none if the variable is a secret, whose braces are
// literal.
func (s *JobSpec) valuesFor(name string, values []KV) []KV {
	if s.IsSecret(name) {
		return nil
	}
	return values
}

// substitute replaces each {NAME} in text with its value, and passes the result to write in pieces.
// Other braces are left alone, including those inside values.
func substitute(text string, values []KV, write func(string)) {
	written := 0
	for at := 0; ; {
		brace := strings.IndexByte(text[at:], '{')
		if brace < 0 {
			write(text[written:])
			return
		}
		at += brace + 1
		end := at + nameLength(text[at:])
		i := slices.IndexFunc(values, func(v KV) bool { return v.Key == text[at:end] })
		if i >= 0 && strings.HasPrefix(text[end:], "}") {
			write(text[written : at-1])
			write(values[i].Value)
			written = end + 1
		}
	}
}

func expandedBytes(text string, values []KV) (n int64) {
	substitute(text, values, func(part string) { n += int64(len(part)) })
	return n
}

func expand(text string, values []KV) string {
	if !strings.Contains(text, "{") {
		return text
	}
	var out strings.Builder
	substitute(text, values, func(part string) { out.WriteString(part) })
	return out.String()
}

// Values returns an array member's parameter names and values, or nil for a job without a template.
// The caller owns the slice.
func (j *Job) Values() []KV {
	if j.Template == nil {
		return nil
	}
	values, rest := make([]KV, len(j.Template.Each)), int(j.Combination)
	for i, axis := range slices.Backward(j.Template.Each) {
		values[i] = KV{axis.Name, axis.Values[rest%len(axis.Values)]}
		if !continuesTable(j.Template.Each, i) {
			rest /= len(axis.Values)
		}
	}
	return values
}

// ExpandedCommand returns the command that the job runs. The caller must not modify it.
func (j *Job) ExpandedCommand() []string {
	if j.Template == nil {
		return j.Command
	}
	values, command := j.Values(), make([]string, 0, len(j.Command))
	var omitted []KV
	for i, v := range values {
		if v.Value == "" && j.Template.Each[i].OmitEmpty {
			omitted = append(omitted, v)
		}
	}
	for _, arg := range j.Command {
		if word := expand(arg, values); word != "" || arg == "" || expand(arg, omitted) != "" {
			command = append(command, word)
		}
	}
	return command
}

// Expanded returns the specification that the job runs with. For an array member, its values are
// substituted in the command and environment. The caller must not modify the result's slices and
// maps.
func (j *Job) Expanded() JobSpec {
	s := j.JobSpec
	if j.Template == nil {
		return s
	}
	values := j.Values()
	s.Command, s.Env = j.ExpandedCommand(), make(map[string]string, len(j.Env)+len(values)+1)
	for _, name := range slices.Sorted(maps.Keys(j.Env)) {
		s.Env[name] = expand(j.Env[name], j.valuesFor(name, values))
	}
	for _, v := range values {
		s.Env[EachEnv(v.Key)] = v.Value
	}
	s.Env[ArrayIndexEnv] = strconv.Itoa(j.Index())
	return s
}
