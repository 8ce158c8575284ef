package project

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/local/envfile"
	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
	"rcd/internal/text/yamlconf"
)

// NoProfile is the name of a profile that ignores the file.
const NoProfile = "none"

// file is the content of a file that is valid in all its parts.
type file struct {
	doc      *yamlconf.Document
	defaults *section
	profiles map[string]*section
}

// section is defaults, a profile, or the flags.
type section struct {
	source Source
	Options
	env     []entry
	secrets []entry
	volumes []volumeItem
	lines   map[string]int // of the keys that it has; 0 for flags
}

// entry is an item of env or secret.
type entry struct {
	name, value string
	copied      bool // it has no value in the file
	line        int
}

func newSection(source Source) *section { return &section{source: source, lines: map[string]int{}} }

func (s *section) has(key string) bool {
	_, ok := s.lines[key]
	return ok
}

// parse parses a file. Errors begin with the name and the line.
func parse(name string, data []byte) (*file, error) {
	doc, err := yamlconf.Parse(name, data)
	if err != nil {
		return nil, adviseBlock(err, data)
	}
	root, err := doc.Root()
	if err != nil {
		return nil, err
	}
	f := &file{doc: doc, defaults: newSection(Defaults), profiles: map[string]*section{}}
	return f, f.eachPair(root, func(key, value yamlconf.Value) error {
		switch key.Text() {
		case "defaults":
			return f.readSection(f.defaults, value)
		case "profiles":
			return f.eachPair(value, f.readProfile)
		}
		if slices.Contains(Keys(), key.Text()) {
			return doc.Errorf(key.Line(), "%s is not in a section; indent it below defaults:", key.Text())
		}
		return f.unknownKey(key)
	})
}

// eachPair calls read for the pairs of a mapping, up to the first error.
func (f *file) eachPair(mapping yamlconf.Value, read func(key, value yamlconf.Value) error) error {
	if err := f.doc.CheckMapping(mapping); err != nil {
		return err
	}
	seen := map[string]bool{}
	for key, value := range mapping.Pairs() {
		if seen[key.Text()] {
			return f.doc.Errorf(key.Line(), "the key %.40q is given twice; remove one", key.Text())
		}
		seen[key.Text()] = true
		if err := read(key, value); err != nil {
			return err
		}
	}
	return nil
}

func (f *file) unknownKey(key yamlconf.Value) error {
	return f.doc.UnknownKey(key, append(Keys(), "defaults", "profiles"))
}

func (f *file) readProfile(name, value yamlconf.Value) error {
	switch {
	case name.Text() == NoProfile || name.Text() == "":
		return f.doc.Errorf(name.Line(), "a profile cannot have the name %q; rename it", name.Text())
	case slices.Contains(Keys(), name.Text()) && !value.IsMapping():
		return f.doc.Errorf(name.Line(), "%s is not in a profile; indent it below a profile name", name.Text())
	case name.Text() == "defaults":
		return f.unknownKey(name)
	}
	f.profiles[name.Text()] = newSection(Profile)
	return f.readSection(f.profiles[name.Text()], value)
}

func (f *file) readSection(s *section, mapping yamlconf.Value) error {
	err := f.eachPair(mapping, func(key, value yamlconf.Value) error {
		name := key.Text()
		known := slices.Contains(Keys(), name)
		switch {
		case !known && value.IsNull() && key.Line() == mapping.Line() && len(s.lines) > 0: // {select: a,b}
			return fmt.Errorf("%w; in braces, write KEY: VALUE with a space, and put a value with a comma in quotes", f.unknownKey(key))
		case !known:
			return f.unknownKey(key)
		case value.IsNull() && (name == keyEnv || name == keySecret || name == keyVolume): // all its lines are comments
			return nil
		case value.IsNull():
			return f.doc.Errorf(key.Line(), `%s has no value; write one, in quotes if it starts with ! or #, or write "" for none`, name)
		}
		s.lines[name] = key.Line()
		if isEmpty(value) {
			return nil
		}
		for _, item := range value.Items() {
			if err := f.readItem(s, name, item, value.IsList()); errors.As(err, new(*yamlconf.Error)) {
				return err
			} else if err != nil {
				return f.doc.Errorf(max(item.Line(), key.Line()), "%s: %v", name, err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f.checkFit(s)
}

// isEmpty reports whether a value is "", [] or {}.
func isEmpty(v yamlconf.Value) bool {
	for range v.Pairs() {
		return false
	}
	return v.Text() == "" && (!v.IsList() || len(v.Items()) == 0)
}

// readItem reads the value of a key, or an item of its list.
func (f *file) readItem(s *section, key string, item yamlconf.Value, inList bool) error {
	if key == keyEnv && item.IsMapping() {
		return f.eachPair(item, func(name, value yamlconf.Value) error { return f.readVariable(s, name, value) })
	}
	if key == keySetup {
		if err := f.checkCommands(item); err != nil {
			return err
		}
	}
	text := strings.TrimFunc(item.Text(), textfile.Blank)
	isPair := item.IsMapping()
	if key == keyVolume && isPair {
		text = volumeText(item)
		isPair = text == ""
	}
	switch {
	case isPair:
		return errors.New("found KEY: VALUE, expected only a value; check the indentation")
	case text == "":
		return errors.New("found an item that is empty or a list; remove it")
	case key == keyEnv:
		return f.readAssignment(s, item, inList)
	case key == keySecret && !validName().MatchString(text):
		return errors.New("expected only names, such as [HF_TOKEN, API_KEY]; keep the values in your environment or in an env-file")
	case key == keySecret:
		s.secrets = append(s.secrets, entry{name: text, copied: true, line: item.Line()})
		return refuseSwitch(text)
	case strings.ContainsFunc(text, textfmt.Hidden), strings.ContainsFunc(text, textfile.Invisible), strings.ContainsAny(text, curlyQuotes):
		return fmt.Errorf("%+.100q has an invisible character or a typographic quote; remove it", text)
	case key == keyVolume:
		return s.readVolume(text, item.Line())
	case mayBeSeveralValues(key, text, inList, item.Quote() != 0):
		return fmt.Errorf(`%.100q can be one value or several; write a list, such as [a, b] or ["a b"]`, text)
	}
	o := options[slices.IndexFunc(options, func(o option) bool { return o.key == key })]
	if inList && !o.list {
		return errors.New("found a list, expected one value")
	}
	return o.parse(&s.Options, text)
}

// mayBeSeveralValues reports whether text, a single value of key, may have been meant as a list.
func mayBeSeveralValues(key, text string, inList, quoted bool) bool {
	switch key {
	case keyResults, keyEnvFile:
		commaOutsideList := !inList && strings.Contains(text, ",")
		unquotedSpace := !quoted && strings.Contains(text, " ")
		return commaOutsideList || unquotedSpace
	case keyNotify:
		return !quoted && strings.Contains(strings.ReplaceAll(text, ", ", ","), " ")
	}
	return false
}

const (
	namePattern = `[A-Za-z_][A-Za-z0-9_]*`
	curlyQuotes = "‘“”„"
)

var (
	validName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^` + namePattern + `$`) })
	// secondAssignment matches the end of A=1 B=2.
	secondAssignment = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[\s,;]` + namePattern + `=`) })
	// escapedPath matches what YAML makes of "C:\new" and of "data\train".
	escapedPath = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([A-Za-z]:|\.\.?)\n|[\a\x08\t\v\f\x1b]|\r[^\n]`) })
	// expansion matches what a shell replaces.
	expansion = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$[A-Za-z_{(]|^~/`) })
)

