package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"rcd/controller"
	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
)

// controllerFile is the configuration file of a controller, unless --config names another one.
const controllerFile = "/etc/rc/controller.yaml"

// setting is a flag of rcd serve. It is also a key of the configuration file and a variable; both names
// are derived from that of the flag, so that no flag can lack them.
//
// The tags of the flag have these meanings: reload (a running controller applies a change), secret (the
// value is never printed), and hidden together with secret (the command line would reveal it to other
// users, so that it is only a key and a variable).
type setting struct {
	*kong.Flag
	key string
	origin
}

// origin is where the value of a setting comes from.
type origin struct {
	from source
	name string // of the flag or variable
	line int    // in the file
}

// source is a kind of origin. The first one that has a value determines it.
type source int

const (
	fromFlag source = iota
	fromVariable
	fromFile
	fromDefault
)

func (o origin) String() string {
	switch o.from {
	case fromFile:
		return fmt.Sprintf("line %d", o.line)
	case fromDefault:
		return "default"
	}
	return o.name
}

// noKeys are the flags of rcd serve that are no keys.
var noKeys = []string{"help", "config"}

// keyOf returns the key for a flag.
func keyOf(flag string) string { return strings.ReplaceAll(flag, "-", "_") }

// settingsOf returns the settings of rcd serve, with those that all commands have at the end.
func settingsOf(app *kong.Application) (all []setting) {
	for _, flag := range slices.Concat(serveNode(app).Flags, app.Flags) {
		if !slices.Contains(noKeys, flag.Name) {
			all = append(all, setting{Flag: flag, key: keyOf(flag.Name)})
		}
	}
	return all
}

func serveNode(app *kong.Application) *kong.Node {
	i := slices.IndexFunc(app.Children, func(n *kong.Node) bool { return n.Name == serveRun })
	return app.Children[i]
}

// nameVariables gives each flag of rcd serve its variable, before those that it had earlier.
func nameVariables(k *kong.Kong) error {
	for _, flag := range serveNode(k.Model).Flags {
		flag.Tag.Envs = append([]string{"RCD_" + strings.ToUpper(keyOf(flag.Name))}, flag.Tag.Envs...)
	}
	return nil
}

