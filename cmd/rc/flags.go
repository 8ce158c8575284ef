package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/typedflag"
	"rcd/model"
)

// valueMappers returns the options that read the values of flags.
func valueMappers() []kong.Option { return typedflag.Options() }

// graceSignal is a flag with an optional value; the default is SIGTERM 30 s before
// the limit. A value must follow an equals sign, so that the next argument is never
// used as the value.
type graceSignal string

// Decode reads the value that is attached to the flag, or a next word such as USR1@2m, which is no program.
func (g *graceSignal) Decode(ctx *kong.DecodeContext) error {
	text := model.DefaultGraceSignal
	token := ctx.Scan.Peek()
	next, _ := token.Value.(string)
	if _, err := model.ParseGraceSignal(next); token.Type == kong.FlagValueToken || err == nil && strings.Contains(next, "@") {
		word, _ := ctx.Scan.Pop().Value.(string)
		text = strings.TrimPrefix(word, "=")
	}
	if _, err := model.ParseGraceSignal(text); err != nil {
		return err
	}
	*g = graceSignal(text)
	return nil
}

// recipients is the flag --notify: names after an equals sign, separated by commas. Without a value, it
// is joboption.NotifyMe.
type recipients string

// Decode reads the value that is attached to the flag.
func (r *recipients) Decode(ctx *kong.DecodeContext) error {
	*r = joboption.NotifyMe
	if token := ctx.Scan.Peek(); token.Type == kong.FlagValueToken {
		word, _ := ctx.Scan.Pop().Value.(string)
		if *r = recipients(strings.TrimPrefix(word, "=")); *r == "" {
			return errors.New("no name after the equals sign; use --notify=NAMES, or --notify for yourself")
		}
	}
	return nil
}

var formats = []string{table.FormatTable, table.FormatText, table.FormatWide, table.FormatJSON, table.FormatJSONL, table.FormatYAML, table.FormatName}

// format is the flag -o.
type format struct {
	Output string `short:"o" default:"table" enum:"table,text,wide,json,jsonl,yaml,name" placeholder:"FORMAT" help:"Output format: table, wide, json, jsonl, yaml or name."`
}

// show prints v in the selected format. It calls text for the formats for people,
// and prints name for -o name.
func (f format) show(w io.Writer, v any, name string, text func() error) error {
	switch f.Output {
	case table.FormatJSON:
		return table.PrintJSON(w, v, true)
	case table.FormatJSONL:
		return table.PrintJSON(w, v, false)
	case table.FormatYAML:
		return table.PrintYAML(w, v)
	case table.FormatName:
		_, err := fmt.Fprintln(w, human.Clean(name))
		return err
	}
	return text()
}

// bareFormat is the flag -o with an optional value; the default is json. Only rc
// devices has it, for scripts written for the ancestor.
type bareFormat string

// Decode reads the next argument only if it is a format.
func (f *bareFormat) Decode(ctx *kong.DecodeContext) error {
	token := ctx.Scan.Peek()
	word, isText := token.Value.(string)
	word = strings.ToLower(strings.TrimPrefix(word, "=")) // -o=json
	attached := token.Type == kong.FlagValueToken || token.Type == kong.ShortFlagTailToken
	switch {
	case isText && slices.Contains(formats, word) && (attached || token.Type == kong.UntypedToken):
		ctx.Scan.Pop()
		*f = bareFormat(word)
	case attached:
		return fmt.Errorf("must be one of %s but got %q", strings.Join(formats, ", "), word)
	default:
		*f = table.FormatJSON
	}
	return nil
}

// priority is an int flag that accepts negative values.
type priority int

// Decode reads the next argument even if it starts with a minus sign.
func (p *priority) Decode(ctx *kong.DecodeContext) error {
	word, _ := ctx.Scan.Pop().Value.(string)
	n, err := joboption.ParsePriority(word)
	*p = priority(n)
	return err
}