// readAssignment reads NAME=VALUE or NAME, as --env does.
func (f *file) readAssignment(s *section, item yamlconf.Value, inList bool) error {
	name, value, assigned := strings.Cut(item.Text(), "=")
	switch {
	case assigned && !inList && secondAssignment().MatchString(value), secondAssignment().MatchString(value) && strings.Contains(value, "\n"):
		return errors.New("the value seems to set several variables; write {A: 1, B: 2}")
	case strings.HasPrefix(value, `"`), strings.HasPrefix(value, "'"):
		return errors.New(`the quotes after = would be a part of the value; write NAME: "VALUE"`)
	case !assigned:
		if err := refuseSwitch(name); err != nil {
			return err
		}
	}
	return f.addVariable(s, entry{name: name, value: value, copied: !assigned, line: item.Line()}, item)
}

// readVariable reads NAME: VALUE.
func (f *file) readVariable(s *section, name, value yamlconf.Value) error {
	switch {
	case value.IsNull():
		return f.doc.Errorf(name.Line(), `env: a variable has no value; write NAME: VALUE with a space, put a value with a comma, # or null in quotes, or write env: [NAME] to copy your variable`)
	case f.doc.FollowsComma(name):
		return f.doc.Errorf(name.Line(), "env: a comma ends a value in braces; put the value in quotes, or write a space after the colon of each name")
	case value.IsList(), value.IsMapping():
		return f.doc.Errorf(name.Line(), "env: the value of a variable is a list or a mapping; put it in quotes")
	case slices.Contains(Keys(), name.Text()):
		return f.doc.Errorf(name.Line(), "the key %q is inside env; check its indentation, or write env: [%s=VALUE] for a variable", name.Text(), name.Text())
	}
	return f.addVariable(s, entry{name: name.Text(), value: value.Text(), line: name.Line()}, value)
}

func (f *file) addVariable(s *section, e entry, written yamlconf.Value) error {
	if !validName().MatchString(e.name) { // it can be a part of a value
		return f.doc.Errorf(e.line, "env: expected a name of letters, digits and _; write NAME: VALUE or NAME=VALUE, and use quotes around a comma or a colon")
	}
	if written.Quote() == '"' && escapedPath().MatchString(e.value) {
		return f.doc.Errorf(e.line, "env: a backslash in double quotes starts a control character; use single quotes")
	}
	if written.Quote() == 0 && strings.IndexAny(e.value, curlyQuotes) == 0 {
		return f.doc.Errorf(e.line, `env: the value starts with a typographic quote; use " or '`)
	}
	if envfile.HasReference(e.value) && written.Quote() != '\'' {
		return f.doc.Errorf(e.line, "env: variables and commands are not expanded; write the full value, use env: [NAME] to copy your variable, or put the value in single quotes to pass the $ unchanged")
	}
	if expansion().MatchString(e.value) && written.Quote() != '\'' {
		f.doc.Noticef(e.line, "$ and ~ are not expanded; write env: [NAME] to copy your variable, or use single quotes if this is intended")
	}
	s.env = append(s.env, e)
	return nil
}