// unsetEmpty removes the variables of rcd serve that are empty, which count as not set.
func unsetEmpty(app *kong.Application) error {
	for _, flag := range slices.Concat(serveNode(app).Flags, app.Flags) {
		for _, name := range flag.Tag.Envs {
			if value, set := os.LookupEnv(name); set && value == "" {
				if err := os.Unsetenv(name); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// only reports whether the setting has no flag.
func (s *setting) only() bool { return s.Hidden && s.Tag.Has("secret") }

// text returns the value for users, or "" if there is none.
func (s *setting) text() string {
	list, isList := s.Target.Interface().([]string)
	switch {
	case s.IsBool() && s.HasDefault: // false is a choice
	case s.Target.IsZero() || isList && len(list) == 0:
		return ""
	case s.Tag.Has("secret"):
		return "(set)"
	case isList:
		return strings.Join(list, ",")
	}
	return fmt.Sprint(s.Target.Interface())
}

// fileError is an error about a configuration file. It includes the next step, so that the usage of the
// command would not help.
type fileError struct{ error }

func (e fileError) Unwrap() error { return e.error }

// BeforeResolve is called by kong when it has parsed the command line and the variables. It reads the
// configuration file, and makes kong use it for the settings that have no value yet.
func (c *serveCmd) BeforeResolve(ctx *kong.Context) error {
	c.settings = settingsOf(ctx.Model)
	for i := range c.settings {
		s := &c.settings[i]
		s.origin = origin{from: fromDefault}
		if slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag == s.Flag }) {
			s.origin = origin{from: fromFlag, name: "--" + s.Name}
			if s.only() {
				return fmt.Errorf("--%s would show a secret to other users of this machine; use the environment variable %s, or the key %s in %s", s.Name, s.Tag.Envs[0], s.key, controllerFile)
			}
			continue
		}
		if i := slices.IndexFunc(s.Tag.Envs, func(name string) bool { return os.Getenv(name) != "" }); i >= 0 {
			s.origin = origin{from: fromVariable, name: s.Tag.Envs[i]}
		}
	}
	config := serveNode(ctx.Model).Flags
	path, _ := ctx.FlagValue(config[slices.IndexFunc(config, func(f *kong.Flag) bool { return f.Name == "config" })]).(string)
	c.file = cmp.Or(path, controllerFile)
	data, err := textfile.ReadFile(c.file, yamlconf.MaxSize)
	if path == "" && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var values map[string]any
	if err == nil {
		values, err = c.decode(data)
	}
	if path == "" && errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("%w; to start without this file, use --config /dev/null", err)
	}
	if err != nil {
		return fileError{err}
	}
	ctx.AddResolver(kong.ResolverFunc(func(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
		return values[flag.Name], nil
	}))
	return nil
}

// decode returns the values in the configuration file that apply, by flag, in a form that kong can parse.
func (c *serveCmd) decode(data []byte) (map[string]any, error) {
	fields := make([]reflect.StructField, len(c.settings))
	for i, s := range c.settings {
		fields[i] = reflect.StructField{
			Name: fmt.Sprintf("Key%d", i), Type: reflect.PointerTo(s.Target.Type()), Tag: reflect.StructTag(fmt.Sprintf("yaml:%q", s.key)),
		}
	}
	content := reflect.New(reflect.StructOf(fields))
	document, err := yamlconf.Parse(c.file, data)
	if err == nil {
		err = document.Decode(content.Interface())
	}
	if err != nil {
		return nil, err
	}
	c.numericID = document.Number("id")
	values, secret := map[string]any{}, false
	for i := range c.settings {
		s, value := &c.settings[i], content.Elem().Field(i)
		if value.IsNil() || value.Elem().Kind() == reflect.String && value.Elem().Len() == 0 {
			continue // an empty value counts as not set
		}
		line := document.Line(s.key)
		if text, ok := value.Interface().(*string); ok {
			*text = s.interpret(document, *text)
		}
		if text := fmt.Sprint(value.Elem().Interface()); s.Enum != "" && !slices.Contains(s.EnumSlice(), text) {
			return nil, &yamlconf.Error{Path: c.file, Line: line, What: fmt.Sprintf("%s is %q; use %s", s.key, text, strings.Join(s.EnumSlice(), ", "))}
		}
		secret = secret || s.Tag.Has("secret")
		if s.from < fromFile {
			c.notices = append(c.notices, fmt.Sprintf("%s:%d: %s has no effect, because %s is set", c.file, line, s.key, s.name))
			continue
		}
		s.origin = origin{from: fromFile, line: line}
		values[s.Name] = plain(value.Elem())
	}
	c.notices = append(c.notices, document.Notices...)
	if info, err := os.Stat(c.file); secret && err == nil && info.Mode().Perm()&0o004 != 0 {
		c.notices = append(c.notices, fmt.Sprintf("%s contains secrets and can be read by every user; run chmod o-r %[1]s", c.file))
	}
	return values, nil
}

// interpret returns the usual form of a text in the file. It adds a notice to d if the text probably does not
// mean what its author wanted.
func (s *setting) interpret(d *yamlconf.Document, text string) string {
	switch {
	case s.Enum != "" && slices.Contains(s.EnumSlice(), strings.ToLower(text)):
		return strings.ToLower(text)
	case slices.Contains(listenFlags, s.Name):
		return d.ListenAddress(s.key, text)
	case s.Tag.Type == "path":
		d.CheckPath(s.key, text)
	case s.Name == "advertise":
		if host, port, err := net.SplitHostPort(text); err != nil || host == "" || port == "" {
			d.Noticef(d.Line(s.key), "advertise %q is not HOST:PORT, so others cannot reach this controller; write both", text)
		}
	}
	return text
}

// plain returns a value as kong expects it from a resolver.
func plain(value reflect.Value) any {
	if value.Kind() != reflect.Slice {
		if d, ok := value.Interface().(time.Duration); ok {
			return d.String()
		}
		return value.Interface()
	}
	list := make([]any, value.Len())
	for i := range list {
		list[i] = value.Index(i).Interface()
	}
	return list
}

// located adds the file and line to an error about settings, if one of them is in the file. The message
// then contains keys instead of flags and variables.
func (c *serveCmd) located(err error) error {
	var invalid *controller.FlagError
	if !errors.As(err, &invalid) {
		return err
	}
	for _, name := range invalid.Flags {
		i := slices.IndexFunc(c.settings, func(s setting) bool { return s.Name == name && s.from == fromFile })
		if i >= 0 {
			return fileError{&yamlconf.Error{Path: c.file, Line: c.settings[i].line, What: c.keys().Replace(err.Error())}}
		}
	}
	return err
}

// keys replaces the names of flags and variables by those of keys.
func (c *serveCmd) keys() *strings.Replacer {
	var names [][2]string
	for _, s := range c.settings {
		names = append(names, [2]string{"--" + s.Name, s.key})
		for _, variable := range s.Tag.Envs {
			names = append(names, [2]string{variable, s.key})
		}
	}
	// --http must not replace the begin of --http-cert.
	slices.SortFunc(names, func(a, b [2]string) int { return cmp.Compare(len(b[0]), len(a[0])) })
	var pairs []string
	for _, n := range names {
		pairs = append(pairs, n[0], n[1])
	}
	return strings.NewReplacer(pairs...)
}
